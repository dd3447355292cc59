internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// Work that belongs to no request. Requests for the same key join it, may leave, and share its outcome for a while.
final class SharedWork<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    typealias Outcome = Result<Value, any Error>

    /// One run of the work.
    struct Job: Sendable {
        let begun = NIODeadline.now()
        fileprivate let state = Watched<(outcome: Outcome, ended: NIODeadline, expires: NIODeadline)?>(nil)

        /// When it ended; nil while it runs.
        var ended: NIODeadline? { state.value?.ended }

        /// Nil at the deadline. The work goes on.
        func value(until deadline: NIODeadline? = nil) async throws -> Value? {
            try await state.wait(until: deadline) { $0 != nil }?.outcome.get()
        }
    }

    private let jobs = Mutex<(all: [Key: Job], running: Int)>(([:], 0))

    /// Returns the key's running or cached job. Starts one if there is none.
    ///
    /// - Parameter keeping: how long an outcome is remembered.
    func job(
        _ key: Key, keeping: @escaping @Sendable (Outcome) -> Duration = { _ in .zero },
        work: @escaping @Sendable () async throws -> Value
    ) throws -> Job {
        let job = Job()
        let known = try jobs.withLock { jobs -> Job? in
            if let known = jobs.all[key], known.state.value.map({ job.begun < $0.expires }) != false { return known }
            guard jobs.running < Limits.upstreamJobsMax else { throw Refusal.busy }
            if jobs.all.count >= Limits.rememberedJobsMax { jobs.all = jobs.all.filter { $1.ended == nil } }
            (jobs.all[key], jobs.running) = (job, jobs.running + 1)
            return nil
        }
        if let known { return known }
        Task {
            let outcome: Outcome
            do { outcome = .success(try await work()) } catch { outcome = .failure(error) }
            jobs.withLock { $0.running -= 1 }
            job.state.update { $0 = (outcome, .now(), .now() + TimeAmount(keeping(outcome))) }
        }
        return job
    }

    /// Lets the next request for this key begin anew.
    func forget(_ key: Key) { jobs.withLock { $0.all[key] = nil } }
}

extension Refusal {
    /// Too much work waits already.
    static var busy: Refusal {
        Refusal(
            .serviceUnavailable, "The gateway is waiting for \(Limits.upstreamJobsMax) answers. Try again.",
            headers: ["Retry-After": "1"])
    }
}
