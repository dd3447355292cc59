/// Decides when the rows are swept. Whoever applies entries tells it of each group, and makes steps between the groups
/// while `isDue` holds. Other rows need a new value.
package struct SweepSchedule: Sendable {
    private var sweep: CompactionSweep?
    /// A pass must begin. One that is under way does not count: it works with the limits that it began with.
    private var needsPass = true

    package init() {}

    package var isDue: Bool { needsPass || sweep?.isIdle == false }

    /// A group was applied. It may have left rows that nobody can read any more.
    package mutating func applied(_ output: ApplyOutput) {
        let closesUpload = output.uploads.contains { if case .closed = $0 { true } else { false } }
        if output.compacted != nil || !output.models.isEmpty || closesUpload { needsPass = true }
    }

    /// Makes one `CompactionSweep.step`. Returns true at the end of a pass.
    package mutating func step<Rows: RowReader & ~Copyable>(
        at point: ReadPoint, rowsMax: Int = Limits.sweepRowsMax, rows: borrowing Rows, into batch: inout WriteBatch
    ) throws(RowError) -> Bool {
        var next = if let sweep { sweep } else { try CompactionSweep(loading: rows) }
        if next.isIdle { needsPass = false }
        defer { sweep = next }
        return try next.step(at: point, rowsMax: rowsMax, rows: rows, into: &batch)
    }
}
