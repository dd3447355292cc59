internal import Primitives

extension SiteStatus {
    /// What stands against promoting this site by force. Empty if nothing does.
    ///
    /// These are the conditions of the site and of its cluster, and three that matter only for a promotion: `not-standby`,
    /// `primary-answers` and `never-drilled`. `since` is 0 if the cluster does not list the condition.
    ///
    /// - Parameter cluster: the status of the same cluster.
    public func objections(in cluster: ClusterStatus) -> [Condition] {
        func objection(_ id: String, _ text: String, _ command: String? = nil) -> [Condition] {
            [Condition(id: id, severity: .warning, text: text, command: command)]
        }
        switch role {
        case .alone:
            return objection("not-standby", "This cluster has no second site.")
        case .primary:
            return objection(
                "not-standby",
                "This site is the primary already. Promote it only if the other site was promoted too, and this one must go on."
            )
        case .standby, .fenced: break
        }
        var found: [Condition] = []
        if link == .connected || link == .paused {
            let wait =
                missingVersions.isEmpty && obstacle.isEmpty ? "" : "Wait until this site has fetched what it lacks. "
            found += objection(
                "primary-answers", "The other site answers. \(wait)Switch over at the other site, which loses nothing.",
                "holdfast site switchover\(atOtherSite)")
        }
        // The list of the cluster says nothing about the site if the leader did not answer in time.
        found += cluster.conditions.adding(conditions).filter {
            ConditionFacts.Kind(rawValue: $0.id)?.standsAgainstPromotion ?? true
        }
        if lastDrill == nil, role == .standby {
            let drill = drillCommand == nil ? "A drill needs the primary." : "A drill does not disturb the link."
            found += objection(
                "never-drilled", "Nobody has tried whether this site can take over. \(drill)", drillCommand)
        }
        return found
    }

    /// Nil while a drill cannot pass, because it cannot ask the primary.
    private var drillCommand: String? { link == .unreachable ? nil : "holdfast site drill" }

    /// Sends a suggested command to the other site.
    private var atOtherSite: String { " --endpoint \(peer.joined(separator: ","))" }

    /// What is wrong between the two sites.
    var conditions: [Condition] {
        var found: [Condition] = []
        func add(_ kind: ConditionFacts.Kind, _ text: String, _ command: String? = nil) {
            found.append(Condition(kind, node: nil, text, command))
        }
        // A full stop must not become a part of a command.
        func ended(_ text: String) -> String { text.hasSuffix(".") || Suggestion(in: text) != nil ? text : text + "." }
        switch link {
        case .none, .connected: break
        case .unreachable:
            if let linkFault {
                add(
                    .linkBroken, "The link between the sites carries nothing. \(ended(linkFault))",
                    "holdfast site status")
            } else if role == .standby {
                // The standby cannot tell a dead primary from a dead link, and a dead primary alerts nobody.
                var silent = Condition(.siteSilent, node: nil, "The primary does not answer.", "holdfast site status")
                silent.severity = .critical
                found.append(silent)
            } else {
                add(.siteSilent, "The other site does not answer.", "holdfast site status")
            }
        case .paused:
            add(
                .sitePaused, "The link to the other site is paused. Resume it at the standby.",
                "holdfast site resume\(role == .standby ? "" : atOtherSite)")
        case .diverged:
            add(
                .sitesDiverged,
                "This site has revisions that the primary does not have. A rejoin keeps them as orphans.",
                "holdfast site rejoin")
        case .reseedRequired, .seeding:
            add(
                .siteSeeding,
                "This site is being filled from the primary. It stays at revision \(revision) until that "
                    + "is done."
            )
        }
        if isReplaced {
            add(
                .siteReplaced,
                "Another cluster was enrolled in place of this site. Promote this one only if the other sites are gone for good."
            )
        } else if role == .fenced {
            add(
                .siteFenced, "This site takes no writes, because the other site took over.",
                "holdfast site rejoin")
        } else if role == .standby, recoveryPointSeconds == nil, missingVersions.isEmpty {
            add(
                .lossUnknown,
                "Nobody knows how much a promotion would lose, because this leader has not caught up with the primary. "
                    + "Only '--accept-loss unknown' promotes this site.")
        }
        if role == .primary, link == .connected, peerRole == .fenced {
            add(
                .noStandby,
                "The other site does not follow this one, so it gets no new writes. Rejoin at the other site.",
                "holdfast site rejoin\(atOtherSite)")
        }
        if !obstacle.isEmpty {
            add(
                .standbyStuck, "The standby cannot copy the next change. \(ended(obstacle))", "holdfast site status"
            )
        }
        if !missingVersions.isEmpty {
            add(
                .siteIncomplete,
                "This site may lack parts of \(missingVersions.joined(separator: ", ")). If the other site "
                    + "is lost, these versions may be lost too.", "holdfast site status")
        }
        if let missingEntries, missingEntries > 0 {
            add(.standbyBehind, "The standby lacks \(missingEntries) of the primary's revisions.")
        } else if role != .primary, let peerRevision, peerRevision > revision {
            add(
                .standbyBehind,
                "The primary was last heard at revision \(peerRevision), and this site is at \(revision).")
        }
        if let lastDrill, !lastDrill.hasPassed {
            add(.siteDrillFailed, "The last drill failed. \(ended(lastDrill.failure))", drillCommand)
        }
        return found
    }
}
