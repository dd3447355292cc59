internal import Primitives

/// One thing that happened to a model.
package struct ModelLogEntry: Sendable, Hashable {
    package enum Kind: UInt8, Sendable, Hashable {
        case published = 1
        case deleted = 2
        case undeleted = 3
        case aliasSet = 4
        case aliasRolledBack = 5
        case aliasDeleted = 6
    }

    package var kind: Kind
    package var revision: UInt64
    /// The time of the command, in milliseconds since 1970.
    package var time: UInt64
    /// The version, or what the alias names afterwards; nil if the alias was deleted.
    package var version: String?
    package var alias: String?
    /// What the alias named before; nil if it is new.
    package var previous: String?

    package var place: ModelLog.Place { ModelLog.Place(revision: revision, subject: alias ?? version ?? "") }
}

/// The history of each model. Every entry is a system key of its own that is written once, in the revision that it
/// describes. So compaction leaves the history alone, and it reaches the second site in the same way as every key.
package enum ModelLog {
    /// Where an entry stands in the history. One revision may change several versions and aliases.
    package struct Place: Sendable, Hashable, Codable {
        package var revision: UInt64
        /// The name of the version or alias. The empty name stands before all entries of the revision.
        package var subject: String

        package init(revision: UInt64, subject: String = "") {
            self.revision = revision
            self.subject = subject
        }
    }

    static let allKeys: Bytes = Array("log/".utf8)[...]

    /// What the keys of a model's entries begin with.
    package static func keys(of name: String) -> Bytes { allKeys + "\(name)@".utf8 }

    static func key(_ name: String, _ place: Place) -> Bytes {
        var key = Array(keys(of: name))
        key.appendBigEndian(place.revision)
        return key[...] + place.subject.utf8
    }

    /// Up to `limit` entries that follow a place in this order, and whether there are more.
    package static func entries<Rows: RowReader & ~Copyable>(
        of name: String, after place: Place, _ order: RangeQuery.Order, limit: UInt64, at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> (entries: [ModelLogEntry], more: Bool) {
        let range: KeySelector =
            order == .ascending
            ? .range(from: key(name, place) + [0], below: keys(of: name) + Bytes(repeating: 0xFF, count: 9))
            : .range(from: keys(of: name), below: key(name, place))
        let query = RangeQuery(range, space: .system, limit: max(limit, 1), order: order)
        let page = try ErasedRows.with(rows) { rows throws(RowError) in
            try History.read(query, at: point, bytesMax: .max, rows: rows)
        }
        var entries: [ModelLogEntry] = []
        do throws(DecodeError) {
            for kv in page.kvs { entries.append(try ModelLogEntry(decoding: kv.value)) }
        } catch {
            throw .corrupted("the history of a model", error)
        }
        return (entries, page.more)
    }

    /// The entry in a system key, and its model; nil for other system keys.
    package static func entry(key: Bytes, value: Bytes) throws(DecodeError) -> (name: String, entry: ModelLogEntry)? {
        guard key.starts(with: allKeys) else { return nil }
        let name = String(decoding: key.dropFirst(allKeys.count).prefix { $0 != UInt8(ascii: "@") }, as: UTF8.self)
        let entry = try ModelLogEntry(decoding: value)
        guard Names.isModel(name), key == Self.key(name, entry.place) else {
            throw .invalid(what: ModelLogEntry.codedName)
        }
        return (name, entry)
    }

    /// Throws if a system key from the other site holds something that nobody could read later.
    static func check(key: Bytes, value: Bytes) throws(DecodeError) {
        if key.starts(with: RefTable.allKeys) { _ = try RefTable(decoding: value) }
        if key.starts(with: ModelChange.allKeys) { _ = try ModelChange(decoding: value) }
        if key.starts(with: Endorsement.allKeys) { _ = try Endorsement(decoding: value) }
        if key.starts(with: Rollout.allKeys) { _ = try Rollout(decoding: value) }
        _ = try entry(key: key, value: value)
        _ = try MirrorRecord.read(key: key, value: value)
        _ = try AccessTable.Change(key: key, value: value)
    }
}

extension ModelLogEntry: Coded {
    package static var codedName: String { "entry of a model's history" }

    package func encode(into writer: inout ByteWriter) {
        writer.byte(kind.rawValue)
        writer.varint(revision)
        writer.varint(time)
        for name in [version, alias, previous] { writer.optionalText(name) }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> ModelLogEntry {
        func name() throws(DecodeError) -> String? { try reader.bool() ? try reader.versionName() : nil }
        let tag = try reader.byte()
        guard let kind = Kind(rawValue: tag) else { throw .unknownTag(what: codedName, tag) }
        return ModelLogEntry(
            kind: kind, revision: try reader.varint(), time: try reader.varint(), version: try name(),
            alias: try name(), previous: try name())
    }
}
