package import NIOCore
package import ReplicaCore
package import Storage

extension ByteBuffer {
    /// Lends these bytes, and their packed form if that is to be stored, to a function of `ChunkStore`.
    package func asChunk<Value>(
        _ id: ChunkID, packed: ByteBuffer?, isVerified: Bool, _ body: (ChunkBytes) throws(ChunkError) -> Value
    ) throws(ChunkError) -> Value {
        let result: Result<Value, ChunkError> = withUnsafeReadableBytes { raw in
            (packed ?? self).withUnsafeReadableBytes { stored in
                var chunk = ChunkBytes(id: id, buffers: [raw], isVerified: isVerified)
                if packed != nil { chunk.packed = stored }
                return Result { () throws(ChunkError) in try body(chunk) }
            }
        }
        return try result.get()
    }
}
