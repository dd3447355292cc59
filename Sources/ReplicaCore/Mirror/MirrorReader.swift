package import Primitives

/// When a gateway has last read an entry, in milliseconds since 1970. The row is in no revision, so each site has its own.
struct LastUse {
    var time: UInt64
}

/// Reads of the mirror's records and entries.
package enum MirrorReader {
    /// The record that is stored, or else what the entries of an earlier release say.
    package static func record<Rows: RowReader & ~Copyable>(of name: String, at point: ReadPoint, rows: borrowing Rows)
        throws(RowError) -> MirrorRecord
    {
        if let stored = try stored(name, at: point, rows: rows) { return stored }
        return try oldRecord(of: name, at: point, rows: rows)
    }

    static func stored<Rows: RowReader & ~Copyable>(_ name: String, at point: ReadPoint, rows: borrowing Rows)
        throws(RowError) -> MirrorRecord?
    {
        try records(.key(MirrorRecord.key(name)), at: point, rows: rows).first?.record
    }

    /// The stored records of a name in all letter cases.
    static func spellings<Rows: RowReader & ~Copyable>(of name: String, at point: ReadPoint, rows: borrowing Rows)
        throws(RowError) -> [(name: String, record: MirrorRecord)]
    {
        try records(.prefix(MirrorRecord.keys(ofSpellings: name)), at: point, rows: rows)
    }

    /// The blocks that hold for a model. The Hub ignores letter case, and it redirects a model's old names.
    package static func blocks<Rows: RowReader & ~Copyable>(of name: String, at point: ReadPoint, rows: borrowing Rows)
        throws(RowError) -> [String]
    {
        var found = try spellings(of: name, at: point, rows: rows)
        if let other = found.first(where: { $0.name == name })?.record.upstreamName {
            found += try spellings(of: other, at: point, rows: rows)
        }
        return Set(found.flatMap(\.record.blocks)).sorted()
    }

    /// The entry of this name, unless it is deleted. Release 0.3.0 went on with `NAME.2` after a deletion.
    package static func entry<Rows: RowReader & ~Copyable>(
        _ entry: String, of name: String, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        try entries(of: name, beginning: entry, at: point, rows: rows).first { $0.entryName == entry }
    }

    /// The entries of a model that are not deleted.
    package static func entries<Rows: RowReader & ~Copyable>(
        of name: String, beginning start: String = MirrorRecord.entryPrefix, at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> [StoredVersion] {
        try ModelReader.models(.prefix(ModelName.key(name, start)), at: point, rows: rows).filter {
            $0.name == name && !$0.record.isDeleted && $0.origin.kind == .cache
        }
    }

    /// When an entry was written or last read.
    package static func lastUse<Rows: RowReader & ~Copyable>(of entry: StoredVersion, rows: borrowing Rows)
        throws(RowError) -> UInt64
    {
        max(entry.record.time, try rows.value(LastUse.self, at: RowKey.lastUse(entry.name, entry.version))?.time ?? 0)
    }

    /// The commits of all imports that a model ever had; nil if it was ever pushed.
    package static func importedCommits<Rows: RowReader & ~Copyable>(
        of name: String, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [String]? {
        guard try !ModelReader.spelling(name, at: point, rows: rows).wasPushed else { return nil }
        let imports = try withoutFiles(name, at: point, rows: rows).map(\.origin).filter { $0.kind == .upstream }
        return Set(imports.map { $0.commit ?? "" }).sorted()
    }

    /// The names of all models, and those that only have a record.
    package static func names<Rows: RowReader & ~Copyable>(at point: ReadPoint, rows: borrowing Rows) throws(RowError)
        -> [String]
    {
        var (names, from) = (Set(try records(.prefix(MirrorRecord.allKeys), at: point, rows: rows).map(\.name)), "")
        while let next = try ModelReader.firstName(from: Array(from.utf8), at: point, rows: rows) {
            names.insert(next)
            from = next + "A"
        }
        return names.sorted()
    }

    /// All versions and entries of a model, but the entries of files. Those may be very many.
    static func withoutFiles<Rows: RowReader & ~Copyable>(_ name: String, at point: ReadPoint, rows: borrowing Rows)
        throws(RowError) -> [StoredVersion]
    {
        let (all, files) = (ModelName.keys(of: name), ModelName.key(name, MirrorRecord.filePrefix))
        let before = try ModelReader.models(.range(from: all, below: files), at: point, rows: rows)
        let behind = try ModelReader.models(.range(from: files + [0xFF], below: all + [0xFF]), at: point, rows: rows)
        return (before + behind).filter { $0.name == name }
    }

    private static func records<Rows: RowReader & ~Copyable>(
        _ keys: KeySelector, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [(name: String, record: MirrorRecord)] {
        let page = try ErasedRows.with(rows) { rows throws(RowError) in
            try History.read(RangeQuery(keys, space: .system), at: point, bytesMax: .max, rows: rows)
        }
        var found: [(name: String, record: MirrorRecord)] = []
        do throws(DecodeError) {
            for kv in page.kvs {
                if let one = try MirrorRecord.read(key: kv.key, value: kv.value) { found.append(one) }
            }
        } catch {
            throw .corrupted("the record of a mirrored model", error)
        }
        return found
    }
}

extension MirrorRecord {
    static let allKeys: Bytes = Array("mirror/".utf8)[...]

    static func keys(ofSpellings name: String) -> Bytes { allKeys + "\(name.lowercased())@".utf8 }

    /// The system key `mirror/name@Name`. All spellings of a name stand together.
    static func key(_ name: String) -> Bytes { keys(ofSpellings: name) + name.utf8 }

    /// The record in a system key, and its model; nil for other system keys.
    static func read(key: Bytes, value: Bytes) throws(DecodeError) -> (name: String, record: MirrorRecord)? {
        guard key.starts(with: allKeys) else { return nil }
        let name = String(decoding: key.drop { $0 != UInt8(ascii: "@") }.dropFirst(), as: UTF8.self)
        guard Names.isModel(name), key == Self.key(name) else { throw .invalid(what: codedName) }
        return (name, try MirrorRecord(decoding: value))
    }

    /// Tells whether a pin keeps an entry.
    var keeps: (StoredVersion) -> Bool {
        guard pins[Self.whole] == nil else { return { _ in true } }
        let names = Set(pins.flatMap { [Self.listingEntry(of: $0.key)] + $0.value })
        return { names.contains($0.entryName) }
    }
}

extension StoredVersion {
    /// For an entry of the cache: its name without the number that release 0.3.0 may have added.
    var entryName: String { String(version.prefix { $0 != "." }) }

    /// For an entry of the cache: whether it keeps the listing of a commit.
    package var isListing: Bool { version.hasPrefix(MirrorRecord.listingPrefix) }
}
