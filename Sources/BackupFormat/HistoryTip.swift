internal import ReplicaCore

/// The newest known state of a cluster's history. It shows which revisions forced promotions have given up.
struct HistoryTip: Sendable {
    let timeline: Timeline
    let revision: UInt64
    let leaps: [Leap]

    init(_ backup: BackupManifest) {
        (timeline, revision, leaps) = (backup.timeline, backup.revision, backup.leaps ?? [])
    }

    /// That of a running cluster. After a promotion, no backup shows it at first.
    init<Rows: RowReader & ~Copyable>(of timeline: Timeline, rows: borrowing Rows) throws {
        let state = try AppliedState(loading: rows)
        (self.timeline, revision) = (timeline, state.revision)
        leaps = try Leaps.newest(at: ReadPoint(state), rows: rows).map { Leap(after: $0.after, first: $0.first) }
    }
}
