import Synchronization
import Testing

@testable import Holdfast

@Suite(.timeLimit(.minutes(1))) struct RunningJobsTests {
    @Test func `stopping cancels every job, and waits only for those that are awaited`() async {
        let jobs = RunningJobs()
        let hasEnded = Mutex(false)
        let (answers, answer) = AsyncStream<Void>.makeStream()
        let (releases, release) = AsyncStream<Void>.makeStream()
        let (reports, report) = AsyncStream<Bool>.makeStream()
        // A task of its own does not hear of the cancellation.
        let answered = Task { for await _ in answers {} }
        let released = Task { for await _ in releases {} }
        jobs.start([
            MemberJob("awaited", isAwaited: true) {
                await answered.value
                hasEnded.withLock { $0 = Task.isCancelled }
            },
            MemberJob("stubborn", isAwaited: false) {
                await released.value
                report.yield(Task.isCancelled)
            },
        ])
        await jobs.stop { answer.finish() }
        #expect(hasEnded.withLock { $0 })
        release.finish()
        #expect(await reports.first { _ in true } == true)
    }

    @Test func `a job that comes after the stop does not run`() async {
        let jobs = RunningJobs()
        let hasRun = Mutex(false)
        await jobs.stop {}
        jobs.start([MemberJob("late", isAwaited: true) { hasRun.withLock { $0 = true } }])
        await jobs.stop {}
        #expect(!hasRun.withLock { $0 })
    }
}
