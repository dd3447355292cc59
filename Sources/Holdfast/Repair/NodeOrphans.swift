internal import Primitives
internal import Transport
internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Protects committed writes that only this node has and a quorum of the others lacks. The others lost them while every
/// node that knew of them was down.
///
/// ```
///   a leader's log or state contradicts what is committed here ─▶ this node asks the others ─▶ a quorum lacks it
///   ─▶ this node is marked and quarantined, and ignores the others ─▶ an operator exports the writes or gives them up
/// ```
/// Invariants:
/// 1. One other node alone cannot put this node into quarantine: a quorum must lack its writes.
/// 2. Until an operator has exported the writes or given them up, nobody overwrites or rebuilds this node, or removes
///    it from the cluster.
/// 3. As long as too few members can say whether they have the writes of this node, nobody replaces its rows.
/// 4. The node that has such writes may win an election. Its state does not replace the newer writes of a quorum.
/// 5. The node lists all of these writes, or refuses to list any.
final class NodeOrphans: Sendable {
    let node: NodeID
    let directory: DataDirectory
    let state: MemberState
    private let commands: any CommandPlane
    private let rows: RowStore
    private let replica: Replica
    let peers: Peers
    let quarantine: Quarantine
    let recollection: Recollection
    let logger: Logger
    private let lastLook = Mutex<NIODeadline?>(nil)

    /// How long to wait for another node.
    static let patience = TimeAmount.seconds(2)
    /// How long a fetched snapshot waits for the replay of the log. After that, the node must fetch it again.
    private static let replayPatience = TimeAmount.minutes(10)

    init(
        node: NodeID, directory: DataDirectory, state: MemberState, commands: any CommandPlane,
        rows: RowStore,
        replica: Replica, peers: Peers, quarantine: Quarantine, recollection: Recollection,
        logger: Logger
    ) {
        self.node = node
        self.directory = directory
        self.state = state
        self.commands = commands
        self.rows = rows
        self.replica = replica
        self.peers = peers
        self.quarantine = quarantine
        self.recollection = recollection
        self.logger = logger
    }

    /// The mark that says that the others lack writes of this node.
    var mark: RepairMark? { directory.repairMarks.first { $0.cause == .history } }
    /// Why the rows may not be replaced while the node runs: it has parted from the others, whatever became of its writes.
    var objection: RepairMark? {
        directory.repairMarks.first { $0.cause == .history || $0.cause == .renewal }
    }

    // MARK: Guards

    /// The leader's log contradicts an entry that is committed here. Either this node or the leader has lost its
    /// history.
    func contradicted(_ entry: EntryID, by leader: NodeID) {
        guard isDue else { return }
        logger.critical(
            "The leader's log contradicts an entry that is committed here; this node now asks the others.",
            metadata: ["leader": "\(leader)", "index": "\(entry.index)", "term": "\(entry.term)"])
        Task {
            if case .parted = await judge() { return }
            _ = await ask(leader, NodeRequests.compare, Nothing())
        }
    }

    /// Another member says that the log of this node contradicts what is committed there.
    func compare() {
        if isDue { Task { _ = await judge() } }
    }

    /// Whether to ask the others now: not if this node asked them within the last two seconds.
    private var isDue: Bool {
        let now = NIODeadline.now()
        return lastLook.withLock { last in
            if let last, now - last < .seconds(2) { return false }
            last = now
            return true
        }
    }

    /// Whether a state snapshot may replace the rows of this node. It may not if it lacks revisions that they have. Keeps
    /// (3) and (4).
    func mayReplace(with staged: StagedRows, from leader: NodeID) async -> Bool {
        guard await hasReplayed(within: Self.replayPatience), objection == nil else { return false }
        let own = state.now.applied
        guard own.revision > 0 else { return true }
        let isContinued = await LaneThread.run("hf-compare") {
            Result { try own.isContinued(by: staged.rows, at: staged.manifest.head.state) }
        }
        // A node whose history is too old to compare must still be able to catch up.
        if case .success(let isContinued) = isContinued, isContinued != false { return true }
        // Right after an upgrade, the same history has another chain hash at a member that has compacted it.
        if await read({ rows throws(RowError) in try EarlyRows.isUpgrading(rows) }) == true { return true }
        logger.critical(
            "Another node offers a state snapshot that lacks revisions of this node. This node now asks all members who is right.",
            metadata: [
                "revision": "\(own.revision)", "snapshot": "\(staged.manifest.head.state.revision)",
            ])
        // The ballot alone is not enough: two members could each drop their writes, relying on the other.
        return await judge() == .shared ? await isConfirmed(staged.manifest.head, from: leader) : false
    }

    /// Whether the leader has the writes of this node, or so many members have the history of its snapshot that the rest
    /// is no quorum. If not, the leader is told to compare itself with the others.
    private func isConfirmed(_ head: SnapshotHead, from leader: NodeID) async -> Bool {
        if await holds(leader, state.now.applied) == true { return true }
        var rest = head.members.everyone
        for other in head.members.everyone where other != node {
            guard await holds(other, head.state) == true else { continue }
            rest.removeAll { $0 == other }
            if !head.members.isQuorum(rest) { return true }
        }
        logger.critical(
            "This node refuses the leader's snapshot, because too few members confirm it. Start all members. If the cluster stays down, run 'cluster recover'.",
            metadata: ["leader": "\(leader)", "unconfirmed": "\(rest)"])
        _ = await ask(leader, NodeRequests.compare, Nothing())
        return false
    }

    /// Why the rows may not be fetched anew; nil if nothing would be lost with them. Keeps (3).
    func objectionToRebuild() async -> HoldfastError? {
        if await judgePatiently() == .shared { return nil }
        if let objection {
            return HoldfastError(
                .preconditionFailed,
                "Node \(node) cannot be rebuilt while it runs: \(objection.detail). Type: "
                    + objection.cause.command(on: node))
        }
        return HoldfastError(
            .unavailable,
            "Node \(node) cannot be rebuilt now: too few of the other members confirm that they have all "
                + "its writes. Start them, and try again.")
    }

    /// Refuses to let a member leave that has committed writes which this leader lacks. It may have returned a moment
    /// ago, and not know it yet. Keeps (2).
    func checkRemoval(of leaver: NodeID) async throws(HoldfastError) {
        guard await hasOrphans(leaver) else { return }
        // This protects the member if it goes down now. The refusal does not read this note, because a
        // member that has just started reports no orphans, and that report clears the note.
        await onLoop { $0.memory.note(leaver, holdsOrphans: true) }
        throw HoldfastError(.orphaned(leaver))
    }

    /// Returns false if the member does not answer, or if the histories cannot be compared.
    private func hasOrphans(_ member: NodeID) async -> Bool {
        guard let committed = await lastCommitted(at: member), committed.term != 0 else { return false }
        let mayHold = await onLoop { $0.raft.role == .leader ? $0.raft.mayHold(committed) : nil }
        guard let mayHold else { return false }
        guard mayHold else { return true }
        if let term = await term(at: committed.index) { return term != committed.term }
        // The term is not known here, so the member must compare its feed with those of the others.
        let question = OrphanQuestion(node: member, after: 0)
        switch await ask(member, NodeRequests.orphans, question, patience: Self.patience * 2) {
        case .success(let list): return !list.orphans.isEmpty
        // It has such writes, and cannot list them all.
        case .failure(let failure): return failure.isAnswer && failure.error.code == .preconditionFailed
        }
    }

    private func lastCommitted(at member: NodeID) async -> EntryID? {
        let end = NIODeadline.now() + Self.patience
        var failedCalls = 0
        repeat {
            switch await ask(member, NodeRequests.position, FeedPlace(revision: 0, index: 0)) {
            case .success(let position): return position.committed
            // A node that has just started first looks who asks.
            case .failure(let failure) where failure.isAnswer: if failure.error.code != .unavailable { return nil }
            // The first call may have used a connection or a dial from before the member's start.
            case .failure: failedCalls += 1
            }
            // Cancellation ends the pause, and then the loop.
            try? await Task.sleep(nanoseconds: 20_000_000)
        } while failedCalls < 2 && .now() < end && !Task.isCancelled
        return nil
    }

    // MARK: Threads

    /// Waits until the rows have all that this node knows to be committed. After a crash, they are behind the log.
    func hasReplayed(within time: TimeAmount) async -> Bool {
        await isApplied(onLoop { $0.raft.commitIndex }, deadline: .now() + time)
    }

    /// Waits for an entry to be applied. Returns whether it is.
    func isApplied(_ index: LogIndex, deadline: NIODeadline) async -> Bool {
        do throws(HoldfastError) {
            try await commands.waitApplied(index, deadline: deadline)
            return true
        } catch {
            return false
        }
    }

    /// Calls another node, and logs a failure.
    func ask<Input, Answer>(
        _ other: NodeID, _ request: Request<Input, Answer>, _ input: Input, patience: TimeAmount = NodeOrphans.patience
    ) async -> Result<Answer, CallFailure> {
        do throws(CallFailure) {
            return .success(try await peers.call(other, request, input, deadline: .now() + patience))
        } catch {
            logger.debug(
                "A node did not say whether it has orphans.",
                metadata: ["node": "\(other)", "reason": "\(error.error.message)"])
            return .failure(error)
        }
    }

    /// Reads the rows, even while the node serves them to nobody. Nil if they cannot be read.
    func read<Value: Sendable>(
        _ body: @escaping @Sendable (RowStore) throws(RowError) -> Value
    ) async -> Value? {
        do throws(RowError) {
            return try await LaneThread.run("hf-orphans") { [rows] () throws(RowError) in try body(rows) }
        } catch {
            logger.error("The history cannot be read.", metadata: ["error": "\(error.message)"])
            return nil
        }
    }

    /// Runs on the control loop, which owns the replica.
    func onLoop<Value: Sendable>(_ body: @escaping @Sendable (Replica) -> Value) async -> Value {
        await replica.loop.run { [replica] in body(replica) }
    }
}
