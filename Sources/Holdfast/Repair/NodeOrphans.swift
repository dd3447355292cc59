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
    private let node: NodeID
    private let directory: DataDirectory
    private let state: MemberState
    private let commands: any CommandPlane
    private let rows: RowStore
    private let replica: Replica
    private let peers: Peers
    private let quarantine: Quarantine
    private let recollection: Recollection
    private let logger: Logger
    private let lastLook = Mutex<NIODeadline?>(nil)

    private static let patience = TimeAmount.seconds(2)
    private static let orphansMax = 64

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

    private var mark: RepairMark? { directory.repairMarks.first { $0.cause == .history } }
    /// Why the rows may not be replaced while the node runs: it has parted from the others, whatever became of its writes.
    private var objection: RepairMark? {
        directory.repairMarks.first { $0.cause == .history || $0.cause == .renewal }
    }

    // MARK: Finding them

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
        let own = state.now.applied
        guard objection == nil else { return false }
        guard own.revision > 0 else { return true }
        let isContinued = await LaneThread.run("hf-compare") {
            Result { try FeedEnd(own).isContinued(by: staged.rows, at: staged.manifest.head.state) }
        }
        if case .success(true?) = isContinued { return true }
        // Right after an upgrade, the same history has another chain hash at a member that has compacted it.
        if await read({ rows throws(RowError) in try EarlyRows.isUpgrading(rows) }) == true { return true }
        if case .success(nil) = isContinued {
            // The feeds cannot be compared. If the leader missed this node's last term, the others must confirm it.
            // That also holds up a node that is only far behind, for as long as another member is down.
            let wasAbsent = await onLoop { replica in
                replica.raft.confState.members.contains(leader) && replica.memory[leader].entry.term < own.term
            }
            return wasAbsent ? await isConfirmed(staged.manifest.head, from: leader) : true
        }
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

    /// Asks again while too few members can tell, as after a start.
    private func judgePatiently() async -> HistoryBallot.Verdict {
        let deadline = NIODeadline.now() + Self.patience
        var pause = RetryPause()
        while true {
            let verdict = await judge()
            guard verdict == .unknown, .now() < deadline, !Task.isCancelled else { return verdict }
            await pause.wait(until: deadline)
        }
    }

    /// Refuses to let a member leave that has committed writes which this leader lacks. It may have returned a moment
    /// ago, and not know it yet. Keeps (2).
    func checkRemoval(of leaver: NodeID) async throws(HoldfastError) {
        guard await hasOrphans(leaver) else { return }
        // This protects the member if it goes down now. The refusal does not read this note, because a
        // member that has just started reports no orphans, and that report clears the note.
        await onLoop { $0.memory.note(leaver, holdsOrphans: true) }
        throw HoldfastError(
            .preconditionFailed,
            "Node \(leaver) has acknowledged writes that the leader lacks. Save them before it leaves: "
                + RepairMark.Cause.history.command(on: leaver))
    }

    /// Returns false if the member does not answer, or if the histories cannot be compared.
    private func hasOrphans(_ member: NodeID) async -> Bool {
        guard let committed = await lastCommitted(at: member), committed.term != 0 else { return false }
        let isLacking = await onLoop { replica -> Bool? in
            guard replica.raft.role == .leader else { return false }
            guard replica.raft.mayHold(committed) else { return true }
            return replica.raft.term(at: committed.index) == nil ? nil : false
        }
        if let isLacking { return isLacking }
        // The log does not reach back that far, so the member must compare its feed with those of the others.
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

    /// Asks the others whether they have what is committed here. If a quorum of them lacks something, marks this node.
    private func judge() async -> HistoryBallot.Verdict {
        guard objection == nil else { return .parted([]) }
        let committed = await onLoop { $0.raft.commitIndex }
        guard await isApplied(committed, deadline: .now() + Self.patience) else { return .unknown }
        let own = state.now.applied
        var words: [NodeID: Bool] = [:]
        var verdict = await ballot(among: state.now.members, on: own, words: &words)
        if verdict == .unknown, let dissenter = words.first(where: { !$0.value })?.key,
            let present = await members(at: dissenter)
        {
            // The others may have replaced members since. Keeps (1): the dissenter could name itself alone.
            let second = await ballot(among: present, on: own, words: &words)
            if case .parted(let lacking) = second, lacking.count > 1 { verdict = second }
        }
        // Keeps (1).
        guard case .parted(let lacking) = verdict, let other = lacking.first else {
            logger.notice("This node found no quorum that lacks its writes.", metadata: ["words": "\(verdict)"])
            return verdict
        }
        let common = await lastCommon(with: other, own)
        await part(
            RepairMark(
                .history,
                "it has committed writes after revision \(common) that nodes \(lacking) lack, because they went on "
                    + "without it",
                milliseconds: WallClock.milliseconds, revision: common))
        return verdict
    }

    /// Asks the members that have not said yet whether they have what is applied here, and counts the answers.
    private func ballot(among members: Members, on own: AppliedState, words: inout [NodeID: Bool]) async
        -> HistoryBallot.Verdict
    {
        var ballot = HistoryBallot(on: node, members: members)
        for other in members.everyone where other != node {
            if words[other] == nil { words[other] = await holds(other, own) }
            if let holds = words[other] { ballot.add(holds: holds, other) }
        }
        return ballot.verdict
    }

    /// Whether another member has everything that led to a state. Nil if it does not answer, or nobody can tell.
    private func holds(_ other: NodeID, _ end: AppliedState) async -> Bool? {
        guard let position = await position(of: other, at: end.index, end.revision) else { return nil }
        let there = await onLoop { $0.raft.term(at: position.committed.index) }
        if let holds = position.holds(EntryID(term: end.term, index: end.index), hash: end.feedHash, there: there) {
            return holds
        }
        // The other member is behind, and the log here no longer reaches back to it. The feed may.
        guard let theirs = position.end else { return nil }
        let own = state.now.applied
        let hasParted = await read { rows throws(RowError) -> Bool in
            if try EarlyRows.isUpgrading(rows) { return false }
            return try theirs.isContinued(by: rows, at: own) == false
        }
        return hasParted == true ? false : nil
    }

    /// Asks another node for the members, and dials them at the addresses that it names. This node's addresses may be
    /// wrong, because the others may have lost a change of address.
    private func members(at other: NodeID) async -> Members? {
        guard case .success(let report) = await ask(other, ClusterRequests.members, Nothing()) else { return nil }
        await onLoop { [peers] _ in
            for member in report.addresses {
                if let endpoint = Endpoint(member.endpoint) { peers.follow(member.node, to: endpoint) }
            }
        }
        return report.members
    }

    private func part(_ mark: RepairMark) async {
        await LaneThread.run("hf-quarantine") { [quarantine] in quarantine.enter(mark) }
        await onLoop { [recollection] replica in
            // Entries that this node did not know to be committed count as well.
            replica.take(.part)
            recollection.tellAll()
        }
    }

    private func position(of other: NodeID, at index: LogIndex, _ revision: Revision) async -> HistoryPosition? {
        try? await ask(other, NodeRequests.position, FeedPlace(revision: revision, index: index)).get()
    }

    /// The last revision that the other member is proven to have too; 0 if the feeds no longer show one. If two histories
    /// agree after one revision, they agree before it.
    private func lastCommon(with other: NodeID, _ own: AppliedState) async -> Revision {
        // The logs may differ only in entries that made no revision.
        if await position(of: other, at: 0, own.revision)?.hash == own.feedHash { return own.revision }
        var (low, high) = (own.feedFloor == 0 ? 0 : own.feedFloor - 1, own.revision)
        var proven: Revision = 0
        while low + 1 < high {
            let middle = low + (high - low) / 2
            let found = await read { rows throws(RowError) -> (Revision, Digest)? in
                guard let revision = try FeedReader.first(from: middle, rows: rows) else { return nil }
                return try FeedReader.hash(after: revision, rows: rows).map { (revision, $0) }
            }
            // There is no revision between the middle and the upper end.
            guard case .some(.some(let (revision, hash))) = found, revision < high else {
                high = middle
                continue
            }
            guard let position = await position(of: other, at: 0, revision) else { break }
            if position.hash == hash { proven = revision }
            // If the other member no longer knows a revision, only later ones can prove anything.
            if position.hash ?? hash == hash { low = revision } else { high = middle }
        }
        return proven
    }

    // MARK: Answers

    /// The next revisions that only one node has, this one or another.
    func list(_ asked: OrphanQuestion) async throws(HoldfastError) -> [Orphan] {
        if asked.node == node { return try await list(after: asked.after) }
        switch await ask(asked.node, NodeRequests.orphans, asked, patience: Self.patience * 4) {
        case .success(let answer): return try answer.decoded
        case .failure(let failure) where failure.isAnswer: throw failure.error
        case .failure:
            throw HoldfastError(
                .unavailable, "Node \(asked.node) does not answer. Start it, or ask it directly with --endpoint.")
        }
    }

    /// An operator has exported the orphans of a node, this one or another, or given them up.
    func settle(_ node: NodeID) async throws(HoldfastError) {
        if node == self.node { return try await settle() }
        switch await ask(node, NodeRequests.settleOrphans, NodeNumber(node), patience: Self.patience * 4) {
        case .success: return
        case .failure(let failure) where failure.isAnswer: throw failure.error
        case .failure: break
        }
        // The node may never come back. So the others stop protecting its writes.
        for other in state.now.members.everyone where other != node && other != self.node {
            _ = await ask(other, NodeRequests.forgetOrphans, NodeNumber(node))
        }
        await forget(node)
    }

    /// Stops protecting the writes of another node.
    func forget(_ node: NodeID) async { await onLoop { $0.memory.note(node, holdsOrphans: false) } }

    /// Another member says that the log of this node contradicts what is committed there.
    func compare() {
        if isDue { Task { _ = await judge() } }
    }

    /// What this node has at a log index and after a revision.
    func position(at index: LogIndex, _ revision: Revision, deadline: NIODeadline) async -> HistoryPosition {
        let end = FeedEnd(state.now.applied)
        var position = await onLoop { replica in
            let commit = replica.raft.commitIndex
            let committed = EntryID(term: replica.raft.term(at: commit) ?? 0, index: commit)
            return HistoryPosition(
                term: index <= commit ? replica.raft.term(at: index) ?? 0 : 0, committed: committed, hash: nil,
                end: replica.raft.lastIndex < index ? end : nil)
        }
        // An entry that is committed but not yet applied makes no difference.
        if !quarantine.isOn, position.committed.index >= index,
            await isApplied(index, deadline: deadline)
        {
            let own = state.now.applied
            let found = await read { rows throws(RowError) -> Digest? in
                if revision == own.revision { return own.feedHash }
                if revision > own.revision { return .zero }
                return revision < own.feedFloor
                    ? nil : try FeedReader.hash(after: revision, rows: rows) ?? .zero
            }
            if case .some(let hash) = found { position.hash = hash }
        }
        // An operator has exported these writes or given them up, so the others may go on without them.
        let isSettled = mark == nil && objection != nil
        return isSettled ? HistoryPosition(term: 0, committed: EntryID(term: 0, index: 0), hash: nil) : position
    }

    private func isApplied(_ index: LogIndex, deadline: NIODeadline) async -> Bool {
        do throws(HoldfastError) {
            try await commands.waitApplied(index, deadline: min(deadline, .now() + .seconds(1)))
            return true
        } catch {
            return false
        }
    }

    /// The mark, if the others lack writes of this node. A node that has just started must first find that out.
    private func decidedMark() async throws(HoldfastError) -> RepairMark? {
        if objection == nil, await judgePatiently() != .shared, objection == nil {
            throw HoldfastError(
                .unavailable,
                "Too few of the other members confirm that they have all writes of node \(node). Start them, and try again."
            )
        }
        return mark
    }

    private func list(after revision: Revision) async throws(HoldfastError) -> [Orphan] {
        guard let mark = try await decidedMark() else { return [] }
        // Both checks keep (5). After a crash, the rows lack the end of the log for a moment.
        let last = await onLoop { $0.raft.lastIndex }
        guard await isApplied(last, deadline: .now() + Self.patience) else {
            throw HoldfastError(.unavailable, "Node \(node) has not applied its whole log yet. Try again in a moment.")
        }
        guard max(mark.revision, 1) >= state.now.applied.feedFloor else {
            throw HoldfastError(
                .preconditionFailed,
                "Node \(node) cannot list all writes that the others lack, because old history was compacted. It still "
                    + "has its data. Stop it, copy its directory, and run 'holdfast cluster recover' on the copy. Take "
                    + "what you need from there. Then start the node, and give up its writes with 'cluster orphans drop'."
            )
        }
        let epoch = state.now.site.epoch
        let orphans = await read { rows throws(RowError) in
            try Orphan.revisions(
                after: max(revision, mark.revision), epoch: epoch, time: mark.milliseconds,
                limit: Self.orphansMax,
                bytesMax: Limits.sitePollBytesMax, rows: rows)
        }
        guard let orphans else {
            throw HoldfastError(
                .corrupted, "The writes of node \(node) cannot be read. Keep a copy of its directory.")
        }
        return orphans
    }

    /// An operator has exported the writes or given them up. The node begins anew at its next start.
    ///
    /// - Throws: `resourceExhausted` if that cannot be recorded. Then nothing changes.
    private func settle() async throws(HoldfastError) {
        guard try await decidedMark() != nil else {
            throw HoldfastError(
                .notFound, "Node \(node) has no writes that the others lack, so there is nothing to do.")
        }
        let renewal = RepairMark(
            .renewal, "the writes that only it had were exported or given up, so it must be stopped and started again",
            milliseconds: WallClock.milliseconds)
        let failure = await LaneThread.run("hf-quarantine") { [quarantine, directory, logger] () -> DirectoryError? in
            do throws(DirectoryError) {
                // One of the two marks is there at any time: without both the node would start with its other history.
                try directory.record(renewal)
            } catch {
                return error
            }
            quarantine.enter(renewal)
            do throws(DirectoryError) {
                try directory.clearRepairMarks([.history])
            } catch {
                logger.error(
                    "This node could not record that its repair is over.", metadata: ["error": "\(error.message)"])
            }
            return nil
        }
        if let failure {
            throw HoldfastError(
                .resourceExhausted,
                "Nothing has changed, because node \(node) cannot write (\(failure.message)). Make room on "
                    + "its disk, and try again.")
        }
        await onLoop { [recollection] _ in recollection.tellAll() }
    }

    // MARK: Threads

    private func ask<Input, Answer>(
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
    private func read<Value: Sendable>(
        _ body: @escaping @Sendable (RowStore) throws(RowError) -> Value
    ) async -> Value? {
        do throws(RowError) {
            return try await LaneThread.run("hf-orphans") { [rows] () throws(RowError) in try body(rows) }
        } catch {
            logger.error("The history cannot be read.", metadata: ["error": "\(error.message)"])
            return nil
        }
    }

    private func onLoop<Value: Sendable>(_ body: @escaping @Sendable (Replica) -> Value) async -> Value {
        await replica.loop.run { [replica] in body(replica) }
    }
}
