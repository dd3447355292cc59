/// Decides which revisions are older than some span of time, although clocks jump (`Docs/Design/Rows.md`). Times are milliseconds.
///
/// Invariants:
/// 1. The age of a revision that came after this value was made is measured by the uptime alone.
/// 2. An earlier revision is old once the uptime alone says so, or once three clocks agree: the time of day, the time of
///    day at the start plus the uptime since, and the time of day of a quorum.
/// 3. `marks` ascend. There are about `marksMax` of them at most.
package struct Expiry: Sendable {
    private static let marksMax: UInt64 = 1_440

    private let span: UInt64
    private let start: (revision: UInt64, uptime: UInt64, time: UInt64)
    /// Each of these revisions existed at that uptime.
    private var marks: [(revision: UInt64, uptime: UInt64)]
    /// The uptime alone shows that revisions through this one are old.
    private var oldThrough: UInt64 = 0
    /// The earliest of the clocks in (2).
    private var now: UInt64

    /// Begins at the node's newest revision. A rewind needs a new value, because numbers are used again after it.
    package init(span: UInt64, revision: UInt64, clocks: ClockReading) {
        self.span = span
        start = (revision, clocks.uptime / 1_000_000, clocks.timeOfDay / 1_000_000)
        marks = [(revision, start.uptime)]
        now = start.time
    }

    /// Time has passed. Read the revision before the clocks.
    package mutating func advance(to revision: UInt64, clocks: ClockReading) {
        let uptime = max(clocks.uptime / 1_000_000, marks.last?.uptime ?? start.uptime)
        now = min(clocks.timeOfDay / 1_000_000, start.time + (uptime - start.uptime))
        if marks.last.map({ uptime - $0.uptime > span / Self.marksMax }) ?? true { marks.append((revision, uptime)) }
        while let first = marks.first, uptime - first.uptime >= span { oldThrough = marks.removeFirst().revision }
    }

    /// The same, once the members have said what time of day they have.
    package func confirmed(by times: [UInt64: UInt64], of members: Members) -> Expiry {
        let reached = times.values.filter { time in members.isQuorum(times.filter { $0.value >= time }.keys.sorted()) }
        var confirmed = self
        confirmed.now = min(now, reached.max() ?? 0)
        return confirmed
    }

    /// Whether the span has passed since a revision, which has this time. Revisions of the early release have the time
    /// 0, which says nothing about their age.
    package func isOld(_ revision: UInt64, time: UInt64) -> Bool {
        revision <= oldThrough || (revision <= start.revision && now >= span && time > 0 && time <= now - span)
    }

    /// The newest old revision at or below `limit`; nil if history is compacted that far already.
    package func compaction<Rows: RowReader & ~Copyable>(
        through limit: UInt64 = .max, rows: borrowing Rows
    ) throws(RowError) -> UInt64? {
        let state = try AppliedState(loading: rows)
        return try newestOld(above: state.compactRevision, through: min(state.revision, limit), rows: rows)
    }

    /// The newest old revision between these two; nil if there is none.
    func newestOld<Rows: RowReader & ~Copyable>(
        above floor: UInt64, through limit: UInt64, rows: borrowing Rows
    ) throws(RowError) -> UInt64? {
        var (low, high) = (floor, limit)
        while low < high {
            let middle = low + (high - low + 1) / 2
            // No revision has a number inside a leap.
            if let next = try FeedReader.first(from: middle, rows: rows), next <= high,
                let time = try FeedReader.time(of: next, rows: rows), isOld(next, time: time)
            {
                low = next
            } else {
                high = middle - 1
            }
        }
        return low > floor ? low : nil
    }
}

extension ModelReader {
    /// The versions that can be undeleted, in the order in which they were deleted.
    package static func deleted<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) -> [StoredVersion] {
        try list(at: ReadPoint(AppliedState(loading: rows)), rows: rows).filter { $0.record.state == .deleted }
            .sorted { $0.modRevision < $1.modRevision }
    }

    /// The deleted versions that a member may free early because its disk is full, in the order in which they go.
    ///
    /// A learner may free none: a new node with too small a disk must not end the day of all deleted versions. And while
    /// freed chunks wait for the standby, freeing more would give no room.
    package static func expendable<Rows: RowReader & ~Copyable>(
        for node: UInt64, of members: Members, rows: borrowing Rows
    ) throws(RowError) -> [StoredVersion] {
        let view = try SiteView(loading: rows)
        let waits = view.state.lastFreed > view.progress.hold ?? .max
        guard members.voters.contains(node), view.record.refusalOfWrites == nil, !waits else { return [] }
        return try deleted(rows: rows)
    }
}

extension Command {
    /// Frees a deleted version, if it is still as it was read.
    package static func free(_ model: StoredVersion) -> Command {
        .free(name: model.name, version: model.version, deletedAt: model.modRevision)
    }
}
