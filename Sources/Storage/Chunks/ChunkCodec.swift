internal import CHoldfast

/// Packs a chunk without loss, alone or as the difference to a base. Docs/Reference/DataFormat.md has the format.
///
/// A packed form never begins with the byte 0 or 1. It has no checksum: the chunk's name covers the unpacked bytes.
/// Buffers must not overlap. With `usesVectors` false only the plain loops run, which give the same bytes.
package enum ChunkCodec {
    /// What the first bytes of a packed form say.
    package struct Head: Sendable, Equatable {
        package static let byteCount = Int(CHF_PACK_HEAD_BYTES)

        /// The length of the chunk: at most 4 MiB.
        package let rawBytes: Int
        /// The length of the whole packed form, with this head: less than `rawBytes`.
        package let packedBytes: Int
        /// Whether it can only be unpacked with its base.
        package let isDifference: Bool

        /// Reads the first `byteCount` bytes. Nil if they are no head.
        package init?(_ bytes: UnsafeRawBufferPointer) {
            var head = chf_pack_head()
            guard chf_pack_read_head(bytes.baseAddress, bytes.count, &head) != 0 else { return nil }
            (rawBytes, packedBytes, isDifference) = (head.raw, head.packed, head.is_difference != 0)
        }
    }

    /// Writes the packed form into `space`, which has at least `raw.count` bytes, and returns its length.
    ///
    /// Nil if that would save less than a 32nd, or `raw` is longer than a chunk. With a base of the same length it
    /// gives the smaller of the difference and the chunk alone. A base of another length is ignored.
    package static func pack(
        _ raw: UnsafeRawBufferPointer, base: UnsafeRawBufferPointer? = nil, into space: UnsafeMutableRawBufferPointer,
        usesVectors: Bool = true
    ) -> Int? {
        precondition(space.count >= raw.count, "\(space.count) bytes are no room to pack \(raw.count)")
        let base = base?.count == raw.count ? base?.baseAddress : nil
        let count = chf_pack(space.baseAddress, raw.baseAddress, raw.count, base, usesVectors ? 1 : 0)
        return count > 0 ? count : nil
    }

    /// Fills `raw`, which has exactly `Head.rawBytes` bytes. False for anything malformed, and for a difference without
    /// a base of that length. A wrong base of the right length gives wrong bytes.
    package static func unpack(
        _ packed: UnsafeRawBufferPointer, base: UnsafeRawBufferPointer? = nil, into raw: UnsafeMutableRawBufferPointer,
        usesVectors: Bool = true
    ) -> Bool {
        let base = base?.count == raw.count ? base?.baseAddress : nil
        return chf_unpack(raw.baseAddress, raw.count, packed.baseAddress, packed.count, base, usesVectors ? 1 : 0) != 0
    }
}
