internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import Primitives
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

// How an operator lists a node's orphans and releases the node. The numbers refer to the invariants of `NodeOrphans`.
extension NodeOrphans {
    private static let orphansMax = 64

    /// The next revisions that only one node has, this one or another.
    func list(_ asked: OrphanQuestion) async throws(HoldfastError) -> [Orphan] {
        if asked.node == node { return try await list(after: asked.after) }
        switch await ask(asked.node, NodeRequests.orphans, asked, patience: Self.patience * 4) {
        case .success(let answer): return try answer.decoded
        case .failure(let failure) where failure.isAnswer: throw failure.error
        case .failure:
            throw HoldfastError(
                .unavailable,
                "Node \(asked.node) does not answer. Start it. If it already runs, give its address with --endpoint.")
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
        // The next two checks keep (5). After a crash, the node must first apply the end of its log again.
        let last = await onLoop { $0.raft.lastIndex }
        guard await isApplied(last, deadline: .now() + .seconds(1)) else {
            throw HoldfastError(.unavailable, "Node \(node) has not applied its whole log yet. Try again in a moment.")
        }
        guard max(mark.revision, 1) >= state.now.applied.feedFloor else {
            throw HoldfastError(
                .preconditionFailed,
                "Node \(node) cannot list all writes that the others lack, because old history was compacted. It still "
                    + "has its data. Stop it, copy its directory, and run 'holdfast cluster recover' on the copy. Read "
                    + "the missing keys and models from that copy. Then start the node, and give up its writes with "
                    + "'cluster orphans drop'."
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
                // The new mark comes first. A node without any mark would start with the history that it gave up.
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
}
