internal import Primitives

/// What the labels say of a version that was fetched from an upstream hub, in feature versions 4 and 5.
///
/// The `Resolver` and the migration read them. New entries and imports still get them, for gateways of release 0.3.0.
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

    package static let pointerName = MirrorRecord.entryPrefix + "name"

    package let commit: String
    package let date: String
    package let isPartial: Bool
    /// For a listing: the branch, tag or commit that was asked for, as `HubRevision.spelling(of:)` spells it.
    package let revision: String?
    /// For a listing, and a commit that has left its listings behind: what the upstream calls the model.
    /// Release 0.2.0 does not record it.
    package let upstreamName: String?
    /// For a pointer: the model that keeps the files.
    package let sameAs: String?
    /// For a commit of `main` that has left its listings behind: higher if `main` has named it later. It begins with
    /// the newest date that `main` had reached, so it sorts among dates, and a rollback outranks what it took back.
    package var rankOnMain: String?

    /// Nil for a version that was pushed.
    package init?(name: String, version: String, labels: [String: String]) {
        guard labels[Self.nameLabel] == name, let commit = labels[Self.commitLabel] else { return nil }
        isPartial = version.hasPrefix(MirrorRecord.entryPrefix)
        guard isPartial || version.hasPrefix(commit) else { return nil }
        self.commit = commit
        date = labels[Self.dateLabel] ?? ""
        revision =
            version.hasPrefix(MirrorRecord.listingPrefix)
            ? HubRevision.spelling(of: labels[Self.revisionLabel] ?? "") : nil
        rankOnMain = labels[Self.rankOnMainLabel]
        upstreamName = labels[Self.upstreamNameLabel]
        sameAs = version.hasPrefix(Self.pointerName) ? labels[Self.sameAsLabel] : nil
    }
}
