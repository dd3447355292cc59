internal import OrderedTasks
internal import RaftCore
internal import ReplicaCore

/// What the product's procedures have of a simulated node: its engine, its rows, its clock, and the other nodes.
///
/// It is `Sendable` because everything in a world runs on one thread.
///
/// Invariant: once the process has ended, every call fails, and nothing of the world is touched any more.
final class SimulatedServices: MemberServices, @unchecked Sendable {
    typealias Hash = QuickHash
    /// Takes the answer to a call. Only the first one counts.
    typealias Completion<Value> = @Sendable (Result<Value, Refusal>) -> Void

    unowned let process: Process
    let own: SiteNode
    let waits = Waits()
    private let executor: OrderedExecutor
    /// When the next event is due that lets time pass here.
    private var alarm = Instant.max
    private var calls: UInt64 = 0
    /// Receipts that were waited for, until their tasks take them.
    var receipts: [UploadID: [Publication.Receipt]] = [:]
    var gathering: [(upload: UploadID, call: UInt64)] = []
    /// The last state and time of a process that has ended.
    private(set) var ended: (state: ReplicatedState, now: Instant)?

    init(process: Process) {
        self.process = process
        executor = process.world.executor
        own = SiteNode(place: process.world.place, node: process.id)
    }

    var world: World { process.world }

    // MARK: Services

    var state: ReplicatedState { ended?.state ?? process.applier.replicated }
    var ledTerm: UInt64? { ended == nil && process.raft.role == .leader ? process.raft.term : nil }
    /// The two clocks never differ here.
    var clocks: ClockReading {
        let now = (ended?.now ?? world.now) * 1000
        return ClockReading(uptime: now, timeOfDay: now)
    }

    func start(_ work: @escaping @Sendable () async -> Void) -> Task<Void, Never> { executor.start(work) }

    func sleeps(_ time: Duration) async -> Bool {
        guard ended == nil else { return false }
        return await wait(nextCall(), for: time) == .late
    }

    func read<Value: Sendable>(
        _ body: @escaping @Sendable (borrowing any RowReader) throws -> Value
    ) async throws(Refusal) -> Value {
        // A read thread may be busy, and the state may change meanwhile.
        if ended == nil, world.dice.chance(perMille: 50) { _ = await sleeps(.microseconds(world.dice.below(20_000))) }
        guard ended == nil else { throw .stopping }
        do {
            let value = try body(process.rows)
            // The answer may be old when it arrives.
            if let bucket = world.bucket, !world.isCalm, bucket.dice.chance(perMille: 30) {
                _ = await sleeps(.microseconds(bucket.dice.below(1_500_000)))
                guard ended == nil else { throw Refusal.stopping }
            }
            return value
        } catch let refusal as Refusal {
            throw refusal
        } catch QueryError.refused(let refusal) {
            throw refusal
        } catch {
            world.fail("node \(process.id) cannot read its rows: \(error)")
            throw Refusal(.corrupted, "\(error)")
        }
    }

    func barrier(patience: Duration) async throws(Refusal) {
        guard ended == nil else { throw .stopping }
        let deadline = process.node.uptime(at: world.now) * 1_000 + patience.nanoseconds
        _ = try await ask { .read($0, until: deadline) }
    }

    /// Proposes at this node what only a leader proposes, and everything else at whoever leads.
    func propose(_ command: Command, patience: Duration) async throws(Refusal) -> Outcome {
        // The leader may stall between its look at the rows and its command, while a push names the chunks again.
        if case .bucket(_, .forget) = command, !world.isCalm, let stall = world.bucket?.dice.pick([0, 0, 500, 3_000]) {
            _ = await sleeps(.milliseconds(stall))
        }
        guard ended == nil else { throw .stopping }
        guard let leader = leads ? process : world.leaderProcess(knownTo: process), leads || command.author != .leader
        else { throw .notLeader }
        if case .site(let command) = command {
            if case .fence(let epoch, _) = command { hear(epoch) }
            world.note { "node \(self.process.id) proposes \(command.name)" }
        }
        let envelope = Envelope(time: leader.wallClock, command: command).encoded()
        let answer = try await ask(leader, patience: patience) { .command($0, envelope: envelope, isWrite: false) }
        guard case .outcome(let outcome) = answer else { preconditionFailure("a command was answered with \(answer)") }
        return outcome
    }

    func log(_ level: LogLevel, _ message: String, _ facts: [String: String]) {
        guard ended == nil else { return }
        world.note { "node \(self.process.id): \(message) \(facts.sorted { $0.key < $1.key }.map(\.value))" }
    }

    // MARK: The engine and the members

    func inspect<Value: Sendable>(_ body: @escaping @Sendable (borrowing Engine) -> Value) throws(Refusal) -> Value {
        guard ended == nil else { throw .stopping }
        return body(process.engine)
    }

    func ask(_ input: @escaping @Sendable (ReplicaCore.Ticket) -> Engine.Input) async throws(Refusal) -> Engine.Answer {
        guard ended == nil else { throw .stopping }
        return try await ask(process, patience: .seconds(3_600)) { ticket in
            let asked = input(ticket)
            guard let spares = process.spares, case .change(_, let change) = asked else { return asked }
            return .change(ticket, spares.proposes(change))
        }
    }

    func tell(_ input: Engine.Input) { if ended == nil { process.tell(input) } }

    func removeRepairMark() throws(Refusal) {
        guard ended == nil else { throw .stopping }
        if process.node.durable.last < process.committedBeforeRepair {
            world.fail("node \(process.id) ends its repair without entry \(process.committedBeforeRepair)")
        }
        process.node.lostLog = nil
        process.node.isMarked = false
    }

    func endpoint(of member: NodeID) -> String? { "node-\(member)" }

    func visit(_ newcomer: MemberAddress) async -> Incarnation? {
        try? await ask(newcomer.node, patience: .seconds(2)) { there throws(Refusal) in
            try there.inspect { _ in there.process.node.incarnation }
        }
    }

    /// The simulator does not model this check. `Tests/Acceptance/Bucket/last_copies.py` tests it with real nodes.
    func mayDropCache(_ member: NodeID, beside members: [NodeID], patience: Duration) -> Bool { true }

    func completeness(of member: NodeID, age: Duration, patience: Duration) async throws(Refusal) -> UInt64 {
        try await ask(member, patience: patience) { there throws(Refusal) in
            try await there.read { _ in there.process.missingChunks().isEmpty ? there.state.applied.revision : 0 }
        }
    }

    func askToForget(at member: NodeID, patience: Duration) async throws(Refusal) -> LogIndex {
        try await ask(member, patience: patience) { [own] there throws(Refusal) in
            try await LogRepair(node: there).forget(own.node, patience: patience)
        }
    }

    private func ask(
        _ target: Process, patience: Duration, _ input: (ReplicaCore.Ticket) -> Engine.Input
    ) async throws(Refusal) -> Engine.Answer {
        try await call(patience: patience, late: .outcomeUnknown) { _, reply in
            target.tell(input(target.waiting.add(.task(process.id, process.life, reply))))
        }
    }

    /// Asks a node of this cluster. The network may lose or repeat the question and the answer.
    func ask<Reply: Sendable>(
        _ member: NodeID, patience: Duration,
        _ question: @escaping @Sendable (SimulatedServices) async throws(Refusal) -> Reply
    ) async throws(Refusal) -> Reply {
        try await call(patience: patience) { [own] _, reply in
            let message = PlaneMessage.call { there in
                there.run { () throws(Refusal) in
                    try await question(there)
                } then: { result in
                    there.world.send(.call { _ in reply(result) }, member, own.node)
                }
            }
            world.send(message, own.node, member)
        }
    }

    // MARK: Tasks and their waits

    /// Runs a procedure. `then` hears its end, unless the process has ended before.
    func run<Value>(
        _ work: @escaping @Sendable () async throws(Refusal) -> Value, then: @escaping Completion<Value> = { _ in }
    ) {
        _ = start {
            do throws(Refusal) {
                let value = try await work()
                if self.ended == nil { then(.success(value)) }
            } catch {
                self.log(.debug, "a procedure gives up", ["reason": error.message])
                if self.ended == nil { then(.failure(error)) }
            }
        }
    }

    /// Begins something under a new number, and waits for its answer.
    func call<Value>(
        patience: Duration, late: ErrorCode = .unavailable, begin: (UInt64, @escaping Completion<Value>) -> Void
    ) async throws(Refusal) -> Value {
        guard ended == nil else { throw .stopping }
        let (call, answer) = (nextCall(), Late<Result<Value, Refusal>>())
        _ = await wait(call, for: patience) { begin(call) { [waits] in if waits.finish(call) { answer.value = $0 } } }
        guard let result = answer.value else { throw Refusal(late, "no answer came in time") }
        return try result.get()
    }

    /// A number that no other request of this node has, in any of its lives.
    func nextCall() -> UInt64 {
        calls += 1
        return UInt64(process.life) << 32 | calls
    }

    /// Time has passed.
    func due() {
        if alarm <= world.now { alarm = .max }
        waits.pass(to: world.now)
        if let next = waits.next { wake(at: next) }
    }

    /// Keeps the invariant.
    func end(at now: Instant) {
        guard ended == nil else { return }
        ended = (process.applier.replicated, now)
        waits.end()
    }

    func wait(_ call: UInt64, for time: Duration, begin: () -> Void = {}) async -> Waits.End {
        // Time always goes on: else a loop without a pause would never end.
        let end = world.now + max(time.nanoseconds / 1000, 1)
        return await waits.wait(call, until: end) {
            wake(at: end)
            begin()
        }
    }

    private func wake(at time: Instant) {
        guard time < alarm else { return }
        alarm = time
        world.schedule(.waitsDue(process.id, process.life), after: time - min(time, world.now))
    }
}

/// A value that comes later. It is `Sendable` because everything in a world runs on one thread.
private final class Late<Value>: @unchecked Sendable { var value: Value? }
