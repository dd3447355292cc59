internal import Synchronization

/// The tasks of one node that are writing a version's record.
package final class RecordWriters: Sendable {
    /// `running` has the time at which each has begun.
    private let state = Mutex<(count: UInt64, running: [UInt64: UInt64])>((0, [:]))

    package init() {}

    var running: Set<UInt64> { state.withLock { Set($0.running.keys) } }
    var earliestMilliseconds: UInt64? { state.withLock { $0.running.values.min() } }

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
