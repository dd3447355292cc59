package import NIOCore
package import ReplicaCore
package import Storage

extension SHA256 {
    /// The digest of a buffer's readable bytes.
    package static func digest(of buffer: ByteBuffer) -> Digest {
        buffer.withUnsafeReadableBytes { digest(of: $0) }
    }

    /// This hash after it has also taken `bytes`. The work runs on `WorkThreads.models`.
    package func adding(_ bytes: ByteBuffer) async -> SHA256 {
        await WorkThreads.models.compute {
            var hash = self
            bytes.withUnsafeReadableBytes { hash.update($0) }
            return hash
        }
    }
}
