/// Removes rows that nobody can read any more: superseded rows below the compact revision and the feed
/// floor, and the chunk lists of dead uploads. Every node does this in its own time. It changes no answer.
///
/// Invariants:
/// 1. Of every key, all versions above `limit` stay, and the newest one at or below it. If that one is a tombstone
///    below `limit`, it goes as well: it says no more than a missing row. A tombstone exactly at `limit` stays, because
///    a watch from there shows it.
/// 2. After every step, all reads get the same answers as before. So the rows of a key go from the newest to the
///    oldest, but a tombstone goes last: without it, the rows that it hides would come back to life.
package struct CompactionSweep: Sendable {
    private enum Phase: UInt8 {
        case idle = 0
        case versions = 1
        case uploads = 2
    }

    private var phase = Phase.idle
    /// The pass at hand removes below this revision.
    private var limit: UInt64 = 0
    /// The last pass over all versions ended for this limit.
    private var done: UInt64 = 0
    /// The last row looked at; the pass goes on after it.
    private var cursor: [UInt8] = []
    /// The newest version at or below `limit` of the cursor's key was seen.
    private var isSuperseded = false
    /// A tombstone that goes once the rows it hides are gone; empty for none.
    private var tombstone: [UInt8] = []

    /// Continues where the rows say that an earlier sweep stopped.
    package init<Rows: RowReader & ~Copyable>(loading rows: borrowing Rows) throws(RowError) {
        self = try rows.value(CompactionSweep.self, at: RowKey.sweep) ?? CompactionSweep()
    }

    private init() {}

    /// Whether the next step begins a pass.
    var isIdle: Bool { phase == .idle }

    /// Appends one bounded step to `batch`. The caller writes the batch before the next step, and makes no step while a
    /// group is applied but not written. Returns true at the end of a pass; the next step then begins another. A new
    /// pass is worthwhile after a compaction, or when the chunks of freed versions may go.
    package mutating func step<Rows: RowReader & ~Copyable>(
        at point: ReadPoint,
        rowsMax: Int = Limits.sweepRowsMax,
        rows: borrowing Rows,
        into batch: inout WriteBatch
    ) throws(RowError) -> Bool {
        try ErasedRows.with(rows) { rows throws(RowError) in
            try step(at: point, rowsMax: rowsMax, erased: rows, into: &batch)
        }
    }

    private mutating func step(
        at point: ReadPoint,
        rowsMax: Int,
        erased rows: ErasedRows,
        into batch: inout WriteBatch
    ) throws(RowError) -> Bool {
        if phase == .idle {
            limit = min(point.compactRevision, point.feedFloor)
            cursor = []
            isSuperseded = false
            tombstone = []
            phase = limit > done ? .versions : .uploads
        }
        var left = max(rowsMax, 1)
        if phase == .versions, try sweepVersions(&left, rows, into: &batch) {
            done = limit
            cursor = []
            phase = .uploads
        }
        if phase == .uploads, left > 0 {
            if cursor.isEmpty { cursor = RowKey.chunkLists.from }
            if try Self.sweepLists(from: &cursor, below: RowKey.chunkLists.below, &left, at: point, rows, into: &batch)
            {
                cursor = []
                phase = .idle
            }
        }
        batch.put(RowKey.sweep, encoded())
        return phase == .idle
    }

    /// True when all versions were looked at.
    private mutating func sweepVersions(
        _ left: inout Int,
        _ rows: ErasedRows,
        into batch: inout WriteBatch
    ) throws(RowError) -> Bool {
        let all = RowKey.allVersions
        let from = cursor.isEmpty ? all.from : cursor + [0]
        var isOver = true
        try rows.forEach(from: from, below: all.below) { row, value throws(RowError) in
            guard left > 0 else {
                isOver = false
                return false
            }
            left -= 1
            guard row.count > RowKey.revisionBytes, let record = VersionRecord(value) else {
                throw .corrupted("a version row")
            }
            let isSameKey = cursor.withUnsafeBytes { last in
                last.count == row.count
                    && compareBytes(
                        UnsafeRawBufferPointer(rebasing: last.dropLast(RowKey.revisionBytes)),
                        UnsafeRawBufferPointer(rebasing: row.dropLast(RowKey.revisionBytes))) == 0
            }
            if !isSameKey {
                isSuperseded = false
                dropTombstone(into: &batch)
            }
            cursor = Array(row)
            let revision = RowKey.revision(of: row)
            guard revision <= limit else { return true }
            // Keeps (1) and (2).
            if isSuperseded {
                batch.delete(cursor)
            } else if record.isTombstone, revision < limit {
                tombstone = cursor
            }
            isSuperseded = true
            return true
        }
        if isOver { dropTombstone(into: &batch) }
        return isOver
    }

    private mutating func dropTombstone(into batch: inout WriteBatch) {
        guard !tombstone.isEmpty else { return }
        batch.delete(tombstone)
        tombstone = []
    }

    /// Removes the dead chunk lists in a range of rows, and moves `cursor` on. True when all of them were looked at.
    static func sweepLists(
        from cursor: inout [UInt8],
        below: [UInt8],
        _ left: inout Int,
        at point: ReadPoint,
        _ rows: ErasedRows,
        into batch: inout WriteBatch
    ) throws(RowError) -> Bool {
        let bucket = try BucketRecord.read(from: rows)
        while left > 0 {
            guard let piece = try ChunkList.Piece(from: cursor, below: below, in: rows) else { return true }
            left -= 1
            if try Pins.isLive(piece.id, piece.number, at: point, rows: rows) {
                cursor = RowKey.chunkList(piece.id, piece.number, from: .max)
                continue
            }
            let chunks = try piece.chunks(in: rows)
            left -= chunks.count
            cursor = piece.key + [0]
            if let bucket {
                // The piece tells whoever leads which rows to forget, so it stays until they are gone.
                guard try bucket.unneeded(among: chunks, at: point, in: rows).isEmpty else {
                    cursor = RowKey.chunkList(piece.id, piece.number, from: .max)
                    continue
                }
                batch.delete(RowKey.wholeUpload(piece.id, number: piece.number, in: bucket.number))
            }
            for chunk in chunks { batch.delete(RowKey.chunk(chunk, number: piece.number)) }
            batch.delete(piece.key)
        }
        return false
    }
}

extension CompactionSweep: Coded {
    package static var codedName: String { "compaction sweep" }

    package func encode(into writer: inout ByteWriter) {
        writer.byte(phase.rawValue)
        writer.varint(limit)
        writer.varint(done)
        writer.bool(isSuperseded)
        writer.string(cursor[...])
        writer.string(tombstone[...])
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> CompactionSweep {
        var sweep = CompactionSweep()
        let tag = try reader.byte()
        guard let phase = Phase(rawValue: tag) else { throw .unknownTag(what: codedName, tag) }
        sweep.phase = phase
        sweep.limit = try reader.varint()
        sweep.done = try reader.varint()
        sweep.isSuperseded = try reader.bool()
        sweep.cursor = Array(try reader.string())
        sweep.tombstone = Array(try reader.string())
        return sweep
    }
}
