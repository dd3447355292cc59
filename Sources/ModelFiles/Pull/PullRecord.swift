internal import Glibc
internal import HoldfastBase
internal import ReplicaCore

/// The list of the files that pulls have put into a directory (Docs/Reference/DataFormat.md, "A pulled directory").
///
/// Anybody may have written it. So its paths must pass `ModelPath`, and an entry counts only for a file that has
/// exactly its content. While files are put in place, a path has two entries: the old content and the new one.
struct PullRecord: Sendable, Equatable {
    /// A file as a pull wrote it.
    struct Entry: Sendable, Hashable {
        /// The path as bytes, because two strings can be equal and name different files.
        var key: [UInt8]
        var bytes: UInt64
        var sha256: Digest

        var path: String { String(decoding: key, as: UTF8.self) }
    }

    private static let magic = Array("HFPL".utf8)
    private static let version: UInt8 = 1

    var entries: Set<Entry> = []

    /// Reads the record of a directory; it is empty if there is none, and nil if it is damaged. Blocks on the disk.
    static func read(in root: DirectoryHandle) throws(HoldfastError) -> PullRecord? {
        guard let status = try root.status(ModelPath.recordName) else { return PullRecord() }
        guard DirectoryHandle.isFile(status) else {
            throw StandingFile.inTheWay("\(root.path)/\(ModelPath.recordName)")
        }
        guard status.st_size <= ModelLimits.recordBytesMax else { return nil }
        let bytes = try root.file(ModelPath.recordName, flags: O_RDONLY).read(count: status.st_size, at: 0)
        return try? decode(bytes)
    }

    /// Replaces the record of a directory in one step, durably. Blocks on the disk.
    func write(in root: DirectoryHandle, through staging: Staging) throws(HoldfastError) {
        let file = try staging.open(staging.recordName, flags: O_WRONLY | O_CREAT | O_EXCL)
        try encoded().withUnsafeBufferPointer { (bytes) throws(HoldfastError) in
            try file.write(UnsafeRawBufferPointer(bytes), at: 0)
        }
        try file.sync()
        try staging.move(staging.recordName, to: ModelPath.recordName, in: root, replacing: true)
        try root.sync()
    }

    /// The bytes; equal records have equal bytes.
    func encoded() -> [UInt8] {
        var writer = ByteWriter(Self.magic)
        writer.byte(Self.version)
        writer.varint(entries.count)
        let ordered = entries.sorted {
            $0.key == $1.key ? $0.sha256 < $1.sha256 : $0.key.lexicographicallyPrecedes($1.key)
        }
        for entry in ordered {
            writer.text(entry.path)
            writer.varint(entry.bytes)
            writer.digest(entry.sha256)
        }
        return writer.bytes
    }

    private static func decode(_ bytes: [UInt8]) throws(DecodeError) -> PullRecord {
        var reader = ByteReader(bytes)
        guard try reader.take(magic.count).elementsEqual(magic) else { throw .invalid(what: "magic") }
        try reader.version(version, of: "record")
        var record = PullRecord()
        for _ in 0..<(try reader.count(itemBytes: Digest.byteCount + 3)) {
            let path = try reader.text()
            guard ModelPath.fault(in: path) == nil else { throw .invalid(what: "path") }
            record.entries.insert(Entry(key: Array(path.utf8), bytes: try reader.varint(), sha256: try reader.digest()))
        }
        try reader.finish()
        return record
    }
}

extension PullRecord.Entry {
    init(_ file: Manifest.File) { self.init(key: Array(file.path.utf8), bytes: file.bytes, sha256: file.sha256) }
}
