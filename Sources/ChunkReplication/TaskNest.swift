/// Background work of a node that lives no longer than `run()`.
final class TaskNest: Sendable {
    private let works: AsyncStream<@Sendable () async -> Void>
    private let entry: AsyncStream<@Sendable () async -> Void>.Continuation

    init() { (works, entry) = AsyncStream.makeStream() }

    /// Has `work` run beside the rest; dropped once `run()` has ended. The callers bound how much there is.
    func spawn(_ work: @escaping @Sendable () async -> Void) { entry.yield(work) }

    /// Runs what is spawned until the task is cancelled, and waits for its end.
    func run() async {
        await withDiscardingTaskGroup { group in
            for await work in works { group.addTask { await work() } }
            group.cancelAll()
        }
        entry.finish()
    }
}
