import OrderedTasks
import Testing

@testable import ReplicaCore

/// A node of one of two sites, for a procedure: both sites have real rows, time passes when the test says so, and the
/// test decides who leads, what is refused and whether the other site answers.
///
/// It is `Sendable` because everything in a test runs on one thread.
final class ScriptedSite: SiteServices, @unchecked Sendable {
    typealias Hash = QuickHash

    var pair: SitePair
    let place: Int
    /// The term in which this node leads; nil if it does not lead.
    var ledTerm: UInt64? = 1
    /// The other site does not answer.
    var isSilent = false
    /// How long an answer to a poll is on its way.
    var answerTime = Duration.zero
    /// Why a command is refused here, if so.
    var refusal: (SiteCommand) -> Refusal? = { _ in nil }
    /// All that was proposed, the refused ones too.
    private(set) var proposed: [SiteCommand] = []
    private(set) var heardEpoch: UInt64 = 0

    private let executor = OrderedExecutor()
    private let waits = Waits()
    /// In nanoseconds.
    private var time: UInt64 = 1_000_000_000_000
    private var calls: UInt64 = 0

    init(_ pair: SitePair, at place: Int) {
        self.pair = pair
        self.place = place
    }

    // MARK: The test's side

    /// Lets time pass, and everything happen that is due.
    func run(_ duration: Duration) {
        let end = time + duration.nanoseconds
        executor.drain()
        while let next = waits.next, next <= end {
            time = max(time, next)
            waits.pass(to: time)
            executor.drain()
        }
        time = end
    }

    /// Runs a procedure to its end; nil if it is not over in time.
    func result(
        within patience: Duration, of procedure: @escaping @Sendable () async throws(Refusal) -> Void
    ) -> Result<Void, Refusal>? {
        final class Box: @unchecked Sendable { var result: Result<Void, Refusal>? }
        let box = Box()
        _ = start {
            do throws(Refusal) {
                box.result = .success(try await procedure())
            } catch {
                box.result = .failure(error)
            }
        }
        run(patience)
        return box.result
    }

    /// The node stops: every task ends.
    func stop() {
        waits.end()
        executor.drain()
        #expect(executor.running == 0)
    }

    // MARK: Services

    var state: ReplicatedState { pair.sites[place].replica.applier.replicated }
    var clocks: ClockReading { ClockReading(uptime: time, timeOfDay: time) }
    var endpoints: [String] { pair.sites[place].peer.endpoints }
    var keys: SiteKeys { SiteKeys() }

    func start(_ work: @escaping @Sendable () async -> Void) -> Task<Void, Never> { executor.start(work) }

    func sleeps(_ duration: Duration) async -> Bool {
        calls += 1
        return await waits.wait(calls, until: time + max(duration.nanoseconds, 1_000)) == .late
    }

    func read<Value: Sendable>(
        _ body: @escaping @Sendable (borrowing any RowReader) throws -> Value
    ) async throws(Refusal) -> Value {
        do {
            return try body(pair.sites[place].replica.rows)
        } catch {
            throw Refusal(.corrupted, "\(error)")
        }
    }

    func barrier(patience: Duration) async throws(Refusal) {}

    func propose(_ command: Command, patience: Duration) async throws(Refusal) -> Outcome {
        if case .site(let command) = command {
            proposed.append(command)
            if let refusal = refusal(command) { return .refused(refusal) }
        }
        pair.sites[place].replica.time = time / 1_000_000
        do {
            return try pair.sites[place].run(command)
        } catch {
            throw Refusal(.corrupted, "\(error)")
        }
    }

    func log(_ level: LogLevel, _ message: String, _ facts: [String: String]) {}
    func hear(_ epoch: UInt64) { heardEpoch = max(heardEpoch, epoch) }

    // MARK: The other site

    func answer(to poll: SitePoll, from peer: SitePeer) async throws(Refusal) -> SitePollAnswer {
        let answer = try ask { site in
            let view = try SiteView(loading: site.replica.rows)
            let answer = try SiteAnswer(
                to: poll.report, bytesMax: poll.bytesMax, as: view, own: try site.report,
                relation: try site.relation(of: poll.report.position), rows: site.replica.rows)
            return SitePollAnswer(answer: answer, endpoints: site.peer.endpoints, heldBytes: 0)
        }
        if answerTime > .zero, await !sleeps(answerTime) { throw Refusal(.unavailable, "the node stops") }
        return answer
    }

    func hashes(after revisions: [UInt64], at peer: SitePeer) async throws(Refusal) -> [Digest] {
        try ask { site in try revisions.map { try FeedReader.hash(after: $0, rows: site.replica.rows) ?? .zero } }
    }

    private func ask<Answer>(_ question: (TestSite) throws -> Answer) throws(Refusal) -> Answer {
        guard !isSilent else { throw Refusal(.unavailable, "the other site is silent") }
        do {
            return try question(pair.sites[1 - place])
        } catch {
            throw Refusal(.corrupted, "\(error)")
        }
    }

    // No test of these publishes versions or seeds.

    private static var isNotScripted: Refusal { Refusal(.incompatible, "the test does not script this") }

    func chunks(
        of upload: UploadID, number: UInt64, from first: UInt64, at peer: SitePeer
    ) async throws(Refusal) -> [ChunkID] { throw Self.isNotScripted }
    func uploads(at peer: SitePeer) async throws(Refusal) -> SiteUploads { throw Self.isNotScripted }
    func seedTarget(for report: SiteReport, at peer: SitePeer) async throws(Refusal) -> SeedTarget {
        throw Self.isNotScripted
    }
    func seedOffers(on request: SeedRowsRequest, at peer: SitePeer) async throws(Refusal) -> [SeedOffer] {
        throw Self.isNotScripted
    }
    func gather(_ chunks: [ChunkID], from peer: SitePeer, isEarly: Bool) async throws(Refusal) {
        throw Self.isNotScripted
    }
    func receipts(for upload: UploadID, count: UInt64) async throws(Refusal) -> [Publication.Receipt] {
        throw Self.isNotScripted
    }
    func pin(_ chunks: [ChunkID]) -> any Sendable { chunks }
}
