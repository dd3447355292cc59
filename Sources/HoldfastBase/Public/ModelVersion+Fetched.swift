internal import Primitives
internal import ReplicaCore

extension ModelVersion {
    /// How the name of a partial version begins.
    public static let partialPrefix = MirrorRecord.entryPrefix

    /// Whether it is a whole commit of an upstream hub, which a gateway or an import has fetched.
    public var isFetched: Bool { origin.kind == .upstream }

    /// Whether it holds only one file from an upstream hub, the list of a commit's files, or another name of a model.
    /// It is never `latest`, and `Store.models` leaves it out.
    public var isPartial: Bool { origin.kind == .cache }

    /// The upstream's commit for which it was fetched; nil if it was pushed.
    public var fetchedCommit: String? { origin.commit }

    /// The labels that mark a version as fetched. Its name must begin with the commit, or with `partialPrefix`.
    ///
    /// - Parameter date: the time of the commit as in RFC 3339, in UTC.
    public static func labels(fetching name: String, commit: String, date: String) -> [String: String] {
        [FetchedVersion.nameLabel: name, FetchedVersion.commitLabel: commit, FetchedVersion.dateLabel: date]
    }
}
