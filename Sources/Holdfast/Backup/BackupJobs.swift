internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// A request for work that may take long. The caller repeats it until the answer is there.
struct Job<Input: Codable & Sendable>: Codable, Sendable {
    /// Chosen by the caller at random. A node that does not know it begins the work.
    var id: Identifier
    var repository: String
    var input: Input
}

/// How far a job is, or how it has ended.
struct JobState<Answer: Codable & Sendable>: Codable, Sendable {
    /// The error of the work is a part of the answer. As an error of the request, it would send the caller to another node.
    struct Failure: Codable, Sendable {
        var code: String
        var message: String
        var details: [String: String]

        var error: HoldfastError { HoldfastError(.init(rawValue: code) ?? .unavailable, message, details: details) }
    }

    var progress = BackupProgress()
    var answer: Answer?
    var failure: Failure?
}

extension Store {
    /// Has the leader do a job, and asks for it until it ends. A new leader begins the job again. The error of the work
    /// is in the result: this throws only if the leader does not tell.
    func job<Input, Answer>(
        _ request: Request<Job<Input>, JobState<Answer>>, _ input: Input, repository: String = "",
        progress: Backups.Progress? = nil
    ) async throws(HoldfastError) -> Result<Answer, HoldfastError> {
        let id = Identifier(.random(in: 1 ... .max), .random(in: 0 ... .max))
        let job = Job(id: id, repository: repository, input: input)
        while true {
            let state = try await router.call(request, job, deadline: deadline)
            if let failure = state.failure { return .failure(failure.error) }
            if let answer = state.answer { return .success(answer) }
            progress?(state.progress)
            if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
        }
    }
}

/// The jobs that callers have started on this node.
///
/// Invariants:
/// 1. At most `BackupLimits.jobsMax` jobs run.
/// 2. A job that nobody asks for is cancelled, and so is every job when the node stops leading.
final class BackupJobs: Sendable {
    private struct Entry {
        let task: Task<Void, Never>
        let meter: BackupMeter
        var askedAt = NIODeadline.now()
        var result: Result<any Sendable, HoldfastError>?
    }

    private struct Name: Hashable {
        let id: Identifier
        let request: String
    }

    private let entries = Mutex<[Name: Entry]?>([:])

    /// Begins the job if it is new, and waits a moment for its end.
    func ask<Answer>(
        _ id: Identifier, of request: String,
        _ work: @escaping @Sendable (BackupMeter) async throws(HoldfastError) -> Answer
    ) async throws(HoldfastError) -> JobState<Answer> {
        let name = Name(id: id, request: request)
        try entries.withLock { (entries) throws(HoldfastError) in
            guard let all = entries else { throw HoldfastError(.stopping) }
            guard all[name] == nil else { return }
            guard all.values.count(where: { $0.result == nil }) < BackupLimits.jobsMax else {
                throw HoldfastError(.overloaded, "The leader has too many commands about backups. Try again later.")
            }
            let meter = BackupMeter()
            let task = Task { [self] in
                let result: Result<any Sendable, HoldfastError>
                do throws(HoldfastError) {
                    result = .success(try await work(meter))
                } catch {
                    result = .failure(error)
                }
                // Whoever still asks for a cancelled job begins it again, here or at the next leader.
                let isCancelled = if case .failure = result { Task.isCancelled } else { false }
                self.entries.withLock { if isCancelled { $0?[name] = nil } else { $0?[name]?.result = result } }
            }
            entries?[name] = Entry(task: task, meter: meter)
        }
        let begun = ContinuousClock.now
        while true {
            let entry = entries.withLock { entries in
                entries?[name]?.askedAt = .now()
                return entries?[name]
            }
            var state = JobState<Answer>(progress: entry?.meter.now ?? BackupProgress())
            switch entry?.result {
            case .success(let answer): state.answer = answer as? Answer
            case .failure(let error):
                state.failure = .init(code: error.code.rawValue, message: error.message, details: error.details)
            case nil:
                let goesOn = entry != nil && begun.duration(to: .now) < BackupLimits.pollWait
                if goesOn, await Router.sleeps(.milliseconds(5)) { continue }
            }
            return state
        }
    }

    /// Keeps (2), and drops old answers.
    func review(leads: Bool) {
        let now = NIODeadline.now()
        let ending = entries.withLock { entries in
            var ended = entries?.filter { $0.value.result != nil }.sorted { $0.value.askedAt > $1.value.askedAt } ?? []
            ended = ended.enumerated().filter {
                $0 >= BackupLimits.jobsMax || now - $1.value.askedAt > BackupLimits.finishedWait
            }.map(\.1)
            for (name, _) in ended { entries?[name] = nil }
            return entries?.values.filter {
                $0.result == nil && (!leads || now - $0.askedAt > BackupLimits.abandonedWait)
            } ?? []
        }
        for entry in ending { entry.task.cancel() }
    }

    /// Cancels all jobs, waits for their end, and takes no more.
    func stop() async {
        let tasks = entries.withLock { exchange(&$0, with: nil) }?.values.map(\.task) ?? []
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }
}
