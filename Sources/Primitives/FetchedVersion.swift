/// What the labels say of a version that was fetched from an upstream hub. They mean this from feature version 4 on.
///
/// Such a version is either a whole commit of the upstream, or it is *partial*: one file, the list of a commit's files,
/// or a pointer to the model that keeps the files of this name.
package struct FetchedVersion: Sendable {
    /// Holds the model's own name, so that a copy under another name counts as pushed.
    package static let nameLabel = "holdfast.fetched"
    package static let commitLabel = "hf-commit"
    /// The time of the commit as in RFC 3339, in UTC.
    package static let dateLabel = "hf-date"
    package static let revisionLabel = "hf-revision"
    package static let upstreamNameLabel = "hf-name"
    package static let sameAsLabel = "hf-same-as"
    package static let rankOnMainLabel = "hf-main"

    package static let partialPrefix = "partial-"
    package static let listingPrefix = partialPrefix + "list-"
    package static let filePrefix = partialPrefix + "file-"
    package static let pointerName = partialPrefix + "name"

    package let commit: String
    package let date: String
    package let isPartial: Bool
    /// For a listing: the branch, tag or commit that was asked for, as `Resolver.spelling(of:)` spells it.
    package let revision: String?
    /// For a listing, and a commit that has left its listings behind: what the upstream calls the model.
    /// Release 0.2.0 does not record it.
    package let upstreamName: String?
    /// For a pointer: the model that keeps the files.
    package let sameAs: String?
    /// For a commit of `main` that has left its listings behind: higher if `main` has named it later. It begins with
    /// the newest date that `main` had reached, so it sorts among dates, and a rollback outranks what it took back.
    package var rankOnMain: String?
    /// Whether a recovery has written its branch into its labels.
    private let isPlaced: Bool

    /// Nil for a version that was pushed.
    package init?(name: String, version: String, labels: [String: String]) {
        guard labels[Self.nameLabel] == name, let commit = labels[Self.commitLabel] else { return nil }
        isPartial = version.hasPrefix(Self.partialPrefix)
        guard isPartial || version.hasPrefix(commit) else { return nil }
        self.commit = commit
        date = labels[Self.dateLabel] ?? ""
        revision = version.hasPrefix(Self.listingPrefix) ? Resolver.spelling(of: labels[Self.revisionLabel] ?? "") : nil
        rankOnMain = labels[Self.rankOnMainLabel]
        isPlaced = labels[Self.rankOnMainLabel] != nil || labels[Resolver.refLabel] != nil
        upstreamName = labels[Self.upstreamNameLabel]
        sameAs = version.hasPrefix(Self.pointerName) ? labels[Self.sameAsLabel] : nil
    }

    /// A fetched version in a backup or a bucket, with a number that is higher if it was published later.
    package typealias Source = (order: UInt64, version: FetchedVersion, isDeleted: Bool)

    /// The labels that change when it comes back from a backup, a bucket or an orphan, so that no branch moves by that.
    ///
    /// - Parameters:
    ///   - left: the whole commits of its model, and the listings that do not come with it.
    ///   - newer: the listings of its model where it arrives that were published after it, the last one last.
    package func labels(leaving left: [Source], joining newer: [FetchedVersion])
        -> [String: String]
    {
        if let revision {
            let spellings = Resolver.spellings(of: revision, among: newer.reversed() + [self])
            var labels = newer.contains { spellings.contains($0.revision ?? "") } ? [Self.revisionLabel: commit] : [:]
            labels[Self.upstreamNameLabel] = newer.compactMap(\.upstreamName).last
            return labels
        }
        guard !isPartial else { return [:] }
        let listings = left.filter { $0.version.revision != nil }.sorted { $0.order < $1.order }
        // Ignore deleted listings if the commit has a live one, or if its labels name its branch.
        let isListed = isPlaced || listings.contains { !$0.isDeleted && $0.version.commit == commit }
        let onMain = listings.filter {
            $0.version.revision == Resolver.main && !(isListed && $0.isDeleted && $0.version.commit == commit)
        }
        var labels: [String: String] = [:]
        labels[Self.upstreamNameLabel] = listings.compactMap(\.version.upstreamName).last
        if let last = onMain.lastIndex(where: { $0.version.commit == commit }) {
            // A listing outranks the commits that an earlier recovery has ranked, so the new rank must do so too.
            let earlier: [[Substring]] = left.compactMap { $0.version.rankOnMain?.split(separator: " ") }
            let dates: [String] = onMain[...last].map(\.version.date) + earlier.map { $0.dropLast().joined() }
            let base: UInt64 = earlier.compactMap { UInt64($0.last ?? "") }.max() ?? 0
            let (reached, number) = (dates.max() ?? date, String(base + min(onMain[last].order, .max - base)))
            labels[Self.rankOnMainLabel] = "\(reached) \(String(repeating: "0", count: 20 - number.count))\(number)"
        } else {
            labels[Resolver.refLabel] =
                listings.last { $0.version.commit == commit && !(isListed && $0.isDeleted) }?.version.revision
        }
        return labels
    }
}
