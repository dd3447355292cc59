/// The name under which a recovered or copied cluster writes its backups. It is a system key, so it reaches the second
/// site, and a rewind takes it back.
package struct HistoryName: Sendable, Hashable {
    /// The name that the cluster would have without this one. A restored cluster has another, so it ignores the key.
    var replaces: Lineage
    var owner: Lineage
    /// The site that took the name.
    var site: Lineage

    static let key: Bytes = Array("history".utf8)[...]

    var bytes: [UInt8] { replaces.bytes + owner.bytes + site.bytes }

    /// The name in these rows; nil if the cluster never took one.
    package static func read<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) -> HistoryName? {
        let revision = try AppliedState(loading: rows).revision
        guard let value = try History.key(key, in: .system, at: revision, rows: rows)?.value else { return nil }
        guard let replaces = Lineage(value.prefix(16)), let owner = Lineage(value.dropFirst(16).prefix(16)),
            let site = Lineage(value.dropFirst(32))
        else { throw .corrupted("the name of the history") }
        return HistoryName(replaces: replaces, owner: owner, site: site)
    }

    /// Whether one of two sites was recovered, and no key says so yet. Its record forgets that when a new standby comes.
    package static func isDue(_ name: HistoryName?, site: Lineage, _ record: SiteRecord) -> Bool {
        record.role != .alone && record.formerSite != nil && name?.site != site
    }
}

extension Leaps {
    /// The newest leaps of the history in these rows, the newest first.
    package static func newest<Rows: RowReader & ~Copyable>(
        at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [Gap] {
        let query = RangeQuery(
            .range(from: key(after: 0), below: key(after: .max)), space: .system, limit: 32, order: .descending)
        let found = try ErasedRows.with(rows) { rows throws(RowError) in
            try History.read(query, at: point, bytesMax: .max, rows: rows).kvs
        }
        return found.compactMap { kv in decode(kv.key).map { Gap(after: $0, first: kv.modRevision) } }
    }
}
