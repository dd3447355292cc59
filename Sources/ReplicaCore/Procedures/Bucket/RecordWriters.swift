internal import Synchronization

/// The tasks of one node that are writing a version's record.
package final class RecordWriters: Sendable {
    private let state = Mutex<(begun: UInt64, running: Set<UInt64>)>((0, []))

    package init() {}

    var running: Set<UInt64> { state.withLock { $0.running } }

    /// Returns the number that `end` needs.
    func begin() -> UInt64 {
        state.withLock {
            $0.begun += 1
            $0.running.insert($0.begun)
            return $0.begun
        }
    }

    func end(_ writer: UInt64) { state.withLock { _ = $0.running.remove(writer) } }
}
