internal import Glibc
internal import HoldfastBase
internal import Synchronization

/// The open file of a chunk that is about to be sent. It can be read even if the chunk is swept meanwhile.
package final class OutgoingChunk: Sendable {
    private static let nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC)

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

    /// Brings a large file into the page cache, so that no event loop waits for the disk. It copies nothing. After a
    /// failure, the sender's own read reports the cause.
    package func load() async {
        guard byteCount > ModelLimits.blockBytes else { return }
        await WorkThreads.models.compute { [self] in
            var offset: off_t = 0
            descriptor.withLock { if let file = $0 { _ = sendfile(Self.nowhere, file, &offset, byteCount) } }
        }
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
