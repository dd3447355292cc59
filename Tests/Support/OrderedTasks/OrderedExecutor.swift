internal import Glibc

/// Runs tasks on one thread, in the order in which they became ready. So the same events give the same order of steps,
/// in every process.
///
/// It is `Sendable` because only the thread that made it ever uses it: it checks that.
package final class OrderedExecutor: TaskExecutor, @unchecked Sendable {
    private let thread = pthread_self()
    private var ready: [UnownedJob] = []
    /// Tasks that were started and have not ended.
    package private(set) var running = 0

    package init() {}

    package func enqueue(_ job: consuming ExecutorJob) {
        precondition(pthread_equal(thread, pthread_self()) != 0, "a task was made ready by another thread")
        ready.append(UnownedJob(job))
    }

    /// Starts a task, which runs when the caller drains.
    package func start(_ work: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        running += 1
        return Task(executorPreference: self) {
            await work()
            self.running -= 1
        }
    }

    /// Runs everything that is ready, and what becomes ready by it. Returns false if there was nothing.
    @discardableResult
    package func drain() -> Bool {
        guard !ready.isEmpty else { return false }
        while !ready.isEmpty {
            var jobs: [UnownedJob] = []
            swap(&jobs, &ready)
            for job in jobs { job.runSynchronously(on: asUnownedTaskExecutor()) }
        }
        return true
    }
}
