internal import Synchronization

/// The one place where bulk that comes over the link waits its turn. Rows do not: they are small, and overtake it.
package final class LinkPacer: Sendable {
    private let bucket = Mutex(PaceBucket())

    package init() {}

    /// Returns when `bytes` may be asked for, at the pace that is in force.
    ///
    /// - Throws: `unavailable` when the link is paused, or the task is cancelled.
    package func turn(of bytes: Int, at node: some Services) async throws(Refusal) {
        while true {
            let pace = node.state.site.pace
            if pace.isPaused { throw Refusal(.unavailable, "The link is paused. Go on with: holdfast site resume") }
            let clocks = node.clocks
            let wait = bucket.withLock {
                $0.take(
                    bytes, now: clocks.uptime, bytesPerSecond: pace.rate(at: clocks.timeOfDay / 1_000_000))
            }
            guard let wait else { return }
            guard await node.sleeps(.nanoseconds(wait)) else {
                throw Refusal(.unavailable, "This node is stopping.")
            }
        }
    }

    /// Gives back what was asked for and not sent: a chunk may be shorter, or came compressed.
    package func giveBack(_ bytes: Int) { bucket.withLock { $0.giveBack(bytes) } }
}
