/// Decides when the rows are swept. Whoever applies entries tells it of each group, and makes steps between the groups
/// while `isDue` holds. Other rows need a new value.
///
/// A pass looks at the chunk lists of all versions. So after an upload is closed, only its own list is looked at.
package struct SweepSchedule: Sendable {
    private var sweep: CompactionSweep?
    /// A pass must begin. One that is under way does not count: it works with the limits that it began with.
    private var needsPass = true
    /// The rows of the chunk lists of closed uploads that were not looked at yet.
    private var closed: [(from: [UInt8], below: [UInt8])] = []
    /// Whether some of these rows were removed, and nobody was told yet.
    private var hasRemoved = false

    package init() {}

    package var isDue: Bool { needsPass || sweep?.isIdle == false || !closed.isEmpty }

    /// A group was applied. It may have left rows that nobody can read any more.
    package mutating func applied(_ output: ApplyOutput) {
        for case .closed(let id) in output.uploads { closed.append(RowKey.chunkLists(of: id)) }
        if output.compacted != nil || output.hasForgotten || closed.count > Limits.openUploadsMax { needsPass = true }
        if needsPass { closed = [] }
    }

    /// Makes one `CompactionSweep.step`. Returns true at the end of a pass, and when the lists of closed uploads are gone.
    package mutating func step<Rows: RowReader & ~Copyable>(
        at point: ReadPoint, rowsMax: Int = Limits.sweepRowsMax, rows: borrowing Rows, into batch: inout WriteBatch
    ) throws(RowError) -> Bool {
        if !closed.isEmpty, sweep?.isIdle != false {
            return try sweepClosed(at: point, rowsMax: rowsMax, rows: rows, into: &batch)
        }
        var next = if let sweep { sweep } else { try CompactionSweep(loading: rows) }
        if next.isIdle { needsPass = false }
        defer { sweep = next }
        return try next.step(at: point, rowsMax: rowsMax, rows: rows, into: &batch)
    }

    private mutating func sweepClosed<Rows: RowReader & ~Copyable>(
        at point: ReadPoint, rowsMax: Int, rows: borrowing Rows, into batch: inout WriteBatch
    ) throws(RowError) -> Bool {
        try ErasedRows.with(rows) { rows throws(RowError) in
            var left = max(rowsMax, 1)
            while let below = closed.first?.below,
                try CompactionSweep.sweepLists(
                    from: &closed[0].from, below: below, &left, at: point, rows, into: &batch)
            {
                closed.removeFirst()
            }
            if !batch.isEmpty { hasRemoved = true }
            return closed.isEmpty && exchange(&hasRemoved, with: false)
        }
    }
}
