internal import Primitives

/// Keeps an import from bringing back a fetched commit that this cluster has deleted. The bucket may have that commit
/// under other names of versions, and under another name of its model.
struct DeletedCommits {
    /// This cluster's listings and whole versions, by their commits.
    private let own: [String: [StoredVersion]]
    private let isListed: [String: Bool]

    /// - Parameters:
    ///   - versions: all that this cluster ever had.
    ///   - isListed: for each `NAME@VERSION` with a record in the bucket, whether its owner still has it.
    init(among versions: [StoredVersion], isListed: [String: Bool]) {
        (own, self.isListed) = (Self.byCommit(versions), isListed)
    }

    /// The names of those versions of one model that must stay in the bucket.
    func withdrawn(among wanted: [StoredVersion]) -> Set<String> {
        let commits = Self.byCommit(wanted)
        let gone = Set(commits.filter { isWithdrawn($0.key, arrivingAs: $0.value) }.keys)
        // Another commit that is only partly fetched may need the single files, so they are imported then.
        let sharesFiles = commits.contains { commit, versions in
            !gone.contains(commit) && versions.allSatisfy { $0.fetched?.isPartial == true }
        }
        let parts = wanted.filter { version in
            guard let fetched = version.fetched, gone.contains(fetched.commit) else { return false }
            return fetched.sameAs == nil && !(sharesFiles && version.version.hasPrefix(FetchedVersion.filePrefix))
        }
        return Set(parts.map(\.version))
    }

    /// A deletion does not count if the bucket's owner has made it too, and has fetched the commit again.
    private func isWithdrawn(_ commit: String, arrivingAs versions: [StoredVersion]) -> Bool {
        guard let last = versions.max(by: { $0.record.time < $1.record.time }) else { return false }
        let models = Dictionary(grouping: own[commit] ?? [], by: \.name)
        let copies = models[last.name] ?? own[commit] ?? []
        // The record of a freed version goes in the end. Then only a name like `ID.2` shows the owner's deletion.
        let wasFetchedAgain = models[last.name] != nil && versions.contains { !$0.version.hasSuffix(commit) }
        return copies.allSatisfy(\.record.isDeleted)
            && copies.contains { $0.record.time > last.record.time || (isListed[$0.fullName] ?? !wasFetchedAgain) }
    }

    private static func byCommit(_ versions: [StoredVersion]) -> [String: [StoredVersion]] {
        var groups: [String: [StoredVersion]] = [:]
        for version in versions {
            guard let fetched = version.fetched, !fetched.isPartial || fetched.revision != nil else { continue }
            groups[fetched.commit, default: []].append(version)
        }
        return groups
    }
}
