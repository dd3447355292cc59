internal import RaftCore
internal import ReplicaCore
internal import Storage

/// One life of a node: the engine of the product, the real state machine and the real log store, on a simulated machine. It carries out what the engine
/// says, over simulated disks, threads and time, and decides nothing itself.
final class Process {
    /// Who waits for an answer of the engine.
    enum Caller {
        case command(Ticket)
        case read(ReadRequest)
        /// A task of a node, in one of its lives.
        case task(NodeID, UInt32, SimulatedServices.Completion<Engine.Answer>)
    }

    unowned let world: World
    unowned let node: SimulatedNode
    let life: UInt32
    let log: LogStore
    var engine: Engine
    var waiting = Waiting<Caller>()
    private var outputs: [Engine.Output] = []
    private var isCarryingOut = false
    private var isTurnScheduled = false

    var applier: Applier
    /// Rows as this process reads them; a crash goes back to `node.durableRows`.
    var rows: SimulatedRows
    /// The last index that the log held at the start: nothing is swept before it is applied.
    let startIndex: LogIndex

    /// Operations that wait for the log, and those that are being written.
    var queued: [LogOperation] = []
    var batch: [LogOperation]?
    var batchSequence: UInt64?
    /// Writes begun; names the wait for the disk in progress.
    var batches: UInt64 = 0
    var isHeaderFlushDue = false
    var isLogRetryDue = false

    /// What the apply thread has to do, and what it does now.
    var applyQueue: [CommittedEntry] = []
    var isApplying = false
    var sweep = SweepSchedule()
    /// Fetched rows are put in force once everything before them is applied.
    var isInstallDue = false
    /// The rows that are being flushed.
    var flushing: (rows: SimulatedRows, index: LogIndex)?

    /// The checkpoint that is being fetched, or is here.
    var incoming: Checkpoint?
    /// The newest checkpoint of this node's rows.
    var kept: Checkpoint?
    /// What the checkpoint that is being made must include.
    var wantedIndex: LogIndex = 0

    var publishes: [PublishRun] = []
    var fetching: Set<ChunkID> = []
    /// Whether this node lacks published chunks; nil while it has not looked.
    var lacksChunks: Bool?
    private(set) lazy var services = SimulatedServices(process: self)
    /// The part in a pair of sites; nil in a cluster by itself.
    private(set) var site: SimulatedSite?
    /// Nil in a world without spares.
    private(set) var spares: SimulatedSpares?

    /// Which nodes have said what they remember of this one, and what it told them.
    var told: Set<NodeID> = []
    var words: [NodeID: (life: UInt32, remembered: Remembered, term: Term)] = [:]
    private var isRecalling: Bool
    /// Changes of the members that an operator has asked of this node, and waits for.
    var changesUnderWay = 0

    /// What the checkers saw last.
    var seenCommit: LogIndex
    var committedBeforeRepair: LogIndex = 0
    var seenLeadership: Leadership

    init(
        world: World, node: SimulatedNode, log: LogStore, raft: consuming Raft, applier: Applier, rows: SimulatedRows
    ) {
        self.world = world
        self.node = node
        self.log = log
        life = node.life
        startIndex = raft.lastIndex
        isRecalling = raft.isRecalling
        seenCommit = raft.commitIndex
        seenLeadership = raft.leadership
        engine = Engine(
            raft: raft, state: applier.replicated, memory: node.memory, settings: world.climate.engine,
            firstContext: node.id << 48 | UInt64(node.life) << 32)
        self.applier = applier
        self.rows = rows
        // They are made now: the end of the world uses them, and can make nothing any more.
        let services = self.services
        if world.hasSpares { spares = SimulatedSpares(services) }
        if let sites = world.sites { site = SimulatedSite(services, of: sites) }
    }

    var id: NodeID { node.id }
    var raft: Raft { _read { yield engine.raft } }
    var appliedIndex: LogIndex { applier.state.index }

    /// Whether this process has ended, perhaps in the middle of what it was doing.
    var isOver: Bool { node.life != life }

    // MARK: Turns

    /// Gives the engine one input, and carries out what it says.
    func take(_ input: consuming Engine.Input) {
        guard !isOver else { return }
        engine.step(input, now: node.uptime(at: world.now) * 1_000, into: &outputs)
        guard !isCarryingOut else { return }
        isCarryingOut = true
        var next = 0
        while next < outputs.count, !isOver {
            let output = outputs[next]
            next += 1
            carryOut(output)
        }
        outputs.removeAll(keepingCapacity: true)
        isCarryingOut = false
    }

    /// Gives the engine the only input of an event.
    func tell(_ input: consuming Engine.Input) {
        take(input)
        turn()
    }

    /// Ends the turn if there is something to end: now, or soon where turns gather events.
    func turn() {
        guard !isOver, !isCarryingOut, engine.isTurnDue else { return }
        guard world.climate.turnDelay > 0 else { return endTurn() }
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        world.schedule(.turn(id, life), after: world.climate.turnDelay)
    }

    func endTurn() {
        isTurnScheduled = false
        guard !isOver else { return }
        if isRecalling, !raft.isRecalling {
            isRecalling = false
            guard world.mayVote(self) else { return }
        }
        take(.endOfTurn)
        guard !isOver else { return }
        world.observe(self)
        turn()
    }

    private func carryOut(_ output: Engine.Output) {
        switch output {
        case .send(let message): send(message)
        case .write(let operation): write(operation)
        case .apply(let entries): apply(entries)
        case .answer(let ticket, let answer): self.answer(waiting.take(ticket), answer)
        case .serve(let tickets): for ticket in tickets { serve(waiting.take(ticket)) }
        case .readLog(let node, let first, let last, let bytesMax):
            world.schedule(
                .logRead(id, life, for: node, first: first, through: last, bytesMax: bytesMax), after: 300)
        case .alarm(let delay): world.schedule(.alarm(id, life), after: delay / 1_000)
        case .leadership(let leadership): if leadership.role != .leader { publishes.removeAll() }
        case .flushRows(let index): flushRows(index)
        case .tellLogFloor(let index): tellOthers(.logFloor(index))
        case .makeCheckpoint(_, let index): makeCheckpoint(atLeast: index)
        case .discardCheckpoint(let index): discardCheckpoint(index)
        case .fetch(let message): fetchSnapshot(message)
        // What comes is dropped when it is here.
        case .cancelFetch: break
        case .dropFetched: incoming = nil
        case .install:
            isInstallDue = true
            startApplying()
        case .installEnded: break
        case .refuseSnapshot(let index, let isBad, let leader):
            world.send(.snapshotRefused(index, isBad: isBad), id, leader)
        case .note(let note): self.note(note)
        }
    }

    private func note(_ note: Engine.Note) {
        switch note {
        case .setBack:
            node.isMarked = true
            repairLog()
        case .impossible(let message, let why):
            world.fail("node \(id) refuses a \(message.kind) of \(message.from): \(why)")
        default: world.note { "node \(self.id): \(note)" }
        }
    }

    private func send(_ message: Message) {
        // A follower passes a read on that another one asked of it. The product's connections take no message that names another sender than theirs.
        guard message.from == id || message.kind == .transferLeadership else { return }
        if let objection = node.durable.objection(to: message) { world.fail(objection) }
        if message.kind == .installSnapshot, let snapshot = message.snapshot {
            world.schedule(.snapshotOverdue(id, life, to: message.to, snapshot.index), after: 4_000_000)
        }
        if !world.send(message) { take(.undelivered(message.to)) }
    }

    func tellOthers(_ message: PlaneMessage) {
        for other in raft.confState.members where other != id { world.send(message, id, other) }
    }

    // MARK: Events

    func tick() {
        askForMemories()
        engine.reachable = Set(raft.confState.members.filter { $0 != id && world.isConnected(id, $0) })
        // A log that waits for room waits for its disk too.
        let wait = batch != nil ? 2 * batches : isLogRetryDue ? 2 * batches + 1 : 0
        tell(.tick(diskWait: wait, lacksChunks: lacksChunks))
    }

    func receive(_ message: Message) {
        guard hears(message) else { return }
        spares?.hears(message)
        tell(.message(message))
    }

    func readLog(for target: NodeID, first: LogIndex, through last: LogIndex, bytesMax: Int) {
        var entries: [Entry] = []
        do throws(LogError) {
            entries = try log.read(from: first, to: last, bytesMax: bytesMax)
        } catch {
            world.note { "node \(self.id) cannot read its log from \(first): \(error)" }
        }
        tell(.logRead(for: target, first: first, entries))
    }

    func repairLog() {
        committedBeforeRepair = world.committed
        services.run { [services] () throws(Refusal) in try await LogRepair(node: services).run() }
    }

    /// Hands leadership to a member.
    func transfer(to node: NodeID) {
        tell(.transfer(waiting.add(.command(.nobody)), to: node))
    }
}
