/// Everything that the tasks of one simulated node wait for. A wait ends when somebody says so, when its time is over,
/// when its task is cancelled, or with all others when the node ends. So no task is left behind.
///
/// It is `Sendable` for the same reason as `OrderedExecutor`: all of its tasks run on one thread.
package final class Waits: @unchecked Sendable {
    package enum End: Sendable {
        /// What was waited for is there.
        case done
        case late
        /// The task was cancelled, or the node has ended.
        case over
    }

    private struct Wait {
        var number: UInt64
        var end: UInt64
        var continuation: CheckedContinuation<End, Never>
    }

    /// In the order in which they began.
    private var waits: [Wait] = []
    /// The node has ended: nothing is waited for any more.
    package private(set) var isOver = false

    package init() {}

    /// When the next wait is late; nil if there is none.
    package var next: UInt64? { waits.map(\.end).min() }

    /// Waits for a number, which no other wait has, until a time.
    ///
    /// - Parameter begin: begins what is waited for. It may end the wait at once.
    package func wait(_ number: UInt64, until end: UInt64, begin: () -> Void = {}) async -> End {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                guard !isOver, !Task.isCancelled else { return continuation.resume(returning: .over) }
                waits.append(Wait(number: number, end: end, continuation: continuation))
                begin()
            }
        } onCancel: {
            finish(number, .over)
        }
    }

    /// What a wait waited for is there. Returns false if nobody waits for it any more.
    @discardableResult
    package func finish(_ number: UInt64) -> Bool { finish(number, .done) }

    @discardableResult
    private func finish(_ number: UInt64, _ end: End) -> Bool {
        guard let place = waits.firstIndex(where: { $0.number == number }) else { return false }
        waits.remove(at: place).continuation.resume(returning: end)
        return true
    }

    /// Ends every wait whose time is over.
    package func pass(to now: UInt64) {
        for wait in waits where wait.end <= now { finish(wait.number, .late) }
    }

    /// Ends every wait, now and later.
    package func end() {
        isOver = true
        for wait in waits { finish(wait.number, .over) }
    }
}
