internal import Synchronization

/// Work that a member does in the background until it stops.
struct MemberJob: Sendable {
    /// What a debugger calls its task.
    let name: String
    /// Whether the member waits for the end of the job before it closes its stores. Such a job must end soon after it
    /// is cancelled.
    let isAwaited: Bool
    let run: @Sendable () async -> Void

    init(_ name: String, isAwaited: Bool, run: @escaping @Sendable () async -> Void) {
        self.name = name
        self.isAwaited = isAwaited
        self.run = run
    }
}

/// The jobs of a member that have been started.
///
/// Invariant: (1) every job that was started is cancelled by `stop`, because none starts after `stop` has begun.
final class RunningJobs: Sendable {
    /// Nil once `stop` has begun.
    private let tasks = Mutex<[(task: Task<Void, Never>, isAwaited: Bool)]?>([])

    /// Starts each job in a task of its own. Does nothing after `stop` (1).
    func start(_ jobs: [MemberJob]) {
        tasks.withLock { tasks in
            for job in jobs { tasks?.append((Task(name: job.name) { await job.run() }, job.isAwaited)) }
        }
    }

    /// Cancels all jobs, runs `meanwhile`, and then waits for the jobs that are awaited.
    ///
    /// - Parameter meanwhile: answers whatever a job may still be waiting for.
    func stop(meanwhile: () async -> Void) async {
        let started = tasks.withLock { $0.take() } ?? []
        for job in started { job.task.cancel() }
        await meanwhile()
        for job in started where job.isAwaited { await job.task.value }
    }
}
