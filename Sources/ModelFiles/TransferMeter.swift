package import HoldfastBase
internal import Synchronization

/// Counts the bytes of one phase of a transfer and reports them one call at a time, never falling.
package final class TransferMeter: Sendable {
    private let state: Mutex<TransferProgress>
    private let progress: (@Sendable (TransferProgress) -> Void)?

    package init(
        totalBytes: UInt64, phase: TransferProgress.Phase = .moving, progress: (@Sendable (TransferProgress) -> Void)?
    ) {
        let start = TransferProgress(doneBytes: 0, totalBytes: totalBytes, phase: phase)
        state = Mutex(start)
        self.progress = progress
        progress?(start)
    }

    /// So many bytes more are done; `wasPresent` if they did not have to be moved.
    package func add(_ bytes: UInt64, wasPresent: Bool = false) {
        guard bytes > 0 else { return }
        state.withLock { state in
            state.doneBytes = min(state.totalBytes, state.doneBytes + bytes)
            if wasPresent { state.presentBytes += bytes }
            progress?(state)
        }
    }

    /// All bytes are done, and `phase` follows.
    package func finish(next phase: TransferProgress.Phase) {
        state.withLock { state in
            state.phase = phase
            progress?(state)
        }
    }
}
