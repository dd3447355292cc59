/// A Hub commit has moved a ref on, and its followers stay behind. See (5) of `RefTable`.
package struct HubMove: Codable, Sendable, Hashable {
    package var name: String
    package var ref: String
    /// What the ref names.
    package var version: String
    /// What its followers serve.
    package var served: String?

    /// What has happened.
    package var text: String {
        "A Hub client has moved \(name)@\(ref) to version \(version). Followers do not take that by themselves, "
            + "because an upload may have more commits."
    }

    /// The command that gives the version to the followers.
    package var command: String { "holdfast model alias set \(name) \(ref) \(version)" }

    /// Both, as one message.
    package var message: String { "\(text) When the upload is complete, deploy it with: \(command)" }
}

extension RefTable {
    /// Nil if the followers of this ref serve what it names.
    package func hubMove(of ref: String, in name: String) -> HubMove? {
        let (version, served) =
            ref == Self.latest ? (latest.version, latest.served) : (self[ref]?.version, self[ref]?.served)
        guard let version, version != served else { return nil }
        return HubMove(name: name, ref: ref, version: version, served: served)
    }
}

extension ModelReader {
    /// The ref that followers of this word follow, and the table that has it. The ref is nil for the name of a version.
    package static func followedRef<Rows: RowReader & ~Copyable>(
        _ word: String, of name: String, at revision: UInt64, rows: borrowing Rows
    ) throws(RowError) -> (ref: String?, table: RefTable) {
        let table = try refs(of: name, at: revision, rows: rows)
        if table[word] != nil { return (word, table) }
        guard word == RefTable.latest || word == RefTable.main else { return (nil, table) }
        return (try version(name, word, at: revision, rows: rows) == nil ? RefTable.latest : nil, table)
    }
}
