internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

/// Carries out what a member's engine says, and tells the engine what happens: the shell around `Engine`, on the control loop. It decides nothing,
/// except how soon a follower hands entries to its apply thread (`HeldEntries`). To the engine, that thread is only slower.
///
/// Everything that arrives together is one turn: frames of all sockets that were readable, ticks, word from other threads. The end of the turn is asked
/// for once, behind them.
///
/// `@unchecked Sendable`: every variable is touched only on `loop`.
final class Replica: @unchecked Sendable {
    let loop: any EventLoop
    let log: LogStore
    let logger: Logger
    let figures: NodeFigures
    let replies: ReplyQueue
    let peers: Peers
    /// What the rows say, and what this node has found out about itself.
    let state: MemberState
    let inbox: Inbox
    let applyLane: ApplyLane
    let readLane: ReadLane
    let scanLane: ReadLane
    let shelf: SnapshotShelf
    let fetch: SnapshotFetch
    private let flushLane: Lane<LogIndex>
    /// Bytes of log kept at most, in whole segments.
    private let logBytesMax: UInt64

    private(set) var engine: Engine
    private var outputs: [Engine.Output] = []
    private var isCarryingOut = false
    private var isTurnScheduled = false
    var waiting = Waiting<Caller>()
    /// Commands that also read, and wait while too many of these are under way.
    var readingCommands = ReadingCommands()
    /// Commands that were taken since the last turn, for the metric.
    var taken = 0

    /// Committed entries that wait for more, at a follower where nobody reads.
    private var held = HeldEntries()
    /// Until then more reads are expected, so no entries are held.
    private var readersEnd = NIODeadline.distantPast

    /// Why nothing is answered from the rows here; nil as a rule.
    private var quarantine: HoldfastError?
    /// Why this node can acknowledge nothing more; nil as a rule.
    private var disability: HoldfastError?

    /// The state snapshot that is being fetched or installed here.
    var incoming = IncomingSnapshot()
    /// When the log last mentioned each member's impossible messages.
    private var lastImpossible: [NodeID: NIODeadline] = [:]

    init(
        raft: consuming Raft, memory: MemberMemory, settings: Engine.Settings, logBytesMax: UInt64, log: LogStore,
        rows: RowStore, applyLane: ApplyLane, readLane: ReadLane, scanLane: ReadLane, replies: ReplyQueue, peers: Peers,
        state: MemberState, shelf: SnapshotShelf, fetch: SnapshotFetch, inbox: Inbox, figures: NodeFigures,
        logger: Logger
    ) {
        loop = inbox.loop
        self.log = log
        self.applyLane = applyLane
        self.readLane = readLane
        self.scanLane = scanLane
        self.replies = replies
        self.peers = peers
        self.state = state
        self.shelf = shelf
        self.fetch = fetch
        self.inbox = inbox
        self.figures = figures
        self.logger = logger
        self.logBytesMax = logBytesMax
        engine = Engine(
            raft: raft, state: state.now.replicated, memory: memory, settings: settings,
            firstContext: UInt64.random(in: 1...(.max)) & ~0xFFFF_FFFF)
        flushLane = Lane("hf-flush") { indexes in
            // One flush covers every index that waits.
            let newest = indexes.max()
            var flushed: LogIndex?
            do throws(RowStoreError) {
                try rows.flush()
                flushed = newest
            } catch {
                logger.error("This node could not save its database to disk.", metadata: ["error": "\(error)"])
            }
            inbox.post { [flushed] in $0.replica.take(.flushed(through: flushed)) }
        }
    }

    // MARK: What others may see

    var raft: Raft { _read { yield engine.raft } }
    var appliedIndex: LogIndex { engine.appliedIndex }
    var isStopped: Bool { engine.condition.isStopped }
    var isDraining: Bool { engine.condition.isDraining }
    /// Whether nobody waits for this replica any more.
    var isQuiet: Bool { engine.isQuiet && readingCommands.isEmpty }

    /// The voter that would take over best now.
    var successor: NodeID? {
        engine.reachable = peers.connected
        return engine.successor
    }

    /// What this node remembers about the other members.
    var memory: MemberMemory {
        _read { yield engine.memory }
        _modify { yield &engine.memory }
    }

    /// The highest epoch of a site that this node has heard of since its start.
    var heardEpoch: UInt64 {
        get { engine.heardEpoch }
        set { engine.heardEpoch = newValue }
    }

    /// Why this node takes nothing new, if so.
    var refusalOfWork: HoldfastError? { engine.refusal.map { error($0) } }

    // MARK: Turns

    /// Gives the engine one input, and carries out what it says.
    func take(_ input: consuming Engine.Input) {
        engine.step(input, now: NIODeadline.now().uptimeNanoseconds, into: &outputs)
        // What is carried out may lead to another input at once: its outputs come behind the others.
        guard !isCarryingOut else { return }
        isCarryingOut = true
        var next = 0
        while next < outputs.count {
            let output = outputs[next]
            next += 1
            carryOut(output)
        }
        outputs.removeAll(keepingCapacity: true)
        isCarryingOut = false
        if !held.isEmpty, !isIdleFollower { applyHeld() }
        if engine.isTurnDue { turn() }
    }

    /// Asks for the end of the turn: once all sockets that are readable now have been read, so that their frames share it.
    func turn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        loop.execute { self.endTurn() }
    }

    private func endTurn() {
        isTurnScheduled = false
        guard !isStopped else { return replies.flush() }
        if !readingCommands.isEmpty { proposeReading() }
        if taken > 0 {
            figures.proposals.increment(by: taken)
            taken = 0
        }
        take(.endOfTurn)
        peers.flush()
        replies.flush()
    }

    /// One tick of the clock: a heartbeat interval.
    func tick(lacksChunks: Bool?) {
        engine.reachable = peers.connected
        take(.tick(diskWait: log.flushStarted, lacksChunks: lacksChunks))
    }

    /// Looks after the length of the log; called about once a second.
    func care() {
        take(.care(writtenBytes: log.figures.writtenBytes, bytesPoint: log.point(keepingBytes: logBytesMax)))
    }

    // MARK: Carrying out

    private func carryOut(_ output: Engine.Output) {
        switch output {
        case .send(let message):
            // Keeps (6) of `Relocation`. Consensus may lose any message.
            let isVote = message.kind == .requestVote || message.kind == .requestVoteResponse
            if isVote, peers.witnesses.areAwaited(among: raft.confState.voters) { return }
            // Consensus waits only for one election timeout, and a slow member may remember what this disk has lost.
            let isPreVote = message.kind == .requestPreVote || message.kind == .requestPreVoteResponse
            if isVote || isPreVote, state.now.standing == .started { return }
            if !peers.send(message) { take(.undelivered(message.to)) }
        case .write(let operation): log.submit(operation)
        case .apply(let entries): apply(entries)
        case .answer(let ticket, let answer): self.answer(waiting.take(ticket), answer)
        case .serve(let tickets): serve(tickets)
        case .readLog(let node, let first, let last, let bytesMax):
            readLog(for: node, from: first, to: last, bytesMax: bytesMax)
        case .alarm(let delay):
            loop.assumeIsolated().scheduleTask(in: .nanoseconds(Int64(delay))) { self.take(.alarm) }
        case .leadership(let leadership):
            figures.leaderChanges.increment()
            inbox.member?.leadershipChanged(leadership)
        case .flushRows(let index): flushLane.submit(index)
        case .tellLogFloor(let index): peers.sendLogFloor(index)
        case .makeCheckpoint(let node, let index): makeCheckpoint(for: node, atLeast: index)
        case .discardCheckpoint(let index): shelf.discard(at: index)
        case .fetch(let message): fetchSnapshot(message)
        case .cancelFetch: incoming.task?.cancel()
        case .dropFetched: dropFetched()
        case .install:
            applyHeld()
            installSnapshot()
        case .installEnded: installEnded()
        case .refuseSnapshot(let index, let isBad, let leader):
            peers.sendSnapshotRefusal(SnapshotRefusal(index: index, isBad: isBad), to: leader)
        case .note(let note): self.note(note)
        }
    }

    private func readLog(for node: NodeID, from first: LogIndex, to last: LogIndex, bytesMax: Int) {
        readLane.submit { [log, logger, inbox] _, _ in
            var entries: [Entry] = []
            do {
                entries = try log.read(from: first, to: last, bytesMax: bytesMax)
            } catch {
                logger.error("This node could not read its log.", metadata: ["index": "\(first)", "error": "\(error)"])
            }
            inbox.post { [entries] in $0.replica.take(.logRead(for: node, first: first, entries)) }
        }
    }

    private func note(_ note: Engine.Note) {
        switch note {
        case .impossible(let message, let why): impossible(message, why)
        case .contradiction(let entry, let leader): inbox.member?.contradicted(entry, by: leader)
        case .setBack(let remembered): inbox.member?.wasSetBack(remembered)
        case .otherMembers(let members, let found):
            inbox.member?.fault.report(
                HoldfastError(
                    .unavailable,
                    "The copied data names the members \(found.everyone), but this node knows \(members.everyone). Restart the node."
                ))
        case .prefers(let node):
            figures.handOvers.increment()
            logger.notice(
                "This leader lacks chunks of models, so it hands over to a node that has them.",
                metadata: ["to": "\(node)"])
            inbox.member?.parts.events.note(
                kind: "hand-over", "Node \(raft.id) hands the leadership to node \(node).",
                reasons: ["Node \(raft.id) lacks parts of models, and node \(node) has them."], isAutomatic: true)
        case .snapshotRefused(let node, let index, let isBad):
            logger.notice(
                "A follower could not install a snapshot.",
                metadata: ["node": "\(node)", "index": "\(index)", "bad": "\(isBad)"])
        case .installed(let state, let time):
            logger.notice(
                "This node caught up from a snapshot.",
                metadata: [
                    "index": "\(state.index)", "revision": "\(state.revision)", "milliseconds": "\(time / 1_000_000)",
                ])
        case .compacted(let index):
            logger.debug("This node removed old entries from its log.", metadata: ["through": "\(index)"])
        case .absent(let nodes):
            logger.notice(
                "The leader stops keeping old log entries for some nodes. They will catch up from a snapshot.",
                metadata: ["nodes": "\(nodes)"])
        }
    }

    /// Reports a message that was ignored. A faulty member may send such messages without end, so there is one line a minute for each member, and one
    /// for all strangers.
    private func impossible(_ message: Message, _ why: String) {
        figures.malformedFrames.increment()
        let now = NIODeadline.now()
        let sender = raft.confState.members.contains(message.from) ? message.from : noNode
        if let last = lastImpossible[sender], now - last < .minutes(1) { return }
        lastImpossible[sender] = now
        logger.error(
            "Another node sends invalid messages. This node ignores them.",
            metadata: [
                "node": "\(message.from)", "kind": "\(message.kind)", "term": "\(message.term)",
                "index": "\(message.index)", "reason": "\(why)",
            ])
    }

    // MARK: Entries that wait

    /// Whether this node only follows, and nobody waits for its engine.
    private var isIdleFollower: Bool { raft.role == .follower && waiting.count == 0 && engine.refusal == nil }

    /// Somebody reads or begins to watch here: from now on, entries are applied at once.
    func noteReader() {
        readersEnd = .now() + .nanoseconds(Limits.heldReadGap)
        applyHeld()
    }

    private func apply(_ entries: [Entry]) {
        guard isIdleFollower, readersEnd < .now(), inbox.member?.watches.isEmpty == true else {
            applyHeld()
            return applyLane.submit(entries)
        }
        let isFirst = held.isEmpty
        guard held.append(entries) else { return applyHeld() }
        if isFirst { loop.assumeIsolated().scheduleTask(in: .nanoseconds(Limits.heldTimeMax)) { self.applyHeld() } }
    }

    private func applyHeld() {
        if !held.isEmpty { applyLane.submit(held.removeAll()) }
    }

    // MARK: The state of this node

    /// The log or the rows have failed: callers hear it now, and a leader hands over.
    func disable(_ error: HoldfastError) {
        if disability == nil { disability = error }
        take(.fail)
    }

    /// The rows here are not to be relied on, for this reason; nil when they are again.
    func setQuarantine(_ reason: HoldfastError?) {
        // Callers are told the old reason or the new one.
        quarantine = reason ?? quarantine
        take(.quarantine(reason != nil))
    }

    /// Stops taking inputs; callers that wait are told that their outcome is unknown.
    func stop() {
        take(.stop)
        incoming.task?.cancel()
        for waiting in readingCommands.removeAll() { waiting.reply.fail(error(.stopping)) }
    }

    /// Ends the flush thread; what is queued is flushed first.
    func stopFlushing() { flushLane.stop() }

    /// What a caller is told instead of an answer.
    func error(_ failure: Engine.Failure) -> HoldfastError {
        switch failure {
        case .quarantined:
            quarantine ?? HoldfastError(.unavailable, "This node is quarantined and serves nothing. Ask another node.")
        case .failed: HoldfastError(.unavailable, disability?.message ?? "This node has failed. Ask another node.")
        case .unknown(.failed):
            HoldfastError(
                .outcomeUnknown,
                "The node failed before it could answer: \(disability?.message ?? "its disk has failed")")
        case .unknown(.quarantined):
            HoldfastError(
                .outcomeUnknown,
                "The node was quarantined before it could answer: \(quarantine?.message ?? "see its log")")
        case .unknown(.otherSite):
            HoldfastError(
                .outcomeUnknown, "The other site has taken over, and may or may not have this write. Read it there.",
                details: state.now.fenceDetails)
        case .dropped(let reason): error(reason)
        default: HoldfastError(failure, knowsLeader: raft.leader != noNode)
        }
    }
}
