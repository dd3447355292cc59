internal import Primitives

/// All refs of one model: its aliases, its tags and `latest`. It is the value of the system key `alias/NAME`.
///
/// Invariants:
/// 1. The refs are sorted by name. No command adds more than `Limits.aliasesMax` aliases or `Limits.tagsMax` tags.
/// 2. Every ref names a version that is not deleted.
/// 3. No ref has the name of another version that is not deleted.
/// 4. A ref moves only by a command that asks for it, or with the deletion or the undelete of its version.
/// 5. No follower gets a version to which a Hub commit has moved a ref. A Hub client splits a large upload into
///    commits, and does not mark the last one.
/// 6. A prepared move names a version that is not deleted, and ends with the next change of its alias.
package struct RefTable: Sendable, Hashable {
    /// An alias or a tag.
    package struct Ref: Sendable, Hashable {
        package var name: String
        package var version: String
        /// The versions that rollbacks return to. The next rollback takes the last one.
        package var earlier: [String] = []
        /// A tag never moves.
        package var isTag = false
        /// Whether a Hub commit has moved it last.
        package var isByHub = false

        /// What followers serve. Keeps (5).
        package var served: String? { isByHub ? earlier.last : version }

        /// Moves it. No rollback returns to what a Hub commit has left behind.
        mutating func move(to target: String, isByHub byHub: Bool = false) {
            if !isByHub { earlier = Array((earlier + [version]).suffix(Limits.rollbacksMax)) }
            if !byHub, earlier.last == target { earlier.removeLast() }
            (version, isByHub) = (target, byHub)
        }
    }

    /// The ref that a push moves. The model's log has its earlier moves.
    package struct Latest: Sendable, Hashable {
        package var version: String?
        /// What followers serve. Keeps (5).
        package var served: String?
        /// What it named at the migration.
        var inherited: String?
    }

    package static let latest = "latest"
    /// Another word for `latest`, unless a ref or a version has this name.
    package static let main = "main"
    static let allKeys: Bytes = Array("alias/".utf8)[...]

    package private(set) var refs: [Ref] = []
    /// The refs that were deleted with their versions, the oldest first. An undelete brings them back.
    var dropped: [Ref] = []
    package internal(set) var latest = Latest()
    /// By alias, the version that its followers fetch ahead of a move: for a rollout, or to move together. The alias
    /// need not exist yet.
    package internal(set) var prepared: [String: String] = [:]
    /// The revision since which the table has `latest` and the tags. Before it, they follow from the versions
    /// (`Applier+OldNames.swift`). Nil for a table of that time.
    package internal(set) var since: UInt64?

    package init() {}

    package subscript(name: String) -> Ref? {
        get { refs.first { $0.name == name } }
        set {
            refs.removeAll { $0.name == name }
            dropped.removeAll { $0.name == name }
            prepared[name] = nil  // Keeps (6).
            if let newValue { refs.insert(newValue, at: refs.firstIndex { $0.name > name } ?? refs.count) }
        }
    }

    /// The aliases and tags that name this version.
    package func naming(_ version: String) -> [Ref] { refs.filter { $0.version == version } }

    /// Whether followers of an alias serve or prepare this version, even if no alias names it.
    package func isFollowed(_ version: String) -> Bool {
        prepared.values.contains(version) || refs.contains { !$0.isTag && $0.served == version }
    }

    /// Adds refs whose names it lacks.
    mutating func add(_ new: [Ref]) {
        var names = Set(refs.map(\.name))
        refs = (refs + new.filter { names.insert($0.name).inserted }).sorted { $0.name < $1.name }
    }

    /// Whether it has room for one more ref of this kind.
    func hasRoom(forTag isTag: Bool) -> Bool {
        refs.count { $0.isTag == isTag } < (isTag ? Limits.tagsMax : Limits.aliasesMax)
    }

    static func key(of name: String) -> Bytes { allKeys + name.utf8 }
}

extension ModelReader {
    /// The stored refs of a model as of a revision that can be read.
    package static func refs<Rows: RowReader & ~Copyable>(
        of name: String, at revision: UInt64, rows: borrowing Rows
    ) throws(RowError) -> RefTable {
        guard let kv = try History.key(RefTable.key(of: name), in: .system, at: revision, rows: rows) else {
            return RefTable()
        }
        do throws(DecodeError) {
            return try RefTable(decoding: kv.value)
        } catch {
            throw .corrupted("the refs of a model", error)
        }
    }
}

extension RefTable: Coded {
    package static var codedName: String { "refs" }

    /// The first byte of format 2. Format 1 has only aliases, and begins with their number, which is lower.
    private static let secondFormat: UInt8 = 0x7F

    /// Whether a system key has a table of format 2, which needs `FeatureVersion.sixth`.
    static func isSecondFormat(key: Bytes, value: Bytes) -> Bool {
        key.starts(with: allKeys) && value.dropFirst().first == secondFormat
    }

    package func encode(into writer: inout ByteWriter) {
        if let since {
            writer.byte(Self.secondFormat)
            writer.varint(since)
            for version in [latest.version, latest.served, latest.inherited] { writer.optionalText(version) }
        }
        for list in since == nil ? [refs] : [refs, dropped] {
            writer.varint(list.count)
            for ref in list {
                writer.text(ref.name)
                writer.text(ref.version)
                writer.varint(ref.earlier.count)
                for version in ref.earlier { writer.text(version) }
                if since != nil { writer.byte((ref.isTag ? 1 : 0) | (ref.isByHub ? 2 : 0)) }
            }
        }
        guard since != nil else { return }
        writer.varint(prepared.count)
        for (alias, version) in prepared.sorted(by: { $0.key < $1.key }) {
            writer.text(alias)
            writer.text(version)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> RefTable {
        var (table, ahead) = (RefTable(), reader)
        if try ahead.byte() == secondFormat {
            reader = ahead
            table.since = try reader.varint()
            table.latest = Latest(
                version: try reader.optionalVersionName(), served: try reader.optionalVersionName(),
                inherited: try reader.optionalVersionName())
        }
        table.refs = try list(from: &reader, hasFlags: table.since != nil)
        if table.since != nil {
            table.dropped = try list(from: &reader, hasFlags: true)
            for _ in 0..<(try reader.count(itemBytes: 1)) {
                let alias = try reader.versionName()
                table.prepared[alias] = try reader.versionName()
            }
        }
        guard zip(table.refs, table.refs.dropFirst()).allSatisfy({ $0.name < $1.name }),
            table.refs.count(where: { !$0.isTag }) <= Limits.aliasesMax
        else { throw .invalid(what: codedName) }
        return table
    }

    private static func list(from reader: inout ByteReader, hasFlags: Bool) throws(DecodeError) -> [Ref] {
        var refs: [Ref] = []
        for _ in 0..<(try reader.count(itemBytes: 1)) {
            var ref = Ref(name: try reader.versionName(), version: try reader.versionName())
            let count = try reader.count(itemBytes: 1)
            guard count <= Limits.rollbacksMax else { throw .invalid(what: codedName) }
            for _ in 0..<count { ref.earlier.append(try reader.versionName()) }
            let flags = hasFlags ? try reader.byte() : 0
            guard flags < 3 else { throw .unknownTag(what: codedName, flags) }
            (ref.isTag, ref.isByHub) = (flags == 1, flags == 2)
            refs.append(ref)
        }
        return refs
    }
}

extension ByteReader {
    /// A text that a version or a ref can have as its name.
    mutating func versionName() throws(DecodeError) -> String {
        let name = try text()
        guard Names.isWord(name) else { throw .invalid(what: "name of a version") }
        return name
    }

    /// The same, as `ByteWriter.optionalText` wrote it.
    mutating func optionalVersionName() throws(DecodeError) -> String? { try bool() ? try versionName() : nil }
}
