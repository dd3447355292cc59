/// Reads the audit trail: the rows of the feed, which outlive the values that they name (`Docs/Design/Access.md`).
///
/// ```
///  expired │ records only              │ records and values
///        base                      feed floor              revision
/// ```
/// Invariants:
/// 1. The base lies below the feed floor, or at the start. Every revision above it has a record, except in gaps.
/// 2. Only a seed makes a gap. It closes only if the records in it lead from the hash before it to the hash behind it.
/// 3. A signature is never replaced. Neither a seed nor a rewind removes it; only this site's own expiry does.
package enum Trail {
    /// The last revision that has expired. The chain goes on from its hash.
    package static func base<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) -> SitePosition {
        try rows.value(SitePosition.self, at: RowKey.trailBase) ?? .start
    }

    /// One page of the records after `after` and through `through`, from the oldest or from the newest.
    package static func records<Rows: RowReader & ~Copyable>(
        after: UInt64, through: UInt64, newestFirst: Bool = false, limit: Int = AuditLimits.pageRecordsMax,
        rows: borrowing Rows
    ) throws(RowError) -> [TrailRecord] {
        guard after < through else { return [] }
        var records: [TrailRecord] = []
        var bytes = 0
        try rows.forEach(from: RowKey.feed(after + 1), below: RowKey.feed(through) + [0], reverse: newestFirst) {
            key, value throws(RowError) in
            guard key.count == 9 else { throw .corrupted("the key of a feed row") }
            bytes += value.count
            guard records.isEmpty || bytes <= AuditLimits.pageBytesMax else { return false }
            records.append(TrailRecord(revision: key.bigEndianWord(at: 1), row: Bytes(value)))
            return records.count < limit
        }
        return records
    }

    /// The same page in ascending order, with the position before it. Read from the end, the trail begins behind a gap.
    /// So a new standby can follow a primary that took over before it had filled its gap.
    package static func page<Rows: RowReader & ~Copyable>(
        after: UInt64, through: UInt64, fromEnd: Bool = false, limit: Int = AuditLimits.pageRecordsMax,
        rows: borrowing Rows
    ) throws(RowError) -> TrailPage {
        let gap = fromEnd ? try gaps(rows: rows).last { $0.after.revision < through } : nil
        var page = TrailPage(before: try base(rows: rows), records: [])
        if let gap { page.before = gap.through }
        let start = page.before.revision
        page.records = try records(
            after: max(after, start), through: through, newestFirst: fromEnd, limit: limit, rows: rows)
        if fromEnd { page.records.reverse() }
        guard let first = page.records.first else { return page }
        let earlier = try records(after: start, through: first.revision - 1, newestFirst: true, limit: 1, rows: rows)
        page.before = earlier.first?.position ?? page.before
        return page
    }

    /// What seeds have skipped, oldest first.
    package static func gaps<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) -> [TrailGap] {
        try list(from: RowKey.trailGap(0), below: RowKey.trailGap(.max), limit: .max, rows: rows).map(\.value)
    }

    /// The next signatures above a revision.
    package static func signatures<Rows: RowReader & ~Copyable>(
        after revision: UInt64, rows: borrowing Rows
    ) throws(RowError) -> [TrailSignature] {
        guard revision < .max else { return [] }
        return try list(from: RowKey.signature(revision + 1), below: RowKey.signature(.max), rows: rows).map(\.value)
    }

    package static func lastSignature<Rows: RowReader & ~Copyable>(
        rows: borrowing Rows
    ) throws(RowError) -> TrailSignature? {
        let found: [(number: UInt64, value: TrailSignature)] = try list(
            from: RowKey.signature(0), below: RowKey.signature(.max), reverse: true, limit: 1, rows: rows)
        return found.first?.value
    }

    /// The next deferred events with a number below this one, newest first.
    package static func deferred<Rows: RowReader & ~Copyable>(
        below number: UInt64, rows: borrowing Rows
    ) throws(RowError) -> [(number: UInt64, value: DeferredEvent)] {
        try list(from: RowKey.deferred(0), below: RowKey.deferred(number), reverse: true, rows: rows)
    }

    /// Whether the trail has this revision with this hash.
    package static func has<Rows: RowReader & ~Copyable>(
        _ position: SitePosition, rows: borrowing Rows
    ) throws(RowError) -> Bool {
        try FeedReader.row(of: position.revision, rows: rows)?.hash == position.hash
    }

    /// Whether the trail still has the revision that was signed last.
    package static func continuesLastSignature<Rows: RowReader & ~Copyable>(
        rows: borrowing Rows
    ) throws(RowError) -> Bool {
        guard let last = try lastSignature(rows: rows) else { return true }
        return try has(last.position, rows: rows)
    }

    /// The values of numbered rows.
    static func list<Value: Coded, Rows: RowReader & ~Copyable>(
        from: [UInt8], below: [UInt8], reverse: Bool = false, limit: Int = AuditLimits.pageItemsMax,
        rows: borrowing Rows
    ) throws(RowError) -> [(number: UInt64, value: Value)] {
        var found: [(number: UInt64, value: Value)] = []
        try rows.forEach(from: from, below: below, reverse: reverse) { key, value throws(RowError) in
            guard key.count == 10 else { throw .corrupted("the key of a \(Value.codedName)") }
            do throws(DecodeError) {
                found.append((key.bigEndianWord(at: 2), try Value(decoding: Array(value))))
            } catch {
                throw .corrupted("the row of a \(Value.codedName)", error)
            }
            return found.count < limit
        }
        return found
    }
}

extension Expiry {
    /// The revision through which the trail is old; nil if nothing is due.
    ///
    /// The times in the records are the primary's word. So what this site has signed stays until the signature is old.
    package func trail<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) -> UInt64? {
        let (base, floor) = (try Trail.base(rows: rows).revision, try AppliedState(loading: rows).feedFloor)
        guard let old = try newestOld(above: base, through: max(floor, 1) - 1, rows: rows) else { return nil }
        let own = try ModelReader.lineage(rows: rows)
        var passed = base
        while passed < old, case let page = try Trail.signatures(after: passed, rows: rows), !page.isEmpty {
            for signature in page where passed < old {
                if signature.site == own, !isOld(signature.position.revision, time: signature.time) {
                    return try newestOld(above: base, through: passed, rows: rows)
                }
                passed = signature.position.revision
            }
        }
        return old
    }
}

extension RowKey {
    private static let auditByte = UInt8(ascii: "a")

    /// Absent until something has expired.
    static let trailBase: [UInt8] = [auditByte, 0]
    /// The gap that begins after a revision.
    static func trailGap(_ revision: UInt64) -> [UInt8] { audit(1, revision) }
    /// The signature of a revision.
    static func signature(_ revision: UInt64) -> [UInt8] { audit(2, revision) }
    /// A `DeferredEvent`; the numbers ascend.
    static func deferred(_ number: UInt64) -> [UInt8] { audit(3, number) }

    private static func audit(_ kind: UInt8, _ number: UInt64) -> [UInt8] {
        var row = [auditByte, kind]
        row.appendBigEndian(number)
        return row
    }
}
