internal import HoldfastBase
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// What format 2 adds: every object is packed, or else has the byte 0 before it. Encryption comes after that.
extension Repository {
    /// Whether the repository has format 2. Reads the head if nobody has done so.
    package var isPacked: Bool {
        get async throws(HoldfastError) {
            if let known = memory.withLock({ $0.isPacked }) { return known }
            let opened: Repository?
            do throws(HoldfastError) {
                opened = try await Self.open(vault, at: "the place of the backups")
            } catch {
                // The caller would take this for damage of the object that it reads.
                throw error.isDamage ? HoldfastError(.unavailable, error.message) : error
            }
            guard let opened, opened.id == id else {
                throw HoldfastError(.unavailable, "The repository is no longer in its place. Mount it there.")
            }
            let found = try await opened.isPacked
            memory.withLock { $0.isPacked = found }
            return found
        }
    }

    /// An object as the repository keeps it, before encryption.
    func storedForm(of bytes: ByteBuffer) async throws(HoldfastError) -> ByteBuffer {
        try await isPacked ? vault.packed(bytes) : bytes
    }

    /// The bytes of an object again; nil if `stored` is malformed.
    func plainForm(of stored: ByteBuffer) async throws(HoldfastError) -> ByteBuffer? {
        try await isPacked ? vault.unpacked(stored) : stored
    }
}

extension Vault {
    func packed(_ bytes: ByteBuffer) async throws(HoldfastError) -> ByteBuffer {
        try await threads.run {
            let fits = (1...ModelLimits.chunkBytesMax).contains(bytes.readableBytes)
            if fits, let packed = try bytes.packedForStorage() { return packed }
            var stored = ByteBufferAllocator().buffer(capacity: 1 + bytes.readableBytes)
            stored.writeInteger(UInt8(0))
            stored.writeImmutableBuffer(bytes)
            return stored
        }
    }

    func unpacked(_ stored: ByteBuffer) async -> ByteBuffer? {
        var rest = stored
        if rest.readInteger(as: UInt8.self) == 0 { return rest.slice() }
        return await threads.compute { stored.unpacked() }
    }
}
