/// Who has changed a model in one revision, and by what: the value of the system key `change/NAME@REVISION`.
///
/// It stands beside the entries of `ModelLog`, because followers of release 0.3.0 decode those themselves.
package struct ModelChange: Sendable, Hashable {
    package enum Cause: UInt8, Sendable, Hashable {
        /// A command about a ref or a rollout.
        case command = 1
        case push = 2
        case hubCommit = 3
        /// An extract, an import, a replay, a copy or a move.
        case `import` = 4
        /// A deletion or a retirement.
        case deletion = 5
        case undelete = 6
    }

    package var cause: Cause
    /// The name of the token, or else `owner` or `cluster`.
    package var author: String

    static let allKeys: Bytes = Array("change/".utf8)[...]

    static func key(_ name: String, _ revision: UInt64) -> Bytes {
        var key = Array(allKeys + "\(name)@".utf8)
        key.appendBigEndian(revision)
        return key[...]
    }

    /// Nil for a revision from before the model's migration.
    package static func read<Rows: RowReader & ~Copyable>(of name: String, in revision: UInt64, rows: borrowing Rows)
        throws(RowError) -> ModelChange?
    {
        guard let kv = try History.key(key(name, revision), in: .system, at: .max, rows: rows) else { return nil }
        do throws(DecodeError) {
            return try ModelChange(decoding: kv.value)
        } catch {
            throw .corrupted("the history of a model", error)
        }
    }
}

extension ModelChange: Coded {
    package static var codedName: String { "change of a model" }

    package func encode(into writer: inout ByteWriter) {
        writer.byte(cause.rawValue)
        writer.text(author)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> ModelChange {
        let tag = try reader.byte()
        guard let cause = Cause(rawValue: tag) else { throw .unknownTag(what: codedName, tag) }
        return ModelChange(cause: cause, author: try reader.text())
    }
}
