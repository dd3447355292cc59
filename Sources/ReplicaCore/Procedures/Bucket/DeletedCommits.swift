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
        // The bucket may lack a listing, and a single file may be imported by itself.
        let files = wanted.filter { $0.version.hasPrefix(FetchedVersion.filePrefix) }
        let arriving = commits.merging(Dictionary(grouping: files) { $0.fetched?.commit ?? "" }) { listed, _ in listed }
        let gone = Set(arriving.filter { isWithdrawn($0.key, arrivingAs: $0.value) }.keys)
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
        let models = Dictionary(grouping: own[commit] ?? []) { $0.name.lowercased() }
        let same = models[last.name.lowercased()] ?? []
        // The record of a freed version goes in the end. Then only an `ID.2` without an `ID` shows the owner's deletion.
        let names = Set(versions.map(\.version))
        let isRenumbered = names.contains { !names.contains(String($0.prefix { $0 != "." })) }
        let bringsBranch = versions.contains { Self.branch(of: $0) != nil }
        return models.values.contains { copies in
            // A later read undoes a deletion only for the branch that it has asked for.
            let live = (copies + same).filter { !$0.record.isDeleted }
            let served = Set(live.compactMap(Self.branch))
            return copies.contains { copy in
                let isUndone =
                    !live.isEmpty && (Self.branch(of: copy).map(served.contains) ?? !(bringsBranch && served.isEmpty))
                guard copy.record.isDeleted, !isUndone else { return false }
                return copy.record.time > last.record.time
                    || isListed[copy.fullName] ?? !(isRenumbered && copy.name == last.name)
            }
        }
    }

    /// The branch or tag that this version puts its commit on, if any.
    private static func branch(of version: StoredVersion) -> String? {
        guard let fetched = version.fetched, fetched.revision != fetched.commit else { return nil }
        return fetched.revision ?? fetched.rankOnMain.map { _ in Resolver.main }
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
