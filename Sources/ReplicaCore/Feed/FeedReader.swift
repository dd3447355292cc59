/// Past changes, in order and complete.
package enum FeedReader {
    /// Whole revisions of the feed.
    package struct Page: Sendable, Hashable {
        /// Changes that the filter means, in revision order.
        package var events: [WatchEvent]
        /// The first revision not looked at: where the next page begins.
        package var next: UInt64
    }

    /// Changes of the selected keys from revision `first` through `point.revision`. A page ends once it has
    /// `eventsMax` events or `bytesMax` bytes, or after `revisionsMax` revisions. It never splits a revision,
    /// so it may be a little larger.
    ///
    /// Refuses with `compacted` below the feed floor, and with `tooManyRows` if deletions of ranges make it
    /// look at more than `rowsMax` rows. A point from before a compaction must be compared with the point after
    /// the read, as for other reads.
    package static func events<Rows: RowReader & ~Copyable>(
        from first: UInt64,
        keys: KeySelector,
        space: Keyspace = .user,
        withPrevious: Bool = false,
        eventsMax: Int = 1_000,
        bytesMax: Int = 1 << 20,
        revisionsMax: UInt64 = 10_000,
        rowsMax: Int = .max,
        at point: ReadPoint,
        rows: borrowing Rows
    ) throws(QueryError) -> Page {
        if let refusal = keys.refusal { throw .refused(refusal) }
        let start = max(first, 1)
        guard start >= point.feedFloor else { throw .refused(.compacted(start, earliest: point.feedFloor)) }
        guard start <= point.revision else { return Page(events: [], next: start) }
        let page: Page?
        do throws(RowError) {
            page = try ErasedRows.with(rows) { rows throws(RowError) in
                var walk = FeedWalk(
                    keys: keys, space: space, previousAbove: withPrevious ? point.feedFloor : .max, rowsLeft: rowsMax,
                    rows: rows)
                return try walk.page(
                    start...point.revision, revisionsMax: max(revisionsMax, 1), eventsMax: eventsMax, bytesMax: bytesMax
                )
            }
        } catch {
            throw .rows(error)
        }
        guard let page else { throw .refused(.tooManyRows) }
        return page
    }

    /// The chain hash after a revision; nil outside the audit trail. If the revision lies in a leap, this is the hash of
    /// the last revision before the leap, which was the right one at that time.
    package static func hash<Rows: RowReader & ~Copyable>(
        after revision: UInt64,
        rows: borrowing Rows
    ) throws(RowError) -> Digest? {
        if let row = try rows.get(RowKey.feed(revision)) { return try FeedWalk.decode(row).hash }
        var leap: UInt64?
        try rows.forEach(from: RowKey.feed(revision), below: RowKey.feedEnd) { _, value throws(RowError) in
            leap = try FeedWalk.decode(Array(value)).leapsFrom
            return false
        }
        guard let leap, leap < revision else { return nil }
        // The caller would take zero for a revision that the feed does not have.
        if leap == 0 { return Digest(0, 0, 0, 1) }
        return try rows.get(RowKey.feed(leap)).map { row throws(RowError) in try FeedWalk.decode(row).hash }
    }

    /// The time of a revision; nil if the feed does not have the revision.
    package static func time<Rows: RowReader & ~Copyable>(
        of revision: UInt64, rows: borrowing Rows
    ) throws(RowError) -> UInt64? {
        try rows.get(RowKey.feed(revision)).map { row throws(RowError) in try FeedWalk.decode(row).time }
    }

    /// The first revision in the feed at or above this one; nil if there is none.
    package static func first<Rows: RowReader & ~Copyable>(
        from revision: UInt64,
        rows: borrowing Rows
    ) throws(RowError) -> UInt64? {
        var found: UInt64?
        try rows.forEach(from: RowKey.feed(revision), below: RowKey.feed(.max)) {
            key, _ throws(RowError) in
            guard key.count == 9 else { throw .corrupted("the key of a feed row") }
            found = key.bigEndianWord(at: 1)
            return false
        }
        return found
    }

    /// The feed row of a revision, and the chain hash in it; nil outside the feed.
    package static func row<Rows: RowReader & ~Copyable>(
        of revision: UInt64,
        rows: borrowing Rows
    ) throws(RowError) -> (bytes: Bytes, hash: Digest)? {
        guard let row = try rows.get(RowKey.feed(revision)) else { return nil }
        return (row[...], try FeedWalk.decode(row).hash)
    }

    /// Calls `body` with each revision of the feed and its record, in order, until it returns false. Begins at `first`,
    /// or at the revision whose leap contains `first`. Throws if a row is missing.
    static func forEach(
        from first: UInt64, through last: UInt64, rows: ErasedRows,
        _ body: (_ revision: UInt64, _ record: FeedRecord) throws(RowError) -> Bool
    ) throws(RowError) {
        var next = first
        while next <= last {
            // Reads the rows in small pieces: a scan keeps its rows in memory, and most callers end early.
            var records: [(revision: UInt64, record: FeedRecord)] = []
            try rows.forEach(from: RowKey.feed(next), below: RowKey.feed(last + 1)) { key, value throws(RowError) in
                guard key.count == 9 else { throw .corrupted("the key of a feed row") }
                records.append((key.bigEndianWord(at: 1), try FeedWalk.decode(Array(value))))
                return records.count < 256
            }
            guard !records.isEmpty else { throw .corrupted("the feed row of revision \(next)") }
            for (revision, record) in records {
                guard revision == next || (record.leapsFrom ?? .max) < next else {
                    throw .corrupted("the feed row of revision \(next)")
                }
                guard try body(revision, record) else { return }
                next = revision + 1
            }
        }
    }
}

/// Turns feed rows into events.
private struct FeedWalk {
    let keys: KeySelector
    let space: Keyspace
    /// Rows before a change are certainly kept only for revisions above this one.
    let previousAbove: UInt64
    let rows: ErasedRows
    /// How many rows the search for deleted keys may still look at. Negative if there were more.
    private var rowsLeft: Int
    private var events: [WatchEvent] = []
    private var bytes = 0
    /// Keys that earlier effects of the revision at hand deleted: a range delete after them finds their tombstones too.
    private var deletedBefore: Set<Bytes> = []

    init(keys: KeySelector, space: Keyspace, previousAbove: UInt64, rowsLeft: Int, rows: ErasedRows) {
        self.keys = keys
        self.space = space
        self.previousAbove = previousAbove
        self.rowsLeft = rowsLeft
        self.rows = rows
    }

    static func decode(_ row: [UInt8]) throws(RowError) -> FeedRecord {
        do throws(DecodeError) {
            return try FeedRecord(decoding: row)
        } catch {
            throw .corrupted("a feed row", error)
        }
    }

    /// Nil if it would look at more rows than it may.
    mutating func page(
        _ revisions: ClosedRange<UInt64>,
        revisionsMax: UInt64,
        eventsMax: Int,
        bytesMax: Int
    ) throws(RowError) -> FeedReader.Page? {
        var next = revisions.lowerBound
        var looked: UInt64 = 0
        var walk = self
        try FeedReader.forEach(from: next, through: revisions.upperBound, rows: rows) {
            revision, record throws(RowError) in
            guard looked < revisionsMax, walk.events.count < eventsMax, walk.bytes < bytesMax else { return false }
            walk.deletedBefore.removeAll(keepingCapacity: true)
            for effect in record.effects { try walk.add(effect, revision: revision, time: record.time) }
            guard walk.rowsLeft >= 0 else { return false }
            next = revision + 1
            looked += 1
            return true
        }
        return walk.rowsLeft < 0 ? nil : FeedReader.Page(events: walk.events, next: next)
    }

    private mutating func add(_ effect: FeedRecord.Effect, revision: UInt64, time: UInt64) throws(RowError) {
        switch effect {
        case .put(let space, let key):
            guard space == self.space, keys.contains(key) else { return }
            guard let kv = try History.key(key, in: space, at: revision, rows: rows), kv.modRevision == revision else {
                throw .corrupted("the row of a key put at revision \(revision)")
            }
            try append(.put, kv)
        case .delete(let space, .key(let key)):
            guard space == self.space, keys.contains(key) else { return }
            deletedBefore.insert(key)
            try append(.delete, FeedWalk.deleted(key, revision, time: time))
        case .delete(let space, let range):
            guard space == self.space else { return }
            for key in try deletedKeys(range, at: revision)
            where keys.contains(key) && deletedBefore.insert(key).inserted {
                try append(.delete, FeedWalk.deleted(key, revision, time: time))
            }
        }
    }

    private mutating func append(_ kind: WatchEvent.Kind, _ kv: KeyValue) throws(RowError) {
        var event = WatchEvent(kind: kind, space: space, kv: kv)
        if kv.modRevision > previousAbove {
            event.previous = try History.key(kv.key, in: space, at: kv.modRevision - 1, rows: rows)
        }
        bytes += kv.key.count + kv.value.count + (event.previous?.value.count ?? 0)
        events.append(event)
    }

    private static func deleted(_ key: Bytes, _ revision: UInt64, time: UInt64) -> KeyValue {
        KeyValue(key: key, value: [], createRevision: 0, modRevision: revision, version: 0, time: time)
    }

    /// Those of the wanted keys that a range delete removed: they have a tombstone of exactly its revision.
    private mutating func deletedKeys(_ range: KeySelector, at revision: UInt64) throws(RowError) -> [Bytes] {
        var deleted: [Bytes] = []
        let (all, wanted) = (RowKey.bounds(of: range, in: space), RowKey.bounds(of: keys, in: space))
        let from = all.from.lexicographicallyPrecedes(wanted.from) ? wanted.from : all.from
        let below = all.below.lexicographicallyPrecedes(wanted.below) ? all.below : wanted.below
        guard from.lexicographicallyPrecedes(below) else { return [] }
        var left = rowsLeft
        defer { rowsLeft = left }
        try rows.forEach(from: from, below: below) { row, value throws(RowError) in
            left -= 1
            guard left >= 0 else { return false }
            guard row.count > RowKey.revisionBytes, RowKey.revision(of: row) == revision else { return true }
            guard let record = VersionRecord(value), let found = RowKey.decodeVersion(row) else {
                throw .corrupted("a version row")
            }
            if record.isTombstone { deleted.append(found.key[...]) }
            return true
        }
        return deleted
    }
}
