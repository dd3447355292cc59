internal import ReplicaCore

extension ModelVersion {
    /// Whether it is retired: `latest` passes over it. It stays listed and readable until somebody deletes it.
    public var retired: Bool {
        get { fileMarks.isRetired }
        set {
            guard newValue != retired else { return }
            var changed = fileMarks
            changed.isRetired = newValue
            marks = Base64(changed.encoded())
        }
    }

    /// A version that may be retired, as a test or a gateway builds it.
    public init(
        name: String, version: String, root: String, revision: Revision, bytes: UInt64, files: Int, chunks: Int,
        publishedMilliseconds: UInt64, retired: Bool
    ) {
        self.init(
            name: name, version: version, root: root, revision: revision, bytes: bytes, files: files, chunks: chunks,
            publishedMilliseconds: publishedMilliseconds)
        self.retired = retired
    }

    /// Marks that cannot be read say nothing, like those of a version that nobody has looked at.
    private var fileMarks: FileMarks { marks.flatMap { try? FileMarks(decoding: $0.bytes) } ?? FileMarks() }
}

extension [ModelVersion] {
    /// What `latest` names among the versions of one model: the highest that is neither deleted nor retired.
    package var latest: ModelVersion? {
        let visible = filter { !$0.isDeleted && !$0.retired }
        return visible.filter { $0.fetched == nil }.max { ModelName.precedes($0.version, $1.version) }
            ?? FetchedVersion.newest(of: visible) { ($0.fetched, $0.revision) }
    }
}
