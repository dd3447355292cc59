internal import Dispatch
package import NIOCore
internal import NIOPosix
package import ReplicaCore
package import Storage
internal import Synchronization

/// Hashes the chunks of all transfers of a process, as many on one core as the processor allows.
///
/// Full lanes take hardly longer than one stream. So in a fast transfer, a chunk may wait a moment for the next ones.
///
/// Invariant: while a job waits, at least one worker runs.
package final class HashLanes: Sendable {
    private struct Job {
        var hash: SHA256
        var rest: ByteBuffer
        /// Until then, it may wait for other jobs.
        var patientUntil = NIODeadline.distantPast
        let done: @Sendable (SHA256) -> Void
    }

    private struct State {
        var waiting = CircularBuffer<Job>()
        var unfinished = 0
        var workers = 0
        var sleepers = 0
        var rate = RecentRate()
        /// At the recent rate, the next job should have come by then.
        var nextDue = NIODeadline.distantPast
    }

    package static let shared = HashLanes()
    private static let sliceBytes = 128 << 10
    /// The longest wait for the next job, and for all of them. Below this many bytes a second, no job waits.
    private static let gapMax = TimeAmount.milliseconds(SHA256.lanes > 2 ? 70 : 20)
    private static let waitMax = TimeAmount.milliseconds(300)
    private static let rateMin = 30e6

    private let workersMax = TransferThreads.ofProcess
    /// They never wait for a disk.
    private let threads: WorkThreads
    private let arrivals = DispatchSemaphore(value: 0)
    private let state = Mutex(State())

    private init() { threads = WorkThreads(count: workersMax) }

    /// The SHA-256 of these bytes, also for a cancelled task.
    ///
    /// - Parameter mayWait: other chunks are probably on their way, and do not wait for this one.
    package func digest(of bytes: ByteBuffer, mayWait: Bool = false) async -> Digest {
        var hashes = await adding([(SHA256(), bytes)], mayWait: mayWait && bytes.readableBytes > Self.sliceBytes)
        return hashes[0].finish()
    }

    /// Each hash with its bytes added. They all begin together.
    package func adding(_ work: [(hash: SHA256, bytes: ByteBuffer)], mayWait: Bool = false) async -> [SHA256] {
        guard !work.isEmpty else { return [] }
        let results = Mutex((hashes: work.map(\.hash), left: work.count))
        return await withCheckedContinuation { caller in
            let jobs = work.indices.map { index in
                Job(hash: work[index].hash, rest: work[index].bytes) { hash in
                    results.withLock { results in
                        results.hashes[index] = hash
                        results.left -= 1
                        if results.left == 0 { caller.resume(returning: results.hashes) }
                    }
                }
            }
            submit(jobs, mayWait: mayWait)
        }
    }

    private func submit(_ jobs: [Job], mayWait: Bool) {
        let (added, wakes) = state.withLock { state in
            let now = NIODeadline.now()
            for var job in jobs {
                if state.rate.add(job.rest.readableBytes, now: now) > Self.rateMin, mayWait {
                    job.patientUntil = now + Self.waitMax
                }
                state.waiting.append(job)
            }
            state.unfinished += jobs.count
            let gap = 1.5e9 * Double(ModelLimits.chunkBytesMax) / max(state.rate.add(0, now: now), Self.rateMin)
            state.nextDue = now + min(.nanoseconds(Int64(gap)), Self.gapMax)
            let added = max(min((state.unfinished - 1) / SHA256.lanes + 1, workersMax) - state.workers, 0)
            state.workers += added
            return (added, state.sleepers > 0)
        }
        if wakes { arrivals.signal() }
        for _ in 0..<added { threads.pool.submit { _ in self.work() } }
    }

    private func work() {
        TransferThreads.giveWay()
        var jobs: [Job] = []
        while true {
            let finished = jobs.filter { $0.rest.readableBytes == 0 }.map { ($0.hash, $0.done) }
            jobs.removeAll { $0.rest.readableBytes == 0 }
            let pause = state.withLock { state -> TimeAmount? in
                state.unfinished -= finished.count
                while jobs.count < SHA256.lanes, let job = state.waiting.popFirst() { jobs.append(job) }
                if jobs.isEmpty { state.workers -= 1 }
                let end = jobs.reduce(state.nextDue) { min($0, $1.patientUntil) }
                guard !jobs.isEmpty, jobs.count < SHA256.lanes, .now() < end else { return nil }
                state.sleepers += 1
                return end - .now()
            }
            for (hash, done) in finished { done(hash) }
            guard let shortest = jobs.map(\.rest.readableBytes).min() else { return }
            if let pause {
                _ = arrivals.wait(timeout: .now() + .nanoseconds(Int(pause.nanoseconds)))
                state.withLock { $0.sleepers -= 1 }
                continue
            }
            let count = min(shortest, Self.sliceBytes)
            var hashes = jobs.map(\.hash)
            Self.withAddresses(of: jobs[...]) { SHA256.update(each: &hashes, from: $0, count: count) }
            for index in jobs.indices {
                jobs[index].hash = hashes[index]
                jobs[index].rest.moveReaderIndex(forwardBy: count)
            }
        }
    }

    private static func withAddresses(
        of jobs: ArraySlice<Job>, after known: [UnsafeRawPointer?] = [], _ body: ([UnsafeRawPointer?]) -> Void
    ) {
        guard let first = jobs.first else { return body(known) }
        first.rest.withUnsafeReadableBytes {
            withAddresses(of: jobs.dropFirst(), after: known + [$0.baseAddress], body)
        }
    }
}
