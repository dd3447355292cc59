internal import NIOCore
internal import ReplicaCore

/// Which machine serves which version, by the followers' own reports to the nodes of both sites.
public struct ServingStatus: Codable, Sendable, Hashable {
    /// One follower. The follower itself has sent these texts, so do not trust them.
    public struct Entry: Codable, Sendable, Hashable {
        /// The follower's name, which is that of its machine by default.
        public var name: String
        /// Its directory.
        public var directory: String
        /// Where its report came from; empty for the node's own process.
        public var address: String
        /// The model that it follows.
        public var model: String
        /// The alias that it follows.
        public var alias: String
        /// The version in force; nil if there is none yet.
        public var version: String?
        /// The root hash of that version.
        public var root: String?
        /// When that version came into force, in milliseconds since 1970.
        public var sinceMilliseconds: UInt64?
        /// The root hash of a version that it can switch to at once.
        public var preparedRoot: String?
        /// Why its last attempt failed.
        public var error: String?
        /// The node that has its last report.
        public var node: UInt64
        /// Whether that node belongs to the other site.
        public var isOfOtherSite: Bool
        /// The age of its last report.
        public var ageMilliseconds: UInt64
        /// It has not reported for 25 seconds. The node forgets it after an hour.
        public var isSilent: Bool
        /// It does not serve what its alias names now.
        public var isBehind = false
    }

    /// A node whose followers may be missing.
    public struct Gap: Codable, Sendable, Hashable {
        /// Nil for the whole other site.
        public var node: UInt64?
        /// Whether that node belongs to the other site.
        public var isOfOtherSite: Bool
        /// If this is false, the node could not be asked.
        public var hasRestarted: Bool
        /// The same as a sentence.
        public var text: String
    }

    /// Sorted by model, alias, name and directory.
    public var followers: [Entry]
    /// Empty if every node has told of all its followers.
    public var gaps: [Gap]
}

extension Store {
    /// The followers of one model, or of all that the caller may pull.
    ///
    /// - Parameter consistency: of the aliases, which tell who is behind.
    public func serving(
        _ model: String? = nil, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> ServingStatus {
        var status = try await followers(of: model)
        var wanted: (reference: String, root: String?)?
        for (place, follower) in status.followers.enumerated() {
            let reference = "\(follower.model)@\(follower.alias)"
            if wanted?.reference != reference {
                wanted = (reference, try await find(follower.model, follower.alias, consistency)?.root)
            }
            status.followers[place].isBehind = follower.root == nil || follower.root != wanted?.root
        }
        return status
    }

    /// The version with this name or alias; nil if there is none.
    func find(
        _ name: String, _ word: String, _ consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> ModelVersion? {
        do throws(HoldfastError) {
            return try await resolve(ModelReference(parsing: "\(name)@\(word)"), consistency: consistency)
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }

    /// Asks all nodes. Nobody is marked as behind.
    func followers(of model: String?) async throws(HoldfastError) -> ServingStatus {
        var words = try await words(of: FollowersQuestion(model: model), isOfOtherSite: false)
        if let site = words.first?.answer.otherSite {
            words += try await self.words(of: FollowersQuestion(model: model, site: site), isOfOtherSite: true)
        }
        let all = words.flatMap { word in word.answer.heard.map { Sighting(heard: $0, word: word) } }
        let followers = Dictionary(grouping: all, by: \.heard.report.key).values.flatMap { reports in
            // A follower that has moved to another node counts once. So does one whose token has ended and was renewed.
            let newest = Dictionary(grouping: reports, by: \.heard.owner).values.compactMap { reports in
                reports.max { $0.isOlder(than: $1) }
            }
            return newest.filter { old in
                !old.heard.report.isLeaving
                    && !(old.heard.hasEnded && newest.contains { old.isOlder(than: $0) })
            }.map { ServingStatus.Entry($0.heard, $0.word) }
        }
        return ServingStatus(
            followers: followers.sorted {
                ($0.model, $0.alias, $0.name, $0.directory) < ($1.model, $1.alias, $1.name, $1.directory)
            }, gaps: words.compactMap(\.gap))
    }

    /// Asks any node of a site, and then its other members at once. The first answer stands first.
    private func words(of asked: FollowersQuestion, isOfOtherSite: Bool) async throws(HoldfastError) -> [NodeWord] {
        let first = try await router.callNewerNode(ServingRequests.followers, asked, deadline: deadline)
        let own = NodeWord(node: first.failure == nil ? first.node : nil, isOfOtherSite: isOfOtherSite, answer: first)
        let others = await withTaskGroup(of: NodeWord.self) { group in
            for node in first.members where node != first.node {
                group.addTask {
                    var answer: FollowersAnswer
                    do throws(HoldfastError) {
                        let question = FollowersQuestion(model: asked.model, site: first.site, node: node)
                        answer = try await router.callNewerNode(ServingRequests.followers, question, deadline: deadline)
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

/// What one node has said.
private struct NodeWord {
    var node: UInt64?
    var isOfOtherSite: Bool
    var answer: FollowersAnswer

    var gap: ServingStatus.Gap? {
        guard answer.hasRestarted || answer.failure != nil else { return nil }
        let who = node.map { "Node \($0)" + (isOfOtherSite ? " of the other site" : "") } ?? "The other site"
        let isOld = answer.failure == HoldfastError.Code.incompatible.rawValue
        let what = answer.hasRestarted ? "has just started" : isOld ? "runs an older release" : "does not answer"
        return ServingStatus.Gap(
            node: node, isOfOtherSite: isOfOtherSite, hasRestarted: answer.hasRestarted,
            text: "\(who) \(what), so some followers may be missing.")
    }
}

/// A report, and the node that has it.
private struct Sighting {
    var heard: HeardReport
    var word: NodeWord

    /// Two nodes were not asked at one instant. So if their reports have about the same age, the follower's clock decides.
    func isOlder(than other: Sighting) -> Bool {
        let isOfOneNode = (word.node, word.isOfOtherSite) == (other.word.node, other.word.isOfOtherSite)
        let (age, otherAge) = (heard.ageMilliseconds, other.heard.ageMilliseconds)
        return max(age, otherAge) - min(age, otherAge) > (isOfOneNode ? 0 : 5_000)
            ? age > otherAge : heard.report.sentMilliseconds < other.heard.report.sentMilliseconds
    }
}

extension ServingStatus.Entry {
    fileprivate init(_ heard: HeardReport, _ word: NodeWord) {
        let report = heard.report
        self.init(
            name: report.name, directory: report.directory, address: heard.address, model: report.model,
            alias: report.alias, version: report.servedVersion, root: report.servedRoot,
            sinceMilliseconds: report.sinceMilliseconds, preparedRoot: report.preparedRoot, error: report.error,
            node: word.answer.node, isOfOtherSite: word.isOfOtherSite, ageMilliseconds: heard.ageMilliseconds,
            isSilent: heard.ageMilliseconds >= FollowerReport.silence.nanoseconds / 1_000_000)
    }
}
