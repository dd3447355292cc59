internal import CGateways
internal import NIOCore

/// A spooled xorb: Xet's block of compressed chunks. A table of the chunks' offsets follows it in the file.
struct Xorb: Sendable {
    let file: SpoolFile
    let start: UInt64
    /// Where the table begins. It has one more entry than there are chunks.
    let table: UInt64
    let chunks: Int

    /// The plain bytes of some chunks. It blocks.
    func read(_ range: Range<Int>) throws -> ByteBuffer {
        let offsets = try file.read(4 * (range.count + 1), at: table + UInt64(4 * range.lowerBound))
        let first: UInt32 = offsets.getInteger(at: 0) ?? 0
        let end: UInt32 = offsets.getInteger(at: 4 * range.count) ?? 0
        var stored = try file.read(Int(end - first), at: start + UInt64(first))
        var plain = ByteBuffer()
        while let chunk = try XorbReader.takeChunk(from: &stored) { plain.writeImmutableBuffer(chunk) }
        return plain
    }
}

/// Checks a xorb as it arrives, and notes where its chunks begin.
///
/// A chunk has a version byte, 3 bytes of stored length, a scheme byte, 3 bytes of plain length, and its data. The xorb's
/// own hash is only a name within one session. The commit checks the SHA-256 of each file.
struct XorbReader: Intake {
    /// Where each chunk begins, and where the last one ends.
    private(set) var offsets: [UInt32] = [0]
    private var rest = ByteBuffer()
    private var hasFooter = false

    mutating func add(_ bytes: ByteBuffer) throws {
        guard !hasFooter else { return }
        rest.discardReadBytes()
        rest.writeImmutableBuffer(bytes)
        while true {
            hasFooter = rest.readableBytesView.starts(with: "XETBLOB".utf8)
            let before = rest.readableBytes
            guard !hasFooter, try Self.takeChunk(from: &rest) != nil else { return }
            guard offsets.count <= Limits.xorbChunksMax else {
                throw Self.malformed("it has more than \(Limits.xorbChunksMax) chunks")
            }
            offsets.append(offsets[offsets.count - 1] + UInt32(before - rest.readableBytes))
        }
    }

    /// Returns the table of offsets.
    func finish() throws -> ByteBuffer {
        guard offsets.count > 1, hasFooter || rest.readableBytes == 0 else { throw Self.malformed("it ends too early") }
        var table = ByteBuffer()
        for offset in offsets { table.writeInteger(offset) }
        return table
    }

    /// Removes the first chunk, and returns its plain bytes. Nil if not all of it is there.
    static func takeChunk(from bytes: inout ByteBuffer) throws -> ByteBuffer? {
        guard let head = bytes.getInteger(at: bytes.readerIndex, endianness: .little, as: UInt64.self) else {
            return nil
        }
        let (version, scheme) = (head & 0xff, head >> 32 & 0xff)
        let (storedCount, count) = (Int(head >> 8 & 0xff_ffff), Int(head >> 40))
        guard version == 0, scheme <= 2 else { throw malformed("a chunk has an unknown version or compression") }
        guard (1...Limits.xorbChunkBytesMax).contains(count), storedCount <= 2 * Limits.xorbChunkBytesMax,
            scheme != 0 || storedCount == count
        else { throw malformed("a chunk has a wrong length") }
        guard let stored = bytes.getSlice(at: bytes.readerIndex + 8, length: storedCount) else { return nil }
        bytes.moveReaderIndex(forwardBy: 8 + storedCount)
        guard scheme != 0 else { return stored }
        var plain = ByteBuffer()
        try plain.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { room in
            let unpacked = stored.withUnsafeReadableBytes {
                cgw_lz4_unpack($0.baseAddress, $0.count, room.baseAddress, count)
            }
            guard unpacked == 1 else { throw malformed("a chunk is no LZ4 frame of the stated length") }
            return count
        }
        return scheme == 1 ? plain : interleaved(plain)
    }

    /// Undoes scheme 2, which puts the first of every four bytes first, then all second ones, and so on.
    private static func interleaved(_ planes: ByteBuffer) -> ByteBuffer {
        var plain = ByteBuffer()
        planes.withUnsafeReadableBytes { source in
            let count = source.count
            _ = plain.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { target in
                var from = 0
                for plane in 0..<4 {
                    var to = plane
                    while to < count {
                        target[to] = source[from]
                        to += 4
                        from += 1
                    }
                }
                return count
            }
        }
        return plain
    }

    private static func malformed(_ reason: String) -> Refusal { Refusal(.badRequest, "This is no xorb: \(reason).") }
}
