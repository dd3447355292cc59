internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// Keeps this node complete: finds out which published chunks it lacks, fetches them, and tells the cluster how far it is.
///
/// It looks for chunks when it starts, after every publish, when a chunk turns out to be missing or damaged, and
/// regularly: a file may disappear at any time without notice. After a publish it looks only at the new version, and
/// otherwise at all files.
///
/// It tells the cluster about each change once: when the node has everything of a publish that it has not reported yet,
/// or has less than it reported.
///
/// Invariants:
/// 1. As soon as the node finds that something published is missing or damaged, it no longer calls itself complete.
/// 2. Only one look runs at a time, so the result of a later look replaces that of an earlier one.
final class CompletenessWatch: Sendable {
    private struct State {
        /// Versions that were found complete, with the number of bytes in their files.
        var whole: [ChunkSurvey.Version: UInt64] = [:]
        var generation: UInt64 = 0
        /// False before the first look has ended. It becomes false again when a file is missing or damaged: see (1).
        var hasSurveyed = false
        /// The lowest revision whose publish names something that is missing here.
        var firstLacking: UInt64?
        var missingBytes: UInt64 = 0
        var surveyed: UInt64 = 0
        /// Changes of models and losses of chunks so far, and how many of them the last survey knew: it counts only once it has ended.
        var changes: UInt64 = 1
        var surveyedChanges: UInt64 = 0
        /// The last look at all files, and when it began.
        var look: (began: NIODeadline, survey: ChunkSurvey)?

        var isStale: Bool { changes != surveyedChanges }
    }

    private let keeper: ChunkKeeper
    private let fetcher: Fetcher
    private let commands: any CommandPlane
    private let interval: UInt64
    private let logger: Logger
    private let state = Mutex(State())
    /// Keeps (2).
    private let turn = ByteBudget(bytes: 1)
    private let bells: AsyncStream<Void>
    private let bell: AsyncStream<Void>.Continuation

    init(keeper: ChunkKeeper, fetcher: Fetcher, commands: any CommandPlane, lookMilliseconds: UInt64, logger: Logger) {
        self.keeper = keeper
        self.fetcher = fetcher
        self.commands = commands
        interval = lookMilliseconds
        self.logger = logger
        (bells, bell) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    /// What a status says: `through` is nil while everything applied is here.
    var lacking: (through: UInt64?, missingBytes: UInt64) {
        state.withLock { state in
            if !state.hasSurveyed { return (0, 0) }
            if let first = state.firstLacking { return (first - 1, state.missingBytes) }
            return state.isStale ? (state.surveyed, 0) : (nil, 0)
        }
    }

    /// A version was published or deleted: look again. Never blocks.
    func modelsChanged() {
        state.withLock { $0.changes += 1 }
        bell.yield()
    }

    /// Forgets which versions are complete: a file is missing or damaged, or the rows were quarantined or are trusted
    /// again. Never blocks. Keeps (1).
    func everythingDoubted() {
        state.withLock { state in
            state.generation += 1
            state.whole.removeAll()
            state.hasSurveyed = false
            state.look = nil
            state.changes += 1
        }
        bell.yield()
    }

    /// A chunk is missing or damaged. Unless the node knew this already, it looks at all files again.
    func lost(_ id: ChunkID) async {
        do throws(HoldfastError) {
            let owners = try await keeper.readers.run { [keeper] () throws(HoldfastError) in
                // If its version was deleted and swept, the chunk is not missing.
                guard try keeper.isNamed(id) else { return [(UploadID, UInt64)]() }
                return try keeper.rows { rows in try Pins.owners(of: id, rows: rows) }
            }
            let isNews = state.withLock { state in
                owners.contains { state.whole[ChunkSurvey.Version(upload: $0.0, number: $0.1)] != nil }
            }
            guard isNews else { return }
            logger.warning(
                "A chunk of a model is missing or damaged. This node checks all the others.",
                metadata: ["chunk": "\(id)"])
            everythingDoubted()
        } catch {
            logger.warning(
                "This node could not check a missing chunk.", metadata: ["chunk": "\(id)", "error": "\(error)"])
        }
    }

    // MARK: Looking

    /// Returns the result of a look at all files that began at `since` or later. Uses the last look if it is recent
    /// enough, and otherwise looks again.
    func look(since: NIODeadline) async throws(HoldfastError) -> ChunkSurvey {
        try await turn.take(1)
        defer { turn.give(1) }
        let before = state.withLock { $0 }
        if let look = before.look, look.began >= since { return look.survey }
        let survey = try await survey(looksAgain: true)
        let lost = survey.lacks.filter { before.whole[$0.version] != nil }
        guard !lost.isEmpty else { return survey }
        logger.warning(
            "Chunks of models have disappeared from this disk. This node fetches them from the others.",
            metadata: ["versions": "\(lost.count)", "chunks": "\(lost.reduce(0) { $0 + $1.chunks })"])
        bell.yield()
        return survey
    }

    /// Looks at all files again and again until the task is cancelled.
    func lookRegularly() async {
        var pause = interval
        while !Task.isCancelled {
            do {
                try await Task.sleep(nanoseconds: pause * 1_000_000)
            } catch {
                return
            }
            let began = NIODeadline.now()
            do throws(HoldfastError) {
                if state.withLock({ $0.hasSurveyed }), !commands.isQuarantined { _ = try await look(since: began) }
            } catch {
                logger.notice("This node could not check whether it has all chunks.", metadata: ["error": "\(error)"])
            }
            let taken = UInt64(max((NIODeadline.now() - began).nanoseconds, 0) / 1_000_000)
            pause = max(interval, taken * ChunkLimits.lookShare)
        }
    }

    private func nextSurvey() async throws(HoldfastError) -> ChunkSurvey {
        try await turn.take(1)
        defer { turn.give(1) }
        return try await survey(looksAgain: false)
    }

    /// The caller must have taken the turn.
    private func survey(looksAgain: Bool) async throws(HoldfastError) -> ChunkSurvey {
        let before = state.withLock { $0 }
        let began = NIODeadline.now()
        let survey = try await keeper.survey(known: before.whole, looksAgain: looksAgain)
        state.withLock { state in
            guard before.generation == state.generation else { return }
            if looksAgain || before.whole.isEmpty { state.look = (began, survey) }
            state.whole = survey.whole
            state.hasSurveyed = true
            state.surveyed = survey.revision
            state.surveyedChanges = before.changes
            state.firstLacking = survey.lacks.first?.publishedRevision
            state.missingBytes = survey.missingBytes
        }
        return survey
    }

    // MARK: Completing

    /// Looks and fetches until the task is cancelled.
    func run() async {
        bell.yield()
        for await _ in bells {
            var pause = RetryPause()
            while !Task.isCancelled {
                if await completeOnce() { break }
                await pause.wait()
            }
        }
    }

    /// True when everything is here and the cluster knows it.
    private func completeOnce() async -> Bool {
        do throws(HoldfastError) {
            let survey = try await nextSurvey()
            try await tell(survey)
            // What rows name that are not to be relied on is not fetched; their return rings the bell.
            if commands.isQuarantined { return true }
            if survey.lacks.isEmpty { return state.withLock { !$0.isStale } }
            for lack in survey.lacks {
                // New publishes are looked at between two tries, so a version that nobody can give does not hold up the rest.
                _ = await fetcher.ensureList(
                    lack.version.upload, number: lack.version.number, from: [],
                    deadline: .now() + ChunkLimits.appliedWait)
                if Task.isCancelled { return false }
            }
            let after = try await nextSurvey()
            try await tell(after)
            return after.lacks.isEmpty && state.withLock { !$0.isStale }
        } catch {
            logger.warning(
                "This node cannot fetch its missing chunks now. It will try again.", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Proposes how far this node is, if the cluster does not know it yet.
    private func tell(_ survey: ChunkSurvey) async throws(HoldfastError) {
        // Nobody listens to a node that waits to be added, or was removed.
        guard commands.members.contains(commands.node) else { return }
        // Nobody may count on a node whose rows are not to be relied on.
        let through = commands.isQuarantined ? 0 : survey.through
        let isLower = survey.told.map { through < $0 } ?? false
        let isAdvance = survey.lastPublish > (survey.told ?? 0) && through > (survey.told ?? 0)
        guard isLower || isAdvance else { return }
        let command = Command.complete(
            node: commands.node, incarnation: commands.incarnation, through: through, rewound: survey.rewound)
        let outcome = try await commands.propose(command, deadline: .now() + ChunkLimits.fetchWait)
        if case .refused(let refusal) = outcome { throw ChunkFault.refused(refusal) }
    }
}
