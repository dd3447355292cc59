internal import ReplicaCore

/// The answers that an `Overview` is made from, and its verdict. `OverviewFacts+Lines` has the lines.
struct OverviewFacts {
    var now: UInt64
    var status: ClusterStatus
    var members: Result<Members, HoldfastError>
    /// Nil without a second site, or without a leader.
    var site: Result<SiteStatus?, HoldfastError>
    var vitals: Result<[NodeVitals], HoldfastError>
    var automation: Result<Automation, HoldfastError>
    var holdings: Result<Overview.Holdings, HoldfastError>
    /// Nil if the caller may pull nothing.
    var serving: Result<ServingStatus?, HoldfastError>

    var overview: Overview {
        Overview(
            cluster: status.cluster, timeMilliseconds: now, level: level, summary: summary,
            takesWrites: status.hasLeader && !isOutOfRoom && [nil, .primary].contains(status.siteRole),
            failuresTolerated: failuresTolerated, lines: lines, conditions: conditions, status: status,
            site: try? site.get(), vitals: (try? vitals.get()) ?? [], automation: try? automation.get(),
            holdings: try? holdings.get(), followers: (try? serving.get()).map(Overview.Followers.init))
    }

    private var isOutOfRoom: Bool {
        status.has(.quorumDiskFull) || status.nodes.contains { $0.id == status.leader && $0.full }
    }

    /// The standby cannot tell a dead primary from a dead link. Either way, its clients cannot write.
    private var lacksPrimary: Bool { status.siteRole == .standby && status.has(.siteSilent) }

    private var level: Overview.Level {
        let severities = (status.conditions + conditionsOfCopies).map(\.severity)
        if !status.hasLeader || lacksPrimary || severities.contains(.critical) { return .critical }
        return severities.contains(.warning) ? .warning : .ok
    }

    /// While the members change, the old and the new voters each need a majority.
    private var failuresTolerated: Int {
        let able = status.nodes.filter { $0.role != .unreachable && !$0.voteWithheld && !$0.quarantined && !$0.full }
        let groups =
            (try? members.get()).map { [$0.voters, $0.outgoingVoters] }
            ?? [status.nodes.filter { $0.role != .learner }.map(\.id)]
        let margins = groups.filter { !$0.isEmpty }.map { (voters: [UInt64]) -> Int in
            able.count { voters.contains($0.id) } - voters.count / 2 - 1
        }
        return max(margins.min() ?? 0, 0)
    }

    private var summary: String {
        guard status.hasLeader else {
            let lack = status.has(.noQuorum) ? "no quorum" : "no leader"
            return "It does not work: there is \(lack). Only stale reads are answered."
        }
        if status.nodes.allSatisfy({ $0.quarantined || $0.role == .unreachable }) {
            return "It does not work: every node that answers is quarantined."
        }
        if status.siteRole == .fenced { return "This site takes no writes, and does not follow the other one." }
        if lacksPrimary { return "The primary does not answer, and this standby takes no writes." }
        let isStandby = status.siteRole == .standby
        if isOutOfRoom, !isStandby { return "Reads work, but a full disk stops puts and pushes." }
        let faults = lines.filter { $0.hasFault == true }.map(\.title).joined(separator: ", ")
        let verdict =
            switch level {
            case .ok where !faults.isEmpty: "\(isStandby ? "This standby" : "It") works, but see below: \(faults)."
            case .ok: isStandby ? "This standby works." : "Everything works."
            case .warning: isStandby ? "This standby works." : "It works."
            case .critical: isStandby ? "This standby needs you now." : "It takes writes, but it needs you now."
            }
        if status.nodes.count == 1 { return "\(verdict) There is only one node, so none may fail." }
        let more = status.nodes.contains { $0.role == .unreachable } ? " more" : ""
        switch failuresTolerated {
        case 0: return "\(verdict) One more failure would stop \(isStandby ? "it" : "writes")."
        case 1: return "\(verdict) One\(more) node may fail."
        case let count: return "\(verdict) \(count)\(more) nodes may fail."
        }
    }

    private var conditions: [Condition] {
        // Their advice needs a quorum.
        let implied: [ConditionFacts.Kind?] = status.has(.noQuorum) ? [.noLeader, .nodeSilent, .incomplete] : []
        let all =
            conditionsOfCopies + status.conditions.filter { !implied.contains(ConditionFacts.Kind(rawValue: $0.id)) }
        return Condition.Severity.allCases.flatMap { severity in all.filter { $0.severity == severity } }.map(advised)
    }

    var copies: Overview.Holdings.Copies? { try? holdings.get().copies }

    /// No single node knows these, so only an overview has them. Without a leader, no version can be pulled anyway.
    private var conditionsOfCopies: [Condition] {
        guard let copies, status.hasLeader else { return [] }
        let cause =
            copies.bucket?.hasKey == false
            ? "No node has the bucket's key."
            : copies.bucket?.isReadable == false ? "No node can read the bucket." : "The nodes that answer lack parts."
        let here = Condition(
            id: "version-unavailable", severity: .critical,
            text: "\(cause) So these versions cannot be pulled: \(copies.unavailable.joined(separator: ", ")).",
            command: copies.bucket == nil ? "holdfast cluster status" : "holdfast bucket status")
        let there = Condition(
            id: "other-site-lacks", severity: .warning,
            text:
                "The other site cannot serve \(SiteService.list(copies.unavailableAtOtherSite)). Its status says why.",
            command: (try? site.get()).map { "holdfast status --endpoint \($0.peer.joined(separator: ","))" })
        let names: [Condition] = (try? holdings.get().doubtfulNames) ?? []
        let outages: [Condition] = (try? holdings.get().outages) ?? []
        return (copies.unavailable.isEmpty ? [] : [here]) + (copies.unavailableAtOtherSite.isEmpty ? [] : [there])
            + names + outages
    }

    /// Adds what `cluster status` leaves to the reader: what happens by itself, and a command where there is none.
    private func advised(_ condition: Condition) -> Condition {
        var (automatic, command): (String?, String?)
        switch ConditionFacts.Kind(rawValue: condition.id) {
        case .noQuorum: command = "holdfast serve --data DIR"
        // A learner may be taking its place.
        case .nodeSilent where !status.has(.changingMembers) && !status.nodes.contains { $0.role == .learner }:
            command = "holdfast serve --data DIR"
        case .noLeader:
            (automatic, command) = ("The node keeps looking for a leader.", "holdfast cluster status --wait ready")
        case .diskFull, .quorumDiskFull:
            (automatic, command) = ("Writes go on as soon as there is room.", "holdfast cluster status")
        case .renewalFailed: (automatic, command) = ("The node tries again every second.", "holdfast cluster status")
        case .upgradeUnfinished:
            (automatic, command) = ("The version rises when all nodes know it.", "holdfast cluster status --wide")
        case .noVote: automatic = "The leader sends the node what its log lacks."
        case .siteSilent, .linkBroken: automatic = "The standby keeps trying. It never takes over by itself."
        case .siteIncomplete: automatic = "This site fetches the parts while the link works."
        case .backupFailed, .archiveBehind: automatic = "The leader tries again."
        case .siteReplaced, .lossUnknown: command = "holdfast site status"
        default: break
        }
        var advised = condition
        (advised.automatic, advised.command) = (condition.automatic ?? automatic, condition.command ?? command)
        return advised
    }
}

extension Overview.Followers {
    init(_ serving: ServingStatus) {
        let heard = serving.followers.filter { !$0.isSilent }
        self.init(
            count: serving.followers.count, behind: heard.count { $0.isBehind },
            silent: serving.followers.count - heard.count, failing: heard.count { $0.error != nil },
            isPartial: !serving.gaps.isEmpty)
    }
}
