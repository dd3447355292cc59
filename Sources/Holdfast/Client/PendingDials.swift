internal import Synchronization

/// Counts the connections that are being made. A dial cannot be cancelled, so its event loop must outlive it.
final class PendingDials: Sendable {
    private let state = Mutex<(count: Int, afterLast: (@Sendable () -> Void)?)>((0, nil))

    /// Counts a dial; false if no more may begin.
    func begin() -> Bool {
        state.withLock { state in
            guard state.afterLast == nil else { return false }
            state.count += 1
            return true
        }
    }

    /// A dial no longer needs its event loop.
    func end() {
        let afterLast = state.withLock { state in
            state.count -= 1
            return state.count == 0 ? state.afterLast : nil
        }
        afterLast?()
    }

    /// Allows no more dials, and returns whether some are under way. Only then `afterLast` runs, when they have ended.
    func close(afterLast: @escaping @Sendable () -> Void) -> Bool {
        state.withLock { state in
            state.afterLast = afterLast
            return state.count > 0
        }
    }
}
