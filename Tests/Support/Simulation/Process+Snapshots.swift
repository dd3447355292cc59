internal import RaftCore
internal import ReplicaCore
internal import Storage

/// The rows of one moment, as a node offers them to a follower that is too far behind for the log.
final class Checkpoint {
    let number: UInt64
    let owner: NodeID
    let rows: SimulatedRows
    let head: SnapshotHead
    /// A bit of its files has flipped: whoever fetches it finds out.
    let isBad: Bool

    init(number: UInt64, owner: NodeID, rows: SimulatedRows, head: SnapshotHead, isBad: Bool) {
        self.number = number
        self.owner = owner
        self.rows = rows
        self.head = head
        self.isBad = isBad
    }

    var index: LogIndex { head.state.index }
}

// Making, fetching and swapping rows takes its time, and a crash may come in between. The engine decides the rest.
extension Process {
    // MARK: The sender

    func makeCheckpoint(atLeast index: LogIndex) {
        wantedIndex = index
        world.schedule(.checkpointDue(id, life), after: world.dice.between(2_000, 100_000))
    }

    func checkpointMade() {
        do throws(RowError) {
            // One that is kept and new enough is offered again.
            if kept.map({ $0.index < wantedIndex }) ?? true { kept = try newCheckpoint() }
        } catch {
            return world.fail("node \(id) cannot read its rows: \(error.message)")
        }
        take(
            .checkpoint(
                kept.map { checkpoint in
                    Snapshot(
                        index: checkpoint.index, term: checkpoint.head.state.term,
                        configuration: checkpoint.head.members.confState,
                        data: withUnsafeBytes(of: checkpoint.number) { Array($0) })
                }))
        turn()
    }

    /// The rows of this moment; nil if they do not reach far enough.
    private func newCheckpoint() throws(RowError) -> Checkpoint? {
        guard applier.state.index >= wantedIndex else { return nil }
        let head = try SnapshotHead(loading: rows)
        let isBad = !world.isCalm && world.dice.chance(perMille: 100)
        return world.keep { Checkpoint(number: $0, owner: id, rows: rows, head: head, isBad: isBad) }
    }

    /// A follower found the checkpoint at an index bad.
    func discardCheckpoint(_ index: LogIndex) { if kept?.index == index { kept = nil } }

    /// Nobody answered for a snapshot: the message is lost, or the follower is gone. The real transport tells by its connection's end.
    func snapshotOverdue(to target: NodeID, _ index: LogIndex) {
        guard let progress = raft.progress(of: target), progress.state == .snapshot, progress.pendingSnapshot == index,
            progress.match < index
        else { return }
        tell(.undelivered(target))
    }

    // MARK: The receiver

    func fetchSnapshot(_ message: Message) {
        incoming = message.snapshot.flatMap { world.checkpoint($0.data) }
        world.schedule(.snapshotFetched(id, life), after: world.dice.between(5_000, 300_000))
    }

    func snapshotFetched() {
        if let checkpoint = incoming, !checkpoint.isBad, world.isConnected(checkpoint.owner, id) {
            take(.fetched(checkpoint.head))
        } else {
            let isBad = incoming?.isBad ?? false
            incoming = nil
            take(.fetchFailed(isBad: isBad))
        }
        turn()
    }

    /// The pointer to the new rows is durable; from here on a restart finds them, with the old log beside them.
    func rowsSwapped() {
        isApplying = false
        guard let checkpoint = incoming else { return world.fail("node \(id) installs rows that are not here") }
        incoming = nil
        node.durableRows = checkpoint.rows
        rows = checkpoint.rows
        sweep = SweepSchedule()
        // A flush of the rows before says nothing of these.
        flushing = nil
        do throws(RowError) {
            applier = try Applier(loading: rows)
        } catch {
            return world.fail("node \(id) cannot load the installed rows: \(error.message)")
        }
        world.installed(self, checkpoint)
        tell(.installed(applier.replicated))
        startApplying()
    }
}
