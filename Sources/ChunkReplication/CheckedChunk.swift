internal import CHoldfast
package import HoldfastBase
package import NIOCore

/// The answer to `siteChunk`, with which a site asks again for a chunk that has arrived damaged.
///
/// ```
/// checked chunk = u8 0, bytes | u8 1, zstd frame (RFC 8878) that states its content's length
/// ```
/// Only a site of release 0.3.0 sends the second form.
package enum CheckedChunk {
    private static let raw: UInt8 = 0
    private static let zstd: UInt8 = 1

    /// The chunk for the wire.
    package static func encode(_ chunk: ByteBuffer) -> ByteBuffer {
        var buffer = ByteBuffer(integer: raw)
        buffer.writeImmutableBuffer(chunk)
        return buffer
    }

    /// The chunk again. Nothing about it is checked but its length: the name covers the rest.
    ///
    /// - Throws: `corrupted` for bytes that are in neither form, or that would grow longer than any chunk.
    package static func decode(_ buffer: ByteBuffer) throws(HoldfastError) -> ByteBuffer {
        var rest = buffer
        switch rest.readInteger(as: UInt8.self) {
        case raw: return rest
        case zstd:
            let expanded = rest.withUnsafeReadableBytes { frame -> ByteBuffer? in
                let count = chf_zstd_size(frame.baseAddress, frame.count)
                guard count > 0, count <= ChunkLimits.chunkBytesMax else { return nil }
                var chunk = ByteBufferAllocator().buffer(capacity: count)
                var isWhole = false
                chunk.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { space in
                    isWhole = chf_zstd_expand(space.baseAddress, count, frame.baseAddress, frame.count) != 0
                    return isWhole ? count : 0
                }
                return isWhole ? chunk : nil
            }
            if let expanded { return expanded }
        default: break
        }
        throw HoldfastError(.corrupted, "Data from the other site arrived damaged. Check its network and memory.")
    }
}
