internal import Glibc
internal import Synchronization

/// The open file of a chunk that is about to be sent. It can be read even if the chunk is swept meanwhile.
package final class OutgoingChunk: Sendable {
    private let descriptor: Mutex<CInt?>
    /// The length of the file.
    package let byteCount: Int
    /// Whether the file holds the packed form of `ChunkCodec`, and not the chunk's own bytes.
    package let isPacked: Bool
    /// The length of the chunk.
    package let rawBytes: Int

    /// Owns the descriptor from now on. `unpackedBytes` is nil for a raw file.
    init(descriptor: CInt, byteCount: Int, unpackedBytes: Int? = nil) {
        self.descriptor = Mutex(descriptor)
        self.byteCount = byteCount
        isPacked = unpackedBytes != nil
        rawBytes = unpackedBytes ?? byteCount
    }

    deinit {
        if let descriptor = descriptor.withLock({ $0 }) { close(descriptor) }
    }

    /// Gives the descriptor to the sender, which closes it. Call this only once.
    package func takeDescriptor() -> CInt {
        descriptor.withLock { descriptor in
            defer { descriptor = nil }
            guard let descriptor else { preconditionFailure("a chunk's file was already handed over") }
            return descriptor
        }
    }
}
