internal import HoldfastBase
public import NIOCore

/// One file of a version that is pushed from streams: its path, and where its bytes come from.
///
///     try await store.push(
///         [
///             FileSource(path: "model.safetensors", bytes: size) { try await download() },
///             FileSource(path: "config.json", content: Array(json.utf8)),
///             FileSource(path: "tokenizer.json", copying: "tokenizer.json", of: older),
///         ], as: "org/model")
///
/// The push checks the arguments.
public struct FileSource: Sendable {
    enum Content: Sendable {
        case stream(any ByteOrigin, bytes: UInt64?, sha256: String?)
        case copy(Model, path: String)
    }

    /// The path in the version, with `/` between its parts.
    public let path: String
    let content: Content

    /// A file whose bytes come from a sequence. The push takes them no faster than the cluster stores them.
    ///
    /// - Parameters:
    ///   - bytes: its length. If this is nil, the push first writes the file into `PushOptions.spoolDirectory`, because
    ///     the cuts and the quota depend on the length.
    ///   - sha256: 64 hex digits. With another hash, or another length, the push publishes nothing.
    ///   - open: gives the bytes from the start. Files are opened one after the other, in order of their paths. A file
    ///     is opened again only if a node was lost with some of its bytes. If `open` throws then, the push fails.
    public init<Bytes: AsyncSequence>(
        path: String, bytes: UInt64? = nil, sha256: String? = nil, open: @escaping @Sendable () async throws -> Bytes
    ) where Bytes.Element == ByteBuffer {
        self.path = path
        content = .stream(SequenceOrigin(sequence: open), bytes: bytes, sha256: sha256)
    }

    /// A file that is in memory.
    public init(path: String, content: [UInt8]) {
        self.path = path
        self.content = .stream(MemoryOrigin(bytes: content), bytes: UInt64(content.count), sha256: nil)
    }

    /// A file of another version. No bytes are moved, unless the cluster lacks them, or the ending of the new path names
    /// another format.
    public init(path: String, copying original: String, of model: Model) {
        self.path = path
        content = .copy(model, path: original)
    }
}
