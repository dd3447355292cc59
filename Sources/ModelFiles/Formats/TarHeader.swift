internal import Primitives
internal import NIOCore

/// The header of a file or a folder in a tar archive (POSIX.1-2001). It depends only on the path and the size.
///
/// What ustar cannot hold goes into an extended header before it: a long path, one that is not ASCII, or 8 GiB and more.
struct TarHeader {
    /// The path of a folder ends in a slash.
    let path: ArraySlice<UInt8>
    let contentBytes: UInt64

    private static let blockBytes = UInt64(TarBlock.bytes)

    /// A size with the zeros that fill its last block.
    static func padded(_ bytes: UInt64) -> UInt64 { (bytes + blockBytes - 1) / blockBytes * blockBytes }

    /// How much `write` writes.
    var bytes: UInt64 {
        let extra = records.reduce(0) { $0 + Self.length(of: $1) }
        return Self.blockBytes + (extra == 0 ? 0 : Self.blockBytes + Self.padded(UInt64(extra)))
    }

    func write(to buffer: inout ByteBuffer) {
        var extra = ByteBuffer()
        for record in records {
            extra.writeString("\(Self.length(of: record)) \(record.key)=")
            extra.writeBytes(record.value)
            extra.writeString("\n")
        }
        if extra.readableBytes > 0 {
            let count = UInt64(extra.readableBytes)
            buffer.writeBytes(Self.block(name: Array("PaxHeader".utf8), kind: "x", bytes: count))
            buffer.writeImmutableBuffer(extra)
            buffer.writeRepeatingByte(0, count: Int(Self.padded(count) - count))
        }
        let isFolder = path.last == UInt8(ascii: "/")
        let name = fitsName ? Array(path) : Array("LongName".utf8)
        buffer.writeBytes(
            Self.block(
                name: name, kind: isFolder ? "5" : "0", bytes: contentBytes > TarBlock.sizeMax ? 0 : contentBytes))
    }

    private typealias Record = (key: String, value: ArraySlice<UInt8>)

    private var fitsName: Bool { path.count <= TarBlock.nameBytesMax && path.allSatisfy { $0 < 0x80 } }

    private var records: [Record] {
        var records: [Record] = fitsName ? [] : [("path", path)]
        if contentBytes > TarBlock.sizeMax { records.append(("size", ArraySlice("\(contentBytes)".utf8))) }
        return records
    }

    /// The length of `LENGTH KEY=VALUE\n`, which counts its own digits.
    private static func length(of record: Record) -> Int {
        let rest = record.key.utf8.count + record.value.count + 3
        return rest + String(rest + String(rest).utf8.count).utf8.count
    }

    private static func block(name: [UInt8], kind: String, bytes: UInt64) -> [UInt8] {
        TarBlock.header(name: name, kind: kind, mode: kind == "5" ? 0o755 : 0o644, contentBytes: bytes)
    }
}
