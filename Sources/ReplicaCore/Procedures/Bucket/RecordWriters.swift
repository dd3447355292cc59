internal import Synchronization

/// The tasks of one node that are writing a version's record, and how far the records are behind the rows.
package final class RecordWriters: Sendable {
    /// `running` has the time at which each has begun.
    private let state = Mutex<(count: UInt64, running: [UInt64: UInt64])>((0, [:]))
    private let backlog = Mutex<(term: UInt64?, since: UInt64)?>(nil)
    private let recorded = Mutex<(scope: [UInt64], revision: UInt64)>(([], 0))
    private let deletions = Mutex<[String]>([])
    /// `writing` is the latest pass that has found an outdated record, and `ended` the latest that has reached its end.
    private let passes = Mutex<(begun: UInt64, writing: UInt64, ended: UInt64)>((0, 0, 0))
    private let claimed = Mutex<(owner: [UInt64], revision: UInt64)>(([], 0))
    /// The records whose names do not show their revision, by their keys.
    private let compared = Mutex<[UInt64: (entry: RecordedVersion.Entry, revision: UInt64)]>([:])

    package init() {}

    var running: Set<UInt64> { state.withLock { Set($0.running.keys) } }
    var earliestMilliseconds: UInt64? { state.withLock { $0.running.values.min() } }

    /// True from a pass's first write until that pass or a later one has reached its end.
    var hasOutdatedRecords: Bool { passes.withLock { $0.writing > $0.ended } }

    /// Numbers a pass over all records. Several can run at once.
    func beginPass() -> UInt64 {
        passes.withLock {
            $0.begun += 1
            return $0.begun
        }
    }

    func noteOutdated(in pass: UInt64) { passes.withLock { $0.writing = max($0.writing, pass) } }

    func endPass(_ pass: UInt64) { passes.withLock { $0.ended = max($0.ended, pass) } }

    /// The deleted versions that the last pass over all records has left listed.
    var unrecordedDeletions: [String] {
        get { deletions.withLock { $0 } }
        set { deletions.withLock { $0 = newValue } }
    }

    /// Whether the record's name, or an earlier comparison, shows that it is up to date.
    func isCurrent(_ entry: RecordedVersion.Entry, at revision: UInt64) -> Bool {
        entry.isFirst(at: revision) || compared.withLock { $0[entry.key].map { $0 == (entry, revision) } == true }
    }

    /// Saves reading this record in every pass.
    func noteCompared(_ entry: RecordedVersion.Entry, at revision: UInt64) {
        let isNeeded = !entry.state.isFreed && !entry.isFirst(at: revision)
        compared.withLock { $0[entry.key] = isNeeded ? (entry, revision) : nil }
    }

    /// The time of the oldest change that may lack its record, as the leader of this term knows it.
    func behindSince(in term: UInt64?) -> UInt64? { backlog.withLock { $0?.term == term ? $0?.since : nil } }

    func noteBehind(since time: UInt64?, in term: UInt64?) { backlog.withLock { $0 = time.map { (term, $0) } } }

    /// The records have all changes of versions through this revision. Nil if no pass in this scope has shown that.
    func recordedRevision(in scope: [UInt64]) -> UInt64? { recorded.withLock { $0.scope == scope ? $0.revision : nil } }

    func noteRecorded(through revision: UInt64, in scope: [UInt64]) { recorded.withLock { $0 = (scope, revision) } }

    /// The revision at which this owner has last raised its claim for a record.
    func claimedRevision(of owner: [UInt64]) -> UInt64 { claimed.withLock { $0.owner == owner ? $0.revision : 0 } }

    func noteClaimed(at revision: UInt64, by owner: [UInt64]) { claimed.withLock { $0 = (owner, revision) } }

    /// Returns the number that `end` needs.
    func begin(at milliseconds: UInt64) -> UInt64 {
        state.withLock {
            $0.count += 1
            $0.running[$0.count] = milliseconds
            return $0.count
        }
    }

    func end(_ writer: UInt64) { state.withLock { $0.running[writer] = nil } }
}
