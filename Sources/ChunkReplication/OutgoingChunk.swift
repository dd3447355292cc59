internal import Glibc
internal import Synchronization

/// The open file of a chunk that is about to be sent. It can be read even if the chunk is swept meanwhile.
package final class OutgoingChunk: Sendable {
    private let descriptor: Mutex<CInt?>
    /// The size in bytes.
    package let byteCount: Int

    /// Owns the descriptor from now on.
    init(descriptor: CInt, byteCount: Int) {
        self.descriptor = Mutex(descriptor)
        self.byteCount = byteCount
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
