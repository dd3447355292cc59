internal import Primitives

/// All aliases of one model: the value of the system key `alias/NAME`.
///
/// Invariants:
/// 1. The aliases are sorted by name, and there are at most `Limits.aliasesMax`.
/// 2. Every alias names a version that is not deleted.
/// 3. No alias has the name of a version of the same model.
package struct AliasTable: Sendable, Hashable {
    package struct Alias: Sendable, Hashable {
        package var name: String
        package var version: String
        /// The versions that rollbacks return to. The next rollback takes the last one.
        package var earlier: [String]
    }

    /// The alias that every model has. It names the highest version that is not deleted, and is in no table.
    package static let latest = "latest"
    static let allKeys: Bytes = Array("alias/".utf8)[...]

    package private(set) var aliases: [Alias] = []

    package subscript(name: String) -> Alias? {
        get { aliases.first { $0.name == name } }
        set {
            aliases.removeAll { $0.name == name }
            if let newValue { aliases.insert(newValue, at: aliases.firstIndex { $0.name > name } ?? aliases.count) }
        }
    }

    /// The aliases that name this version.
    package func naming(_ version: String) -> [String] { aliases.filter { $0.version == version }.map(\.name) }

    static func key(of name: String) -> Bytes { allKeys + name.utf8 }
}

/// A command that changes one alias.
package struct AliasChange: Sendable, Hashable {
    package enum Step: Sendable, Hashable {
        /// Moves the alias to this version, or to the version that this other alias names.
        case set(String)
        /// Undoes the last move that was not undone yet.
        case rollBack
        case delete
    }

    /// What must be true of the alias before the change.
    package enum Condition: Sendable, Hashable {
        case always
        case absent
        case names(String)
    }

    package var name: String
    package var alias: String
    package var step: Step
    package var condition: Condition
    /// Lets `set` and `rollBack` take an incomplete version. It needs `FeatureVersion.sixth`.
    package var allowsIncomplete = false

    package init(name: String, alias: String, _ step: Step, if condition: Condition = .always) {
        self.name = name
        self.alias = alias
        self.step = step
        self.condition = condition
    }

    /// The versions that the command names.
    var versions: [String] {
        var versions: [String] = []
        if case .set(let version) = step { versions.append(version) }
        if case .names(let version) = condition { versions.append(version) }
        return versions
    }

    /// Why no alias can have this name, if so. Numbers are kept free for future versions.
    var refusalOfAlias: Refusal? {
        if alias == AliasTable.latest {
            return Refusal(
                .invalidArgument, "'latest' always names the highest version. Use an alias of your own, such as prod.")
        }
        if Names.isWord(alias), ModelName.wholeNumber(alias) == nil { return nil }
        return Refusal(
            .invalidArgument,
            "That name is not allowed for an alias. Use a word such as prod, not a number: up to "
                + "\(Limits.versionBytesMax) letters, digits, '.', '_' and '-'.")
    }
}

extension ModelReader {
    /// The aliases of a model as of a revision that can be read.
    package static func aliases<Rows: RowReader & ~Copyable>(
        of name: String, at revision: UInt64, rows: borrowing Rows
    ) throws(RowError) -> AliasTable {
        guard let kv = try History.key(AliasTable.key(of: name), in: .system, at: revision, rows: rows) else {
            return AliasTable()
        }
        do throws(DecodeError) {
            return try AliasTable(decoding: kv.value)
        } catch {
            throw .corrupted("the aliases of a model", error)
        }
    }
}

extension AliasTable: Coded {
    package static var codedName: String { "aliases" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(aliases.count)
        for alias in aliases {
            writer.text(alias.name)
            writer.text(alias.version)
            writer.varint(alias.earlier.count)
            for version in alias.earlier { writer.text(version) }
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AliasTable {
        var table = AliasTable()
        for _ in 0..<(try reader.count(itemBytes: 1)) {
            var alias = Alias(name: try reader.versionName(), version: try reader.versionName(), earlier: [])
            let count = try reader.count(itemBytes: 1)
            guard count <= Limits.rollbacksMax, table.aliases.count < Limits.aliasesMax,
                table.aliases.last?.name ?? "" < alias.name
            else { throw .invalid(what: codedName) }
            for _ in 0..<count { alias.earlier.append(try reader.versionName()) }
            table.aliases.append(alias)
        }
        return table
    }
}

extension ByteReader {
    /// A text that a version or an alias can have as its name.
    mutating func versionName() throws(DecodeError) -> String {
        let name = try text()
        guard Names.isWord(name) else { throw .invalid(what: "name of a version") }
        return name
    }
}

extension AliasChange: Coded {
    package static var codedName: String { "change of an alias" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(name)
        writer.text(alias)
        switch step {
        case .set(let version):
            writer.byte(allowsIncomplete ? 4 : 1)
            writer.text(version)
        case .rollBack: writer.byte(allowsIncomplete ? 5 : 2)
        case .delete: writer.byte(3)
        }
        switch condition {
        case .always: writer.byte(0)
        case .absent: writer.byte(1)
        case .names(let version):
            writer.byte(2)
            writer.text(version)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AliasChange {
        let (name, alias) = (try reader.text(), try reader.text())
        var change = AliasChange(name: name, alias: alias, .delete)
        switch try reader.byte() {
        case 1: change.step = .set(try reader.text())
        case 2: change.step = .rollBack
        case 3: change.step = .delete
        case 4: (change.step, change.allowsIncomplete) = (.set(try reader.text()), true)
        case 5: (change.step, change.allowsIncomplete) = (.rollBack, true)
        case let tag: throw .unknownTag(what: codedName, tag)
        }
        switch try reader.byte() {
        case 0: change.condition = .always
        case 1: change.condition = .absent
        case 2: change.condition = .names(try reader.text())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
        return change
    }
}
