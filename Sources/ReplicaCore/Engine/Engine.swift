package import RaftCore

/// One member of a cluster, without its threads, disks and sockets: consensus, and everything that is decided around it. A value that takes one
/// input at a time and says what is to be done. It never calls out, and it reads no clock. The product and the simulator run this same value.
///
/// ```
///  messages, ticks, callers ──▶ step ──▶ Raft ──▶ write ─▶ log ──▶ .written ──▶ what was promised leaves
///                                             ├─▶ send  ─▶ links to the members
///                                             ├─▶ apply ─▶ rows ─▶ .applied ──▶ answers to commands
///                                             └─▶ serve ─▶ reads, once the rows hold what they must see
/// ```
/// A turn is everything that arrived since the last one. `.endOfTurn` proposes and asks for what gathered meanwhile, so that many callers share one
/// write and one round of messages.
///
/// Invariants:
/// 1. Every ticket is answered once: by `.answer`, or by `.serve` and the read that follows.
/// 2. What promises durability leaves after `.written` has named the write that it promises.
/// 3. An entry is given to apply after it is durable here, and its outcome is answered after its rows are visible.
/// 4. At most one read round is under way; reads that come meanwhile share the next one. No context is used twice in any life of the node.
/// 5. Whoever holds an entry durably knows durably the commit index before it. So voters of an old configuration that hold the entry that left it
///    know, after a restart of them all, that it is left: they cannot elect among themselves.
/// 6. Consensus takes a change of the members over after the state machine has accepted it, before it hears that the entry is applied.
/// 7. Between `.install` and `.installed` no later entry is written. Then the log begins anew behind the rows, and after that come the writes that
///    waited.
/// 8. The log is compacted at most through what a finished flush covered, through the floor that a leader named, and through what a rebuild still
///    needs.
/// 9. A write of one of two sites is acknowledged only if the site may acknowledge at that very moment.
/// 10. A node that is quarantined, has failed, drains or stops takes nothing new. If it leads, it hands over.
/// 11. No output depends on the order of a dictionary or set, on a clock or on chance, except for the numbers given at the start.
package struct Engine: ~Copyable {
    package let settings: Settings
    package internal(set) var raft: Raft
    /// What the log says, as far as this engine was told that it is applied.
    package internal(set) var state: ReplicatedState
    /// Applied, and visible in the rows.
    package internal(set) var appliedIndex: LogIndex
    /// What this node remembers about the other members.
    package var memory: MemberMemory
    /// The members that messages can reach now. The host says so before each tick.
    package var reachable: Set<NodeID> = []
    /// The highest epoch of a site that this node has heard of since its start.
    package var heardEpoch: UInt64 = 0
    /// Why this node takes nothing new.
    package internal(set) var condition = Condition()

    var now: UInt64 = 0
    var outputs: [Output] = []
    var effects: [Effect] = []
    /// Whether `.endOfTurn` would do something now.
    package internal(set) var isTurnDue = false

    var commands = Commands()
    var writes: Writes
    var reads: Reads
    var leadership: Leading
    var changes = Changes()
    var snapshots = Snapshots()
    var retention: Retention

    /// Limits and patience, in nanoseconds where they are times. The simulator makes them small.
    package struct Settings: Sendable {
        /// Bytes of envelopes packed in one log entry.
        package var entryBytesMax = 256 << 10
        /// While so many writes are under way, commands wait for the next: a larger batch costs followers, log and apply less than many small ones.
        package var writesMax = 3
        /// Commands that wait while writes are under way, and their bytes: half of what may be uncommitted (64 MiB). Beyond it a disk that
        /// stalls would let them gather without end.
        package var commandsMax = 65_536
        package var commandBytesMax = 32 << 20
        /// Reads that wait for the next round: as many as consensus lets wait for a quorum.
        package var readsMax = 65_536
        /// How long a commit index waits for an append that tells it; 0 for not at all.
        package var commitDelay: UInt64 = 1_000_000
        /// How long a read round may go unanswered before its reads are asked for anew.
        package var roundPatience: UInt64 = 400_000_000
        /// How long a transfer of leadership may take.
        package var transferPatience: UInt64 = 2_000_000_000
        /// What counts as an answer a moment ago: some heartbeats.
        package var answerAge: UInt64 = 400_000_000
        /// Entries that a follower may lack and count as caught up: they are on their way, and take milliseconds.
        package var caughtUpEntries: LogIndex = 1_024
        /// Entries of the log that a leader keeps for slow followers at most.
        package var logEntriesMax: UInt64 = 4_000_000
        /// How long a silent follower holds the log back.
        package var absenceMax: UInt64 = 300_000_000_000
        /// Bytes of log after which the rows are flushed.
        package var flushBytes: UInt64 = 32 << 20

        package init() {}
    }

    /// Why a node takes nothing new (10).
    package struct Condition: Sendable, Equatable {
        /// Its log or its rows have failed, so it can acknowledge nothing more.
        package var hasFailed = false
        /// Its rows are not to be relied on. Votes and appends go on.
        package var isQuarantined = false
        /// It is about to stop: what is under way is finished.
        package var isDraining = false
        package var isStopped = false
    }

    /// - Parameters:
    ///   - state: what the rows say at the start.
    ///   - firstContext: the contexts of read rounds count from here, so no other node and no other life may begin near it.
    package init(
        raft: consuming Raft, state: ReplicatedState, memory: MemberMemory, settings: Settings, firstContext: UInt64
    ) {
        self.settings = settings
        self.state = state
        self.memory = memory
        appliedIndex = raft.appliedIndex
        writes = Writes(disclosure: Disclosure(of: raft))
        reads = Reads(context: firstContext)
        leadership = Leading(electionTicks: raft.configuration.electionTicks)
        retention = Retention(settings, flushed: raft.appliedIndex, compacted: raft.firstIndex - 1)
        self.raft = raft
    }

    /// Takes one input at a time that never goes back, in nanoseconds. Appends what is to be done, in this order.
    package mutating func step(_ input: consuming Input, now: UInt64, into outputs: inout [Output]) {
        guard !condition.isStopped else { return refuseAll(input, into: &outputs) }
        self.now = now
        swap(&self.outputs, &outputs)
        take(input)
        swap(&self.outputs, &outputs)
    }

    private mutating func take(_ input: consuming Input) {
        switch consume input {
        case .tick(let diskWait, let lacksChunks): tick(diskWait: diskWait, lacksChunks: lacksChunks)
        case .endOfTurn: endTurn()
        case .alarm: sendDeferred()
        case .message(let message): receive(message)
        case .unreachable(let node, let isGone): lost(node, isGone: isGone)
        case .undelivered(let node): unreachable(node)
        case .recalled(let remembered, let node, let term): recalled(remembered, by: node, in: term)
        case .connected(let node): connected(node)
        case .acknowledged(let entries, let node): remember(entries, saidBy: node)
        case .command(let ticket, let envelope, let isWrite): propose(envelope, ticket, isWrite: isWrite)
        case .read(let ticket, let deadline): read(ticket, until: deadline)
        case .wait(let ticket, let index, let deadline): wait(ticket, for: index, until: deadline)
        case .change(let ticket, let change): propose(change, ticket)
        case .transfer(let ticket, let node): transfer(to: node, ticket)
        case .written(let number): written(through: number)
        case .logRead(let node, let first, let entries): pass(.logRead(to: node, first: first, entries: entries))
        case .applied(let group): applied(group)
        case .care(let written, let point): care(writtenBytes: written, bytesPoint: point)
        case .flushed(let index): flushed(through: index)
        case .logFloor(let index, let node): heardFloor(index, from: node)
        case .checkpoint(let snapshot): checkpointMade(snapshot)
        case .checkpointGone: withdrawSnapshot()
        case .snapshotRefused(let node, let index, let isBad): snapshotRefused(by: node, index, isBad: isBad)
        case .fetched(let head): fetched(head)
        case .fetchFailed(let isBad): fetchFailed(isBad: isBad)
        case .installed(let state): installed(state)
        case .lend(let ticket): lend(ticket)
        case .giveBack: giveBack()
        case .rebuilt(let state): rebuilt(state)
        case .campaign: pass(.campaign)
        case .forgetProgress(let node): pass(.progressForgotten(of: node))
        case .allowVotes: pass(.votesAllowed)
        case .displaced: pass(.displaced)
        case .part: pass(.parted)
        case .quarantine(let isOn): quarantine(isOn)
        case .fail: fail()
        case .drain: condition.isDraining = true
        case .stop: stop()
        }
    }

    /// Hands an event to consensus that needs nothing else.
    private mutating func pass(_ event: Event) {
        tell(event)
        isTurnDue = true
    }

    /// Gives consensus one event; returns what it says at once. Everything else comes out when the turn is collected.
    @discardableResult
    mutating func tell(_ event: Event) -> Effect? {
        raft.step(event, into: &effects)
        return effects.popLast()
    }

    /// A message of a member.
    private mutating func receive(_ message: Message) {
        isTurnDue = true
        if message.kind == .installSnapshot { return offered(message) }
        if message.kind == .heartbeatResponse || message.kind == .appendEntriesResponse { heard(message.from) }
        guard believe(tell(.receive(message)), of: message) else { return }
        memory.hear(message)
    }

    /// Whether consensus took a message; a message that no sound member sends, or a leader that contradicts what is committed here, is reported.
    mutating func believe(_ answer: Effect?, of message: Message) -> Bool {
        guard case .dropped(let refusal) = answer else { return true }
        switch refusal {
        case .contradiction(let entry) where message.kind == .appendEntries:
            outputs.append(.note(.contradiction(entry, leader: message.from)))
            return true
        case .impossible(let why):
            outputs.append(.note(.impossible(message, why)))
            return false
        default: return true
        }
    }

    private mutating func recalled(_ remembered: Remembered, by node: NodeID, in term: Term) {
        _ = believe(
            tell(.recalled(remembered, by: node, in: term)),
            of: Message(.heartbeat, to: raft.id, from: node, term: term))
        isTurnDue = true
    }

    // MARK: Turns

    private mutating func tick(diskWait: UInt64, lacksChunks: Bool?) {
        tell(.tick)
        expireReads()
        settleTransfer()
        watchDisk(diskWait)
        preferComplete(lacksChunks)
        isTurnDue = true
    }

    private mutating func endTurn() {
        isTurnDue = false
        proposeGathered()
        startReadRound()
        collect()
        while let operation = writes.finished.popLast() {
            deliver(operation.responses)
            tell(.persisted(through: operation.sequence))
            collect()
        }
    }

    /// Takes what consensus has decided in this turn.
    private mutating func collect() {
        raft.step(.collect, into: &effects)
        var decided: [Effect] = []
        swap(&decided, &effects)
        for effect in decided { perform(effect) }
        // Its memory is used again.
        decided.removeAll(keepingCapacity: true)
        swap(&decided, &effects)
    }

    private mutating func perform(_ effect: Effect) {
        switch effect {
        case .persist(let operation): persist(operation)
        case .send(let message): if isDeferrable(message) { postpone(message) } else { send(message) }
        case .apply(let entries): apply(entries)
        case .readReady(let index, let context): readReady(index: index, context: context)
        case .leadership(let leadership): leadershipChanged(leadership)
        case .readLog(let node, let first, let bytesMax):
            outputs.append(.readLog(for: node, first: first, through: raft.lastIndex, bytesMax: bytesMax))
        case .snapshotNeeded(let node, let index): snapshotNeeded(for: node, atLeast: index)
        case .setBack(let remembered): outputs.append(.note(.setBack(remembered)))
        case .proposed, .dropped, .configured: break
        }
    }

    // MARK: The end

    /// Why this node takes nothing new, if so.
    package var refusal: Failure? {
        if condition.isStopped || condition.isDraining { return .stopping }
        if condition.isQuarantined { return .quarantined }
        return condition.hasFailed ? .failed : nil
    }

    /// Whether nobody waits for an answer any more.
    package var isQuiet: Bool { commands.isEmpty && changes.waiting.isEmpty && reads.isEmpty }

    private mutating func stop() {
        failCommands(.unknown(.stopped))
        failReads(.stopping)
        endTransfer(.stopping)
        reads.endWaits(&outputs)
        condition.isStopped = true
        isTurnDue = false
    }

    /// Nobody is left to decide: callers hear it at once. Keeps (1).
    private func refuseAll(_ input: consuming Input, into outputs: inout [Output]) {
        switch input {
        case .command(let ticket, _, _), .read(let ticket, _), .change(let ticket, _), .transfer(let ticket, _),
            .lend(let ticket):
            outputs.append(.answer(ticket, .failed(.stopping)))
        case .wait(let ticket, _, _): outputs.append(.answer(ticket, .done))
        default: break
        }
    }
}
