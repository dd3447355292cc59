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
        /// The root hash of that version; nil until its command has succeeded.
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
        /// It serves neither what its alias gives to followers now, nor the version of a rollout.
        public var isBehind = false
        /// True if it serves the new version of a rollout, and is healthy; otherwise nil.
        public var isAhead: Bool?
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
                wanted = (reference, try await served(follower.model, follower.alias, consistency)?.root)
            }
            let differs = follower.root == nil || follower.root != wanted?.root
            status.followers[place].isBehind = differs && follower.isAhead == nil
        }
        return status
    }

    /// What a node tells the followers of this word.
    func followed(
        _ name: String, _ word: String, _ consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> ModelLogPage {
        let question = ModelLogQuestion(name: name, isNewestFirst: false, resolving: word, withRollout: true)
        return try await router.call(ModelLogRequests.log, question, consistency, deadline: deadline)
    }

    /// The version that the followers of this word should serve; nil if there is none.
    func served(
        _ name: String, _ word: String, _ consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> ModelVersion? {
        guard let named = try await find(name, word, consistency) else { return nil }
        // The name may mean a model that is spelt otherwise.
        let page = try await followed(named.name, word, consistency)
        return page.hubMove == nil ? named : page.resolved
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
        let census = try await census(of: model)
        return ServingStatus(
            followers: census.sightings.filter { !$0.report.isLeaving }.map(ServingStatus.Entry.init), gaps: census.gaps
        )
    }
}

extension ServingStatus.Entry {
    fileprivate init(_ seen: FollowerCensus.Sighting) {
        let (heard, report) = (seen.heard, seen.report)
        self.init(
            name: report.name, directory: report.directory, address: heard.address, model: report.model,
            alias: report.alias, version: report.servedVersion, root: report.servedRoot,
            sinceMilliseconds: report.sinceMilliseconds, preparedRoot: report.preparedRoot, error: report.error,
            node: seen.node, isOfOtherSite: seen.isOfOtherSite, ageMilliseconds: heard.ageMilliseconds,
            isSilent: seen.isSilent, isAhead: report.verdict == Fleet.Verdict.healthy.rawValue ? true : nil)
    }
}
