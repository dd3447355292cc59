package import HoldfastBase
internal import NIOCore
package import ReplicaCore
internal import Storage

// Whether a chunk's file is raw or packed.
extension ChunkKeeper {
    /// What to store in place of these bytes; nil if they stay raw. Computes.
    func packedForm(of bytes: ByteBuffer) throws(HoldfastError) -> ByteBuffer? {
        guard bytes.readableBytes > ChunkStore.alwaysRawBytes, form() == .packed else { return nil }
        return try bytes.packedForStorage()
    }

    /// Gives a chunk the form that this node wants, if it has the other one.
    ///
    /// - Throws: `resourceExhausted` if there is no room to unpack it. It then stays as it is.
    package func convert(_ id: ChunkID) async throws(HoldfastError) {
        try await writers.run { () throws(HoldfastError) in
            guard let form = self.form() else { return }
            // Otherwise the new file could bring back a chunk that was swept.
            try self.writing(id) { () throws(HoldfastError) in try self.convert(id, packs: form == .packed) }
        }
    }

    private func convert(_ id: ChunkID, packs: Bool) throws(HoldfastError) {
        let old = try Self.asking { () throws(ChunkError) in try store.size(id, isPacked: !packs) }
        guard let old, let bytes = try readHere(id) else { return }
        let packed = packs ? try packedForm(of: bytes) : nil
        if packs, packed == nil { return }
        // Packing gives more room than it takes, so a disk that counts as full may do it.
        if !packs, let refusal = roomRefusal(bytes.readableBytes) { throw refusal }
        try Self.asking { () throws(ChunkError) in
            try bytes.asChunk(id, packed: packed, isVerified: false) { (chunk) throws(ChunkError) in
                try store.replaceOtherForm(with: chunk)
            }
        }
        counters.count { $0.savedBytes += Int64(old - (packed ?? bytes).readableBytes) }
    }

    /// Calls the store, and translates its error.
    static func asking<Value>(_ body: () throws(ChunkError) -> Value) throws(HoldfastError) -> Value {
        do {
            return try body()
        } catch {
            throw ChunkFault.store(error)
        }
    }
}
