internal import NIOCore
package import NIOPosix

/// Threads for blocking work, so that neither the cooperative pool nor an event loop waits for a disk.
///
/// Once work has begun, the caller waits for its end, even if the task is cancelled. So the work never writes
/// anything after the call has returned.
package final class WorkThreads: Sendable {
    /// The threads on which the whole process reads, hashes and writes models. They live as long as the process.
    /// Each core has one thread for hashing. Two more threads can wait for a disk meanwhile.
    package static let models = WorkThreads(count: System.coreCount + 2, refusesCancelledTasks: true)

    /// For a library that takes a pool.
    package let pool: NIOThreadPool
    private let refusesCancelledTasks: Bool

    /// Starts `count` threads with the priority of the calling thread. They end with `stop()`, which must be called.
    ///
    /// - Parameter refusesCancelledTasks: whether `run` throws for a cancelled task instead of beginning its work.
    package init(count: Int, refusesCancelledTasks: Bool = false) {
        self.refusesCancelledTasks = refusesCancelledTasks
        pool = NIOThreadPool(numberOfThreads: count)
        pool.start()
    }

    /// Runs `body` on one of the threads. If the threads were stopped, this throws `unavailable`.
    package func run<Value: Sendable>(
        _ body: @escaping @Sendable () throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        if refusesCancelledTasks, Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
        let result: Result<Value, HoldfastError> = await withCheckedContinuation { continuation in
            pool.submit { state in
                guard case .active = state else {
                    return continuation.resume(
                        returning: .failure(HoldfastError(.unavailable, "This node is stopping. Ask another node.")))
                }
                continuation.resume(returning: Result(catching: body))
            }
        }
        return try result.get()
    }

    /// Runs work that cannot fail, also for a cancelled task. After `stop()`, it runs on the calling thread.
    package func compute<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in pool.submit { _ in continuation.resume(returning: body()) } }
    }

    /// Ends the threads after the work that has begun.
    package func stop() async {
        // It fails only where the threads have ended already.
        try? await pool.shutdownGracefully()
    }
}
