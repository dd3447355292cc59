internal import Primitives

/// A snapshot file of the early release. Everything that it hands out is checked.
///
/// ```
///  "HOFLSNA1", u64 bytes of the manifest, the manifest, SHA-256 of all that
///  the files of the rows, in the order of the manifest
///  u64 chunks, u64 1 if their bytes follow, their names, SHA-256 of all that
///  with bytes, for each chunk: u32 size, its bytes
/// ```
package struct EarlySnapshot<Hash: HashFunction> {
    /// Gives fewer bytes than asked for only at the end of the file.
    package typealias Read = (_ offset: UInt64, _ count: Int) throws -> [UInt8]

    package let cluster: String
    /// With the chain hash of the early release.
    package let head: SnapshotHead
    /// The files of the database that holds the rows.
    package let files: [(name: String, bytes: UInt64, digest: Digest)]
    /// The chunks that the rows need.
    package let chunks: [ChunkID]
    /// Whether the bytes of the chunks are in the file.
    package let hasChunks: Bool
    private let read: Read
    private let filesStart: UInt64
    private let chunksStart: UInt64

    private static var pieceBytes: Int { 4 << 20 }
    private static var damaged: DecodeError { .invalid(what: "snapshot file") }

    /// Nil if the file has another form. This and the other functions throw `DecodeError` for damage.
    package init?(bytes: UInt64, read: @escaping Read) throws {
        guard try read(0, 8).elementsEqual("HOFLSNA1".utf8) else { return nil }
        /// Bytes that their SHA-256 follows.
        func sealed(at offset: UInt64, count: UInt64) throws -> ByteReader {
            guard offset + count + 32 <= bytes else { throw Self.damaged }
            let part = try read(offset, Int(count))
            guard try Self.digest(part).bytes == read(offset + count, 32) else { throw Self.damaged }
            return ByteReader(part)
        }
        func number(at offset: UInt64, atMost most: UInt64) throws -> UInt64 {
            var reader = ByteReader(try read(offset, 8))
            guard case let number = try reader.fixed64(), number <= most else { throw Self.damaged }
            return number
        }
        let headBytes = 16 + (try number(at: 8, atMost: 1 << 20))
        var reader = try sealed(at: 0, count: headBytes)
        _ = try reader.take(16)
        try reader.version(1, of: "snapshot file")
        cluster = try reader.text()
        head = SnapshotHead(
            state: try EarlyFormat.state(&reader), members: try Members.decode(from: &reader),
            lineage: try reader.bool() ? try reader.identifier() : nil, featureVersion: try reader.fixed32())
        let files = try (0..<reader.count(itemBytes: 34)).map { _ in
            (name: try reader.text(), bytes: try reader.varint(), digest: try reader.digest())
        }
        guard files.allSatisfy({ Names.isWord($0.name) && $0.bytes <= bytes }) else { throw Self.damaged }
        self.files = files
        filesStart = headBytes + 32
        let listStart = files.reduce(filesStart) { $0 + $1.bytes }
        let count = try number(at: listStart, atMost: bytes / 32)
        reader = try sealed(at: listStart, count: 16 + 32 * count)
        _ = try reader.fixed64()
        hasChunks = try reader.fixed64() == 1
        chunks = try (0..<count).map { _ in try reader.digest() }
        chunksStart = listStart + 16 + 32 * (count + 1)
        self.read = read
    }

    /// Gives the files piece by piece, an empty one too. A file is checked after its last piece.
    package func forEachPiece(_ body: (_ name: String, _ offset: UInt64, [UInt8]) throws -> Void) throws {
        var start = filesStart
        for file in files {
            var hash = Hash()
            for offset in stride(from: 0, to: max(file.bytes, 1), by: Self.pieceBytes) {
                let piece = try read(start + offset, min(Self.pieceBytes, Int(file.bytes - offset)))
                piece.withUnsafeBytes { hash.update($0) }
                try body(file.name, offset, piece)
            }
            guard hash.finish() == file.digest else { throw Self.damaged }
            start += file.bytes
        }
    }

    /// Gives the chunks whose bytes are in the file.
    package func forEachChunk(_ body: (ChunkID, [UInt8]) throws -> Void) throws {
        var offset = chunksStart
        for id in chunks where hasChunks {
            var reader = ByteReader(try read(offset, 4))
            let chunk = try read(offset + 4, min(Int(try reader.fixed32()), Self.pieceBytes + 1))
            guard Self.digest(chunk) == id else { throw Self.damaged }
            try body(id, chunk)
            offset += 4 + UInt64(chunk.count)
        }
        guard try read(offset, 1).isEmpty else { throw Self.damaged }
    }

    private static func digest(_ bytes: [UInt8]) -> Digest {
        var hash = Hash()
        bytes.withUnsafeBytes { hash.update($0) }
        return hash.finish()
    }
}
