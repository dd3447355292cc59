internal import Primitives

// The lines of an overview.
extension OverviewFacts {
    private typealias Words = (value: String, details: [String])

    var lines: [Overview.Line] {
        let all: [(id: String, title: String, words: Words?, hasFault: Bool)] = [
            ("nodes", "Nodes", nodes, hasFaultyNodes), ("models", "Models", models, hasFaultyModels),
            ("followers", "Followers", Self.words(of: serving, followers), hasFaultyFollowers),
            ("site", "Other site", Self.words(of: site, otherSite), hasFaultySite),
            ("backups", "Backups", Self.words(of: holdings, backups), warns(of: "backup-") || warns(of: "archive-")),
            ("disks", "Disks", disks, warns(of: "disk-")),
            ("bucket", "Bucket", copies?.bucket.map(bucket), bucketFault != nil || warns(of: "bucket-")),
        ]
        return all.compactMap { line in
            line.words.map {
                Overview.Line(
                    id: line.id, title: line.title, value: $0.value, detail: $0.details.joined(separator: "; "),
                    hasFault: line.hasFault || $0.value == "unknown")
            }
        }
    }

    private func warns(of prefix: String) -> Bool {
        status.conditions.contains { $0.id.hasPrefix(prefix) && $0.severity != .info }
    }

    private var hasFaultyNodes: Bool {
        !status.hasLeader || status.nodes.contains { $0.role == .unreachable || $0.quarantined }
            || (try? vitals.get())?.contains(where: \.isSlow) == true
    }

    private var hasFaultyModels: Bool { copies?.unavailable.isEmpty == false || !status.nodes.allSatisfy(\.complete) }

    private var hasFaultyFollowers: Bool {
        (try? serving.get()).map(Overview.Followers.init).map { $0.behind + $0.silent + $0.failing > 0 } ?? false
    }

    /// A standby that is some revisions behind is at work.
    private var hasFaultySite: Bool {
        status.has(.noStandby) || status.has(.standbyLagging) || copies?.unavailableAtOtherSite.isEmpty == false
            || (try? site.get())?.conditions.contains { $0.id != ConditionFacts.Kind.standbyBehind.rawValue } == true
    }

    private func age(_ time: UInt64) -> String { Wording.span(Double(now - min(now, time)) / 1_000) }

    private static let hidden: Words = ("hidden", ["this token may pull no model"])

    private static func words<Part>(of answer: Result<Part, HoldfastError>, _ words: (Part) -> Words) -> Words {
        switch answer {
        case .success(let part): words(part)
        case .failure(let error): ("unknown", [error.message])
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
            "\(group.word): node\(group.nodes.count == 1 ? "" : "s") "
                + group.nodes.map { String($0.id) }.joined(separator: ", ")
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
        if let count = copies?.unavailable.count, count > 0 {
            return (counted.value, counted.details + ["\(count) cannot be pulled"])
        }
        if status.has(.versionLost) { return (counted.value, ["some are not whole on any node"] + counted.details) }
        let complete = status.nodes.filter(\.complete)
        let whole = complete.count { copies?.bucket?.independentNodes.contains($0.id) ?? true }
        let place =
            whole == 0 && !complete.isEmpty
            ? "the nodes need the bucket" : "whole on \(whole) of \(Wording.count(status.nodes.count, "node"))"
        return (counted.value, [place] + counted.details)
    }

    private var bucketFault: String? {
        guard let bucket = copies?.bucket else { return nil }
        if !bucket.isReadable { return bucket.hasKey ? "cannot be read" : "key is missing" }
        if status.has(.bucketUnavailable) { return "fails" }
        if status.has(.bucketDamaged) { return "has bad objects" }
        return bucket.listedMilliseconds == nil ? "not verified yet" : nil
    }

    private func bucket(_ bucket: Overview.Holdings.Bucket) -> Words {
        let stored = (try? holdings.get().models).map {
            "\(bucket.versions) of \(Wording.count($0.versions, "version"))"
        }
        let use = status.has(.bucketLeaving) ? ["being left"] : status.has(.bucketReadOnly) ? ["only read"] : []
        if let bucketFault { return (bucketFault, use) }
        return (stored ?? "answers", use + (bucket.listedMilliseconds.map { ["verified \(age($0)) ago"] } ?? []))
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
        guard let role = status.siteRole else {
            return status.has(.noStandby) ? ("gone", ["there was one before the restore"]) : ("none", [])
        }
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
            if let failure = copies?.otherSiteFailure { return ("unknown", details + [failure]) }
            if !site.missingVersions.isEmpty {
                return ("copying", details + [Wording.count(site.missingVersions.count, "version") + " to go"])
            }
            if let count = copies?.unavailableAtOtherSite.count, count > 0 {
                return ("lacks \(Wording.count(count, "version"))", details)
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
        let isStopped = status.has(.backupStopped)
        guard let newest = worst.newestMilliseconds else {
            return (status.siteRole == .standby ? "ask the primary" : isStopped ? "stopped" : "none yet", [place])
        }
        let unsaved = holdings.copies?.notInBackups ?? 0
        let lack = unsaved > 0 ? "without \(Wording.count(unsaved, "version"))" : nil
        let details: [String?] = [
            isStopped ? "stopped" : nil, worst.isWithoutModels == true ? "without models" : lack,
            worst.sharesDisk == true ? "same disk" : nil, place,
            worst.provenMilliseconds.map { $0 >= newest ? "proven" : "proven: \(age($0)) old" } ?? "not proven",
            worst.restoredMilliseconds.map { "drilled: \(age($0)) old" },
        ]
        return ("\(age(newest)) old", details.compactMap(\.self))
    }

    private var disks: Words {
        let measured = ((try? vitals.get()) ?? []).filter { $0.diskBytes > 0 }
        func usedPercent(_ vitals: NodeVitals) -> Double {
            max(100 - 100 * Double(vitals.diskFreeBytes) / Double(vitals.diskBytes), 0)
        }
        guard let least = answering.min(by: { $0.freeBytes < $1.freeBytes }) else { return ("unknown", []) }
        var details = ["node \(least.id) has \(ByteSize.roundedDown(least.freeBytes)) free"]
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
}
