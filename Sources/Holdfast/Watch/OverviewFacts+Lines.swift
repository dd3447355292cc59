// The six lines of an overview.
extension OverviewFacts {
    private typealias Words = (value: String, details: [String])

    var lines: [Overview.Line] {
        let all: [(id: String, title: String, words: Words)] = [
            ("nodes", "Nodes", nodes), ("models", "Models", models),
            ("followers", "Followers", Self.words(of: serving, followers)),
            ("site", "Other site", Self.words(of: site, otherSite)),
            ("backups", "Backups", Self.words(of: holdings, backups)), ("disks", "Disks", disks),
        ]
        return all.map {
            Overview.Line(
                id: $0.id, title: $0.title, value: $0.words.value, detail: $0.words.details.joined(separator: "; "))
        }
    }

    private static let hidden: Words = ("hidden", ["this token may pull no model"])

    private static func words<Part>(of answer: Result<Part, HoldfastError>, _ words: (Part) -> Words) -> Words {
        switch answer {
        case .success(let part): words(part)
        case .failure(let error):
            ("unknown", [error.code == .incompatible ? "the node runs an older release" : error.message])
        }
    }

    private var answering: [ClusterStatus.Node] { status.nodes.filter { $0.role != .unreachable } }

    private var nodes: Words {
        let spares = (try? automation.get())?.spares ?? []
        let slow = ((try? vitals.get()) ?? []).filter(\.isSlow).map(\.node)
        let groups: [(word: String, nodes: [ClusterStatus.Node])] = [
            ("leader", status.hasLeader ? answering.filter { $0.id == status.leader } : []),
            ("missing", status.nodes.filter { $0.role == .unreachable }),
            ("quarantined", answering.filter(\.quarantined)), ("slow", answering.filter { slow.contains($0.id) }),
            ("learner", answering.filter { $0.role == .learner && !spares.contains($0.id) }),
            ("spare", answering.filter { spares.contains($0.id) }),
        ]
        let details = groups.filter { !$0.nodes.isEmpty }.map { group in
            "\(group.word) " + group.nodes.map { String($0.id) }.joined(separator: ", ")
        }
        let verb = answering.count == 1 ? "answers" : "answer"
        return (
            "\(answering.count) of \(status.nodes.count) \(verb)", (status.hasLeader ? [] : ["no leader"]) + details
        )
    }

    private var models: Words {
        let counted = Self.words(of: holdings) { holdings in
            guard let models = holdings.models else { return Self.hidden }
            guard models.names > 0 else { return ("none", []) }
            return (Wording.count(models.names, "model"), [Wording.count(models.versions, "version")])
        }
        // Without a leader, a node cannot know what the others have published.
        guard status.hasLeader, counted.value != "none" else { return counted }
        let whole = "whole on \(status.nodes.count { $0.complete }) of \(Wording.count(status.nodes.count, "node"))"
        return (counted.value, [status.has(.versionLost) ? "some are not whole on any node" : whole] + counted.details)
    }

    private func followers(_ serving: ServingStatus?) -> Words {
        guard let serving else { return Self.hidden }
        let all = Overview.Followers(serving)
        let counts = [(all.behind, "behind"), (all.silent, "silent"), (all.failing, "with an error")]
        let details =
            counts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" } + (all.isPartial ? ["some may be unheard"] : [])
        return (all.count == 0 ? "none" : "\(all.count - all.behind - all.silent) of \(all.count) current", details)
    }

    private func otherSite(_ site: SiteStatus?) -> Words {
        guard let role = status.siteRole else { return ("none", []) }
        var details = [role == .fenced ? "this site is fenced" : "this is the \(role.rawValue)"]
        guard let site else { return ("unknown", details + ["only a leader knows"]) }
        if let seconds = site.recoveryPointSeconds { details.append("at risk: the last \(Wording.span(seconds))") }
        switch site.link {
        case .none: return ("none yet", details)
        case .unreachable: return (site.linkFault == nil ? "does not answer" : "link is broken", details)
        case .paused: return ("link is paused", details)
        case .diverged: return ("has diverged", details)
        case .reseedRequired, .seeding: return ("being filled", details)
        case .connected:
            if role == .fenced || site.peerRole == .fenced { return ("not in step", details) }
            if !site.missingVersions.isEmpty {
                return ("copying", details + [Wording.count(site.missingVersions.count, "version") + " to go"])
            }
            guard let missing = site.missingEntries, missing > 0 else {
                return (site.missingEntries == nil ? "answers" : "in step", details)
            }
            return ("\(Wording.count(missing, "revision")) apart", details)
        }
    }

    /// The repository with the oldest newest backup, because nothing may look better than it is.
    private func backups(_ holdings: Overview.Holdings) -> Words {
        guard let worst = holdings.backups.min(by: { $0.newestMilliseconds ?? 0 < $1.newestMilliseconds ?? 0 }) else {
            return ("none", ["no repository is set up"])
        }
        let place =
            "in '\(worst.name)'" + (holdings.backups.count > 1 ? ", the oldest of \(holdings.backups.count)" : "")
        guard let newest = worst.newestMilliseconds else {
            return (status.siteRole == .standby ? "ask the primary" : "none yet", [place])
        }
        func age(_ time: UInt64) -> String { Wording.span(Double(now - min(now, time)) / 1_000) + " old" }
        let proof = worst.provenMilliseconds.map { $0 >= newest ? "proven" : "proven: \(age($0))" } ?? "not proven"
        return (age(newest), [place, proof] + (worst.restoredMilliseconds.map { ["drilled: \(age($0))"] } ?? []))
    }

    private var disks: Words {
        let measured = ((try? vitals.get()) ?? []).filter { $0.diskBytes > 0 }
        func usedPercent(_ vitals: NodeVitals) -> Double {
            max(100 - 100 * Double(vitals.diskFreeBytes) / Double(vitals.diskBytes), 0)
        }
        guard let least = answering.min(by: { $0.freeBytes < $1.freeBytes }) else { return ("unknown", []) }
        var details = ["node \(least.id) has \(Wording.size(least.freeBytes)) free"]
        if let full = answering.first(where: \.full) { return ("node \(full.id) is full", details) }
        let forecasts = measured.compactMap { each in
            each.diskFullInSeconds.map { (node: each.node, seconds: Double($0)) }
        }
        if let first = forecasts.min(by: { $0.seconds < $1.seconds }) {
            details.append("node \(first.node) is full in \(Wording.span(first.seconds))")
        }
        // A node of an older release does not tell the size of its disk.
        guard measured.count >= answering.count, let most = measured.map(usedPercent).max() else {
            return ("not full", details)
        }
        return ("\(Int(most.rounded(.up))) % used at most", details)
    }
}

/// Numbers in the few words that a status has room for.
enum Wording {
    /// `1 node`, `2 nodes`.
    static func count(_ number: some BinaryInteger, _ noun: String) -> String {
        "\(number) \(noun)\(number == 1 ? "" : "s")"
    }

    /// `40 s`, `7 min`, `5 h` or `3 days`, rounded up.
    static func span(_ seconds: Double) -> String {
        let units: [(size: Double, word: String)] = [(86_400, "days"), (3_600, "h"), (60, "min")]
        let unit = units.first { seconds >= 2 * $0.size } ?? (1, "s")
        return "\(max(UInt64(saturating: (seconds / unit.size).rounded(.up)), 1)) \(unit.word)"
    }

    /// `800 MB` or `61 GB`, rounded down.
    static func size(_ bytes: UInt64) -> String {
        bytes < 10_000_000_000 ? "\(bytes / 1_000_000) MB" : "\(bytes / 1_000_000_000) GB"
    }
}
