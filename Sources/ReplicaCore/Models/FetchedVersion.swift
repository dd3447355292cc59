/// What the labels say of a version that was fetched from an upstream hub. They mean this from feature version 4 on.
///
/// Such a version is either a whole commit of the upstream, or it is *partial*: one file, or the list of a commit's files.
package struct FetchedVersion: Sendable {
    /// Holds the model's own name, so that a copy under another name counts as pushed.
    package static let nameLabel = "holdfast.fetched"
    package static let commitLabel = "hf-commit"
    /// The time of the commit as in RFC 3339, in UTC.
    package static let dateLabel = "hf-date"
    package static let partialPrefix = "partial-"

    package let commit: String
    package let date: String
    package let isPartial: Bool

    /// Nil for a version that was pushed.
    package init?(name: String, version: String, labels: [String: String]) {
        guard labels[Self.nameLabel] == name, let commit = labels[Self.commitLabel] else { return nil }
        isPartial = version.hasPrefix(Self.partialPrefix)
        guard isPartial || version.hasPrefix(commit) else { return nil }
        self.commit = commit
        date = labels[Self.dateLabel] ?? ""
    }

    /// The fetched version that `latest` names if no version was pushed: the whole one with the newest commit. The names
    /// of commits have no order.
    package static func newest<Version>(
        of versions: [Version], _ describe: (Version) -> (fetched: FetchedVersion?, revision: UInt64)
    ) -> Version? {
        versions.compactMap { version -> (version: Version, rank: (String, UInt64))? in
            let (fetched, revision) = describe(version)
            guard let fetched, !fetched.isPartial else { return nil }
            return (version, (fetched.date, revision))
        }.max { $0.rank < $1.rank }?.version
    }
}

extension StoredVersion {
    /// Nil for a version that was pushed.
    package var fetched: FetchedVersion? { FetchedVersion(name: name, version: version, labels: record.notes.labels) }
}
