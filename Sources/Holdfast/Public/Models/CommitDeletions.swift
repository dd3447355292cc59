internal import Primitives
internal import ReplicaCore

/// The deletions of one fetched commit that can still be undone. A read may fetch a deleted commit again, whole or in
/// part, so there can be several. This is a pure value. It goes by revisions, because clocks jump.
struct CommitDeletions {
    /// One deletion.
    private struct Group {
        var order: UInt64
        var wholes: [String]
        var listings: [ModelVersion]
    }

    private let commit: String
    private let all: [ModelVersion]
    /// The earliest stands first.
    private var groups: [Group] = []

    /// - Parameter all: the versions of the model that are not freed.
    init(of commit: String, among all: [ModelVersion]) {
        (self.commit, self.all) = (commit, all)
        let sizes = Dictionary(all.lazy.map { ($0.deletedAt, 1) }, uniquingKeysWith: +)
        let own = all.filter {
            $0.isDeleted && $0.fetchedCommit == commit && ($0.isFetched || $0.fetched?.revision != nil)
        }
        let steps: [UInt64: [ModelVersion]] = Dictionary(grouping: own, by: \.deletedAt)
        var goesOn = false
        for (order, step) in steps.sorted(by: { $0.key < $1.key }) {
            let (wholes, listings) = (step.filter(\.isFetched).map(\.version), step.filter(\.isPartial))
            // A large deletion ends with its listings, so this step may continue the previous one.
            if goesOn, wholes.isEmpty, let last = groups.last,
                listings.allSatisfy({ $0.deletedRevision != nil && $0.revision <= last.order })
            {
                groups[groups.count - 1].listings += listings
            } else {
                groups.append(Group(order: order, wholes: wholes, listings: listings))
            }
            goesOn = listings.isEmpty || sizes[order, default: 0] >= Limits.deletionVersionsMax
        }
    }

    /// The commit in an ID, or in the name of a whole version or a listing.
    static func commit(in word: String) -> String? {
        let commit = String(word.trimmingPrefix(FetchedVersion.listingPrefix).prefix(40))
        return Hex.isDigits(commit, count: 40) ? commit : nil
    }

    /// For each deletion, a word that undoes it and no other.
    var words: [String] { groups.compactMap { $0.wholes.first ?? $0.listings.first?.version } }

    /// Whether the commit is served from single files, or would be after an undelete.
    var mayNeedFiles: Bool {
        let live = all.filter { !$0.isDeleted && $0.fetchedCommit == commit }
        return groups.contains { $0.wholes.isEmpty }
            || !live.contains(where: \.isFetched) && live.contains { $0.fetched?.revision != nil }
    }

    /// Plans an undelete. It restores `versions` and `parts`, and reports only `versions`.
    /// `shared` lists the single files that must be live afterwards.
    func undone(by word: String) -> (versions: [String], parts: [String], shared: [String]) {
        let isBareID = word == commit && !all.contains { $0.version == word }
        let live = all.last { $0.isFetched && !$0.isDeleted && $0.fetchedCommit == commit }?.version
        let named = groups.first { $0.wholes.contains(word) || $0.listings.contains { $0.version == word } }
        let standing = all.filter { !$0.isDeleted && $0.fetchedCommit == commit && $0.fetched?.revision != nil }
        guard let group = isBareID ? groups.last : named else {
            guard live == nil, standing.contains(where: { isBareID || $0.version == word }) else {
                return ([isBareID ? live ?? word : word], [], [])
            }
            // A failed deletion may have deleted the files and left the listings.
            return (files(of: standing) + standing.map(\.version), [], [])
        }
        let listings = group.listings.map(\.version)
        // Only their order links a later step to a whole version, which is too little to bring withdrawn weights back.
        let later = group.listings.first { $0.version == word && $0.deletedAt > group.order }
        if later == nil, let whole = group.wholes.contains(word) ? word : group.wholes.last {
            return ([whole], group.wholes.filter { $0 != whole } + listings, [])
        }
        // A later deletion may have failed halfway too.
        let files = files(of: group.listings + (live == nil ? standing : []))
        return (files + listings, [], files + all.filter { $0.isSingleFile && !$0.isDeleted }.map(\.version))
    }

    /// The deleted single files that the model had at some time while it had these listings. One that the commit needs may
    /// have the label of another commit, and may have gone with a failed attempt or with a later deletion.
    private func files(of listings: [ModelVersion]) -> [String] {
        let listed: UInt64 = listings.map(\.revision).min() ?? 0
        let ended: UInt64 = listings.map(\.deletedAt).max() ?? 0
        let wanted = all.filter {
            $0.isSingleFile && (!$0.isDeleted || $0.revision <= ended && $0.deletedAt >= listed)
        }
        // Copies of a file are named `NAME`, `NAME.2` and so on. Restore the newest, unless one is live.
        return Dictionary(grouping: wanted) { $0.version.prefix { $0 != "." } }.values
            .filter { $0.allSatisfy(\.isDeleted) }.compactMap { $0.max { $0.revision < $1.revision }?.version }.sorted()
    }
}

extension ModelVersion {
    /// The revision of its deletion, or `.max` if it is live. Release 0.2.0 sends only a timestamp, which is larger
    /// than any revision. An undelete may then restore extra files.
    fileprivate var deletedAt: UInt64 { deletedRevision ?? freedAfterMilliseconds ?? .max }
}
