/// What the log keeps about a repository of backups. Only the leader proposes these, and only the library reads the
/// documents in them. No document has a secret.
package enum BackupCommand: Sendable, Hashable {
    /// Replaces the settings: the system key `backup/NAME`, which reaches the second site and every backup. An empty
    /// document removes the repository. `action` is for the audit trail.
    case settings(name: String, document: Bytes, action: String, detail: String)
    /// Replaces what this site last saw in the repository. This makes no revision, so a backup does not change what it
    /// has saved.
    case note(name: String, document: Bytes)
    /// Gives the cluster a `HistoryName`. It needs `FeatureVersion.fourth`.
    case rename(Lineage)

    var access: Access { if case .settings = self { .everything } else { .members } }

    var isWrite: Bool { if case .note = self { false } else { true } }

    var refusal: Refusal? {
        switch self {
        case .settings(let name, _, _, _), .note(let name, _): .ofName(name, of: "repository")
        case .rename: nil
        }
    }

    fileprivate static let allKeys: Bytes = Array("backup/".utf8)[...]

    /// The settings of all repositories, each with its note if there is one, sorted by name.
    package static func documents<Rows: RowReader & ~Copyable>(
        rows: borrowing Rows
    ) throws(RowError) -> [(name: String, settings: Bytes, note: [UInt8]?)] {
        let point = ReadPoint(try AppliedState(loading: rows))
        let query = RangeQuery(.prefix(allKeys), space: .system)
        var found: [(name: String, settings: Bytes, note: [UInt8]?)] = []
        for kv in try History.read(query, at: point, bytesMax: .max, rows: rows).kvs where !kv.value.isEmpty {
            let name = String(decoding: kv.key.dropFirst(allKeys.count), as: UTF8.self)
            found.append((name, kv.value, try rows.get(RowKey.backupNote(name))))
        }
        return found
    }
}

extension Applier {
    mutating func perform(_ command: BackupCommand, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        switch command {
        case .settings(let name, let document, let action, let detail):
            if document.isEmpty { group.overlay.delete(RowKey.backupNote(name)) }
            group.action = AuditAction(action, name, detail)
            begin(&group)
            try put(BackupCommand.allKeys + name.utf8, document, lease: 0, in: .system, &group)
            return .done(revision: commit(&group))
        case .note(let name, let document):
            group.overlay.put(RowKey.backupNote(name), Array(document))
            return .done(revision: state.revision)
        case .rename(let owner):
            guard let lineage else {
                return .refused(Refusal(.unavailable, "The cluster is still starting. Try again."))
            }
            let name = HistoryName(replaces: site.role == .alone ? lineage : site.lineage, owner: owner, site: lineage)
            group.action = AuditAction("backup.rename", owner.hex)
            begin(&group)
            try put(HistoryName.key, name.bytes[...], lease: 0, in: .system, &group)
            return .done(revision: commit(&group))
        }
    }
}

extension BackupCommand: Coded {
    package static var codedName: String { "command about backups" }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .settings(let name, let document, let action, let detail):
            writer.byte(1)
            writer.text(name)
            writer.string(document)
            writer.text(action)
            writer.text(detail)
        case .note(let name, let document):
            writer.byte(2)
            writer.text(name)
            writer.string(document)
        case .rename(let owner):
            writer.byte(100)
            writer.identifier(owner)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BackupCommand {
        switch try reader.byte() {
        case 1:
            .settings(
                name: try reader.text(), document: try reader.string(), action: try reader.text(),
                detail: try reader.text())
        case 2: .note(name: try reader.text(), document: try reader.string())
        case 100: .rename(try reader.identifier())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}
