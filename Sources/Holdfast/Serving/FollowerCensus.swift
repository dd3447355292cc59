internal import NIOCore
internal import ReplicaCore

/// The newest report of each follower, from all nodes of both sites.
struct FollowerCensus: Sendable {
    typealias Ask = @Sendable (FollowersQuestion) async throws(HoldfastError) -> FollowersAnswer

    /// A report, and the node that has it.
    struct Sighting: Sendable {
        var heard: HeardReport
        var node: UInt64
        var isOfOtherSite: Bool

        var report: FollowerReport { heard.report }
        var isSilent: Bool { heard.ageMilliseconds >= FollowerReport.silence.nanoseconds / 1_000_000 }

        /// Two nodes were not asked at one instant. So if their reports have about the same age, the follower's clock decides.
        fileprivate func isOlder(than other: Sighting) -> Bool {
            let isOfOneNode = (node, isOfOtherSite) == (other.node, other.isOfOtherSite)
            let (age, otherAge) = (heard.ageMilliseconds, other.heard.ageMilliseconds)
            return max(age, otherAge) - min(age, otherAge) > (isOfOneNode ? 0 : 5_000)
                ? age > otherAge : report.sentMilliseconds < other.report.sentMilliseconds
        }
    }

    /// Also of followers that have left. Sorted by model, alias, name and directory.
    var sightings: [Sighting]
    var gaps: [ServingStatus.Gap]
    /// A node has just failed or started, so its followers may not have reported again yet.
    var awaitsReports: Bool

    /// Asks about one model, or about all.
    init(of model: String?, _ ask: @escaping Ask) async throws(HoldfastError) {
        var words = try await Self.words(of: FollowersQuestion(model: model), isOfOtherSite: false, ask)
        if let site = words.first?.answer.otherSite {
            words += try await Self.words(of: FollowersQuestion(model: model, site: site), isOfOtherSite: true, ask)
        }
        let all = words.flatMap { word in
            word.answer.heard.map { Sighting(heard: $0, node: word.answer.node, isOfOtherSite: word.isOfOtherSite) }
        }
        let found = Dictionary(grouping: all, by: \.report.key).values.flatMap { reports in
            // A follower that has moved to another node counts once. So does one whose token has ended and was renewed.
            let newest = Dictionary(grouping: reports, by: \.heard.owner).values.compactMap { reports in
                reports.max { $0.isOlder(than: $1) }
            }
            return newest.filter { old in !(old.heard.hasEnded && newest.contains { old.isOlder(than: $0) }) }
        }
        func order(_ report: FollowerReport) -> (String, String, String, String) {
            (report.model, report.alias, report.name, report.directory)
        }
        sightings = Self.withoutPredecessors(found).sorted { order($0.report) < order($1.report) }
        gaps = words.compactMap(\.gap)
        awaitsReports = words.contains { word in
            guard word.answer.failure != nil, let node = word.node else { return word.answer.hasRestarted }
            return words.first { $0.isOfOtherSite == word.isOfOtherSite }?.answer.longGone?.contains(node) != true
        }
    }

    /// A reboot gives a follower a new ID. So a follower that has stopped reporting gives way to one with the same name
    /// and directory that has started since. Each takes the place of one at most, because the others may be clones.
    static func withoutPredecessors(_ all: [Sighting]) -> [Sighting] {
        let overdue = UInt64(FollowerReport.returnTime.nanoseconds / 1_000_000)
        let kinds = Dictionary(grouping: all) { seen in
            [seen.heard.owner, seen.report.model, seen.report.alias, seen.report.name, seen.report.directory]
        }
        return kinds.values.flatMap { twins -> [Sighting] in
            // How long ago each has started. The earliest start is last.
            var starts = twins.compactMap { seen in
                seen.report.uptimeSeconds.map { seen.heard.ageMilliseconds + UInt64($0) * 1_000 }
            }.sorted()
            return twins.sorted { $0.heard.ageMilliseconds > $1.heard.ageMilliseconds }.filter { seen in
                let age = seen.heard.ageMilliseconds
                guard age >= overdue, !seen.report.isLeaving else { return true }
                while let start = starts.popLast() { if start < age { return false } }
                return true
            }
        }
    }

    /// The followers of an alias that have not left.
    func followers(of alias: String) -> [Sighting] {
        sightings.filter { $0.report.alias == alias && !$0.report.isLeaving }
    }

    /// The same as a rollout sees it.
    func fleet(of rollout: Rollout) -> Fleet {
        // A follower of an older release only follows the alias.
        let members = sightings.compactMap { seen -> Fleet.Member? in
            let report = seen.report
            guard report.alias == rollout.alias, let place = report.place else { return nil }
            var member = Fleet.Member(
                id: report.id, label: report.label, place: place, verdict: report.verdict(in: rollout.id))
            member.checkAge = seen.heard.ageMilliseconds + (report.checkMilliseconds ?? 0)
            member.isSettled =
                report.servedVersion != rollout.to && (report.servedVersion == nil || report.servedRoot != nil)
                && ![.loading, .healthy].contains(member.verdict)
            (member.isGone, member.error) = (seen.isSilent || report.isLeaving, report.error)
            return member
        }
        let patience = UInt64(FollowerReport.returnTime.nanoseconds / 1_000_000)
        return Fleet(
            members: members,
            gaps: Dictionary(gaps.map { ($0.text, $0.hasRestarted || $0.node == nil ? .max : patience) }) { $1 })
    }

    /// Asks any node of a site, and then its other members at once. The first answer stands first.
    private static func words(of asked: FollowersQuestion, isOfOtherSite: Bool, _ ask: @escaping Ask)
        async throws(HoldfastError) -> [NodeWord]
    {
        let first = try await ask(asked)
        let own = NodeWord(node: first.failure == nil ? first.node : nil, isOfOtherSite: isOfOtherSite, answer: first)
        let others = await withTaskGroup(of: NodeWord.self) { group in
            for node in first.members where node != first.node {
                group.addTask {
                    var answer: FollowersAnswer
                    do throws(HoldfastError) {
                        answer = try await ask(FollowersQuestion(model: asked.model, site: first.site, node: node))
                    } catch {
                        answer = FollowersAnswer(failure: error.code.rawValue)
                    }
                    return NodeWord(node: node, isOfOtherSite: isOfOtherSite, answer: answer)
                }
            }
            return await group.reduce(into: [NodeWord]()) { $0.append($1) }
        }
        return [own] + others.sorted { $0.node ?? 0 < $1.node ?? 0 }
    }
}

extension Store {
    func census(of model: String?) async throws(HoldfastError) -> FollowerCensus {
        try await FollowerCensus(of: model) { (asked) async throws(HoldfastError) in
            try await router.call(ServingRequests.followers, asked, deadline: deadline)
        }
    }
}

/// What one node has said.
private struct NodeWord {
    var node: UInt64?
    var isOfOtherSite: Bool
    var answer: FollowersAnswer

    var gap: ServingStatus.Gap? {
        guard answer.hasRestarted || answer.failure != nil else { return nil }
        let who = node.map { "Node \($0)" + (isOfOtherSite ? " of the other site" : "") } ?? "The other site"
        let what = answer.hasRestarted ? "has just started" : "does not answer"
        return ServingStatus.Gap(
            node: node, isOfOtherSite: isOfOtherSite, hasRestarted: answer.hasRestarted,
            text: "\(who) \(what), so some followers may be missing.")
    }
}
