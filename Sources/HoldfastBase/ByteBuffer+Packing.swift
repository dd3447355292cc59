package import NIOCore
internal import Storage

/// `ChunkCodec` for the readable bytes of buffers. These functions compute: they are not for an event loop.
extension ByteBuffer {
    /// The packed form, which may be the difference to `base`. Nil if packing does not pay.
    package func packed(against base: ByteBuffer? = nil) -> ByteBuffer? {
        let packed = converted(against: base, room: readableBytes) { ChunkCodec.pack($0, base: $1, into: $2) }
        // A small difference that is kept must not hold the memory of a whole chunk.
        return packed.map { $0.readableBytes > readableBytes / 2 ? $0 : ByteBuffer(bytes: $0.readableBytesView) }
    }

    /// The chunk of this packed form. Nil if it is malformed, or lacks its base. The caller checks the chunk's name.
    package func unpacked(against base: ByteBuffer? = nil) -> ByteBuffer? {
        guard let head = withUnsafeReadableBytes({ ChunkCodec.Head($0) }) else { return nil }
        return converted(against: base, room: head.rawBytes) {
            ChunkCodec.unpack($0, base: $1, into: $2) ? head.rawBytes : nil
        }
    }

    /// The packed form, after it was unpacked and compared. Nil if packing does not pay.
    ///
    /// - Throws: `corrupted` if the comparison fails.
    package func packedForStorage() throws(HoldfastError) -> ByteBuffer? {
        guard let packed = packed() else { return nil }
        guard packed.unpacked() == self else {
            throw HoldfastError(
                .corrupted, "A chunk changed when it was packed, so it was not stored. Check this machine's memory.")
        }
        return packed
    }

    private func converted(
        against base: ByteBuffer?, room: Int,
        by convert: (UnsafeRawBufferPointer, UnsafeRawBufferPointer, UnsafeMutableRawBufferPointer) -> Int?
    ) -> ByteBuffer? {
        var result = ByteBufferAllocator().buffer(capacity: room)
        let count = result.writeWithUnsafeMutableBytes(minimumWritableBytes: room) { space in
            withUnsafeReadableBytes { bytes in
                (base ?? ByteBuffer()).withUnsafeReadableBytes {
                    convert(bytes, $0, .init(rebasing: space[..<room])) ?? 0
                }
            }
        }
        return count > 0 ? result : nil
    }
}
