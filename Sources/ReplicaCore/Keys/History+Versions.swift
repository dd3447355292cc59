/// The changes of one key that are kept.
package struct KeyHistory: Sendable, Hashable {
    /// Newest first.
    package var changes: [WatchEvent]
    /// The answer has every change of the key from this revision on, and the value that the key had there.
    package var wholeFrom: UInt64
    /// Whether older changes are kept that did not fit the answer.
    package var more: Bool

    package init(changes: [WatchEvent], wholeFrom: UInt64, more: Bool) {
        self.changes = changes
        self.wholeFrom = wholeFrom
        self.more = more
    }
}

extension History {
    /// Reads the changes of one key, from `revision` back. The answer ends with `more` at `limit` changes, or at
    /// `bytesMax` of values, but has at least one change if there is any.
    ///
    /// Nodes remove compacted rows at different times. All of them give the same answer, because it leaves out what any of
    /// them may have removed.
    ///
    /// - Parameter revision: the last revision to look at; 0 for the newest.
    package static func versions<Rows: RowReader & ~Copyable>(
        of key: Bytes, through revision: UInt64 = 0, limit: Int, bytesMax: Int = Limits.rangeBytesMax,
        at point: ReadPoint, rows: borrowing Rows
    ) throws(QueryError) -> KeyHistory {
        let query = RangeQuery(.key(key), revision: revision)
        if let refusal = Leaps.refusal(ofUnmade: revision, at: point) ?? refusal(of: query, at: point) {
            throw .refused(refusal)
        }
        let lost: Refusal?
        var history = KeyHistory(changes: [], wholeFrom: max(point.compactRevision, 1), more: false)
        do throws(RowError) {
            lost = try Leaps.refusal(of: revision, at: point, rows: rows)
            if lost == nil {
                try gather(
                    key, through: revision == 0 ? point.revision : revision, limit: limit, bytesMax: bytesMax,
                    at: point,
                    rows: rows, into: &history)
            }
        } catch {
            throw .rows(error)
        }
        if let lost { throw .refused(lost) }
        return history
    }

    private static func gather<Rows: RowReader & ~Copyable>(
        _ key: Bytes, through revision: UInt64, limit: Int, bytesMax: Int, at point: ReadPoint, rows: borrowing Rows,
        into history: inout KeyHistory
    ) throws(RowError) {
        var from = RowKey.versions(of: key, in: .user)
        let below = RowKey.end(ofVersions: from)
        RowKey.append(revision: revision, to: &from)
        var changes: [WatchEvent] = []
        var bytes = 0
        var more = false
        try rows.forEach(from: from, below: below) { row, value throws(RowError) in
            guard row.count > RowKey.revisionBytes, let record = VersionRecord(value) else {
                throw .corrupted("a version row")
            }
            let changed = RowKey.revision(of: row)
            // Below the compact revision, a deletion says no more than no row does.
            if record.isTombstone, changed < point.compactRevision { return false }
            let count = value.count - record.valueOffset
            guard changes.isEmpty || (changes.count < limit && bytes + count <= bytesMax) else {
                more = true
                return false
            }
            bytes += count
            changes.append(
                WatchEvent(
                    kind: record.isTombstone ? .delete : .put, space: .user,
                    kv: KeyValue(
                        key: key, value: record.isTombstone ? [] : Bytes(value[record.valueOffset...]),
                        createRevision: record.createRevision, modRevision: changed, version: record.version,
                        lease: record.lease, time: record.time)))
            // The one that was there at the compact revision; earlier ones are gone, or will be.
            return changed > point.compactRevision
        }
        history.changes = changes
        history.more = more
        if more, let last = changes.last { history.wholeFrom = last.revision }
    }
}
