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
