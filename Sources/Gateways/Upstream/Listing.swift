internal import Primitives
internal import Holdfast
internal import NIOCore

/// The files of one commit of the upstream.
///
/// Invariants: (1) the files are sorted by the bytes of their paths, and differ in them; (2) no path leaves its folder,
/// or is the folder of another; (3) each file has a hash, and at most `Limits.listedFileBytesMax`.
struct Listing: Sendable {
    /// An entry of the Hub's tree.
    struct Entry: Codable, Sendable {
        struct Large: Codable, Sendable {
            var oid: String
            var size: UInt64?
        }

        var type: String
        var path: String
        var size: UInt64?
        var oid: String?
        var lfs: Large?
    }

    /// What is wrong with a listing, as words that can follow "it".
    struct Fault: Error {
        var what: String
    }

    private struct Stored: Codable {
        var format = 1
        var commit: String
        var milliseconds: UInt64
        var files: [Entry]
    }

    /// The end of the year 9999.
    static let millisecondsMax: UInt64 = 253_402_300_799_999

    let commit: String
    /// When the commit was made, since 1970.
    let milliseconds: UInt64
    let files: [HubSnapshot.File]

    /// Checks the entries, and leaves out those that are no files.
    init(commit: String, milliseconds: UInt64, entries: [Entry]) throws(Fault) {
        guard Catalog.isCommit(commit), milliseconds <= Self.millisecondsMax else {
            throw Fault(what: "names no commit")
        }
        var files: [HubSnapshot.File] = []
        for entry in entries where entry.type == "file" { files.append(try Self.file(entry)) }
        guard files.count <= Limits.listedFilesMax else {
            throw Fault(what: "lists more than \(Limits.listedFilesMax) files")
        }
        files.sort { $0.path.utf8.lexicographicallyPrecedes($1.path.utf8) }
        for (index, file) in files.enumerated()
        where !files.below(file.path + "/").isEmpty
            || index > 0 && files[index - 1].path.utf8.elementsEqual(file.path.utf8)
        {
            throw Fault(what: "lists \(Self.shown(file.path)) twice")
        }
        (self.commit, self.milliseconds, self.files) = (commit, milliseconds, files)
    }

    /// Reads what `encoded` wrote.
    init(decoding json: ByteBuffer) throws(Fault) {
        guard let stored = try? Visit.decode(Stored.self, from: json, valuesMax: Limits.listingValuesMax),
            stored.format == 1
        else {
            throw Fault(what: "is in a form that this release does not know")
        }
        try self.init(commit: stored.commit, milliseconds: stored.milliseconds, entries: stored.files)
    }

    /// JSON, with the files as in the Hub's tree. Equal listings give equal bytes.
    func encoded() throws -> ByteBuffer {
        let entries = files.map { file in
            Entry(
                type: "file", path: file.path, size: file.bytes, oid: file.gitID,
                lfs: file.sha256.map { Entry.Large(oid: $0) })
        }
        return try ByteBuffer(json: Stored(commit: commit, milliseconds: milliseconds, files: entries))
    }

    private static func file(_ entry: Entry) throws(Fault) -> HubSnapshot.File {
        guard isPath(entry.path) else { throw Fault(what: "lists the path \(shown(entry.path)), which is not allowed") }
        guard let bytes = entry.lfs?.size ?? entry.size, bytes <= Limits.listedFileBytesMax else {
            throw Fault(what: "lists no possible size for \(shown(entry.path))")
        }
        let gitID = entry.oid.flatMap { Catalog.isCommit($0) ? $0 : nil }
        guard entry.lfs.map({ Hex.isDigits($0.oid, count: 64) }) ?? (gitID != nil) else {
            throw Fault(what: "lists no hash for \(shown(entry.path))")
        }
        return HubSnapshot.File(path: entry.path, bytes: bytes, sha256: entry.lfs?.oid, gitID: gitID)
    }

    /// Clients on Windows also split a path at backslashes. macOS leaves files whose names end in a carriage return.
    private static func isPath(_ path: String) -> Bool {
        let parts = path.utf8.split(omittingEmptySubsequences: false, whereSeparator: "/\\".utf8.contains)
        return path.utf8.count <= 4_096 && path.utf8.allSatisfy { $0 >= 0x20 || "\t\r".utf8.contains($0) }
            && parts.allSatisfy { $0.count <= 255 && !"..".utf8.starts(with: $0) }
    }

    private static func shown(_ path: String) -> String {
        String(decoding: path.utf8.prefix(200), as: UTF8.self).debugDescription
    }
}
