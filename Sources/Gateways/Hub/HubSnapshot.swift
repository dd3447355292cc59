internal import Holdfast
internal import NIOCore

/// The files of a model at one commit, whether the cluster has them or the upstream does. Every Hub read uses one.
struct HubSnapshot: Sendable {
    /// A file with at least one of its two hashes.
    struct File: Sendable, Pathed {
        var path: String
        var bytes: UInt64
        /// A file that has this is shown as one of Git LFS.
        var sha256: String?
        /// The SHA-1 by which git knows it.
        var gitID: String?

        /// Clients name the file by this in their caches.
        var etag: String { sha256 ?? gitID ?? "" }
    }

    var commit: String
    /// When it was made, since 1970.
    var milliseconds: UInt64
    /// Sorted by the bytes of their paths.
    var files: [File]
    /// Reads a range of a file, which is not empty. It gives out only bytes that it may vouch for.
    var open: @Sendable (File, Range<UInt64>) async throws -> ByteSource
    /// The first line is its title.
    var message = ""
    /// The version, if the cluster has it whole.
    var version: ModelVersion?
    /// The model that keeps the files, with the store that reads them.
    var holder: FetchedModel?
    /// False if the primary has said what the revision means.
    var mayBeFromStandby = false
    /// What the upstream has said about the model.
    var card = ModelCard()
    /// Reads as `open` does, but fetches nothing: it gives nil for a file that the cluster lacks. Nil if it has all.
    var openKept: (@Sendable (File, Range<UInt64>) async throws -> ByteSource?)?

    /// The branch `main` of a repository without a commit.
    static var empty: HubSnapshot {
        HubSnapshot(
            commit: HubUploads.emptyCommit, milliseconds: 0, files: [], open: { _, _ in ByteSource(next: { nil }) })
    }

    /// The first bytes of a file; nil if there is no such file, or if the cluster lacks it.
    func peek(at path: String) async throws -> ByteBuffer? {
        guard let file = files.file(at: path), file.bytes > 0 else { return nil }
        return try await (openKept ?? open)(file, 0..<min(file.bytes, Limits.cardBytesMax))?.collect()
    }
}

extension HubSnapshot {
    /// An opened version. `Catalog` keeps `files`, because making them takes time for each.
    init(_ model: Model, files: [File]) {
        self.init(
            commit: model.version.commit, milliseconds: model.version.publishedMilliseconds,
            files: files,
            open: { file, range in ByteSource(try model.bytes(of: file.path, in: range)) },
            message: model.version.message, version: model.version, card: ModelCard(labels: model.version.labels))
    }
}

extension HubSnapshot.File {
    init(_ file: ModelFile) { self.init(path: file.path, bytes: file.bytes, sha256: file.sha256, gitID: nil) }
}
