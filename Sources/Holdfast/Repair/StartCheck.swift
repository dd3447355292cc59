internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore

/// What a node finds out after each start, before it calls itself ready and complete: its disk may have been set back, or hold what the others lack.
///
/// ```
///   started ── every member that answers has told what it remembers ──▶ ready ── a quorum has the same history ──▶ may be complete
/// ```
/// Before it is ready, the node takes part in no election and follows no leader. Nothing else waits for the check.
struct StartCheck: Sendable {
    let node: NodeID
    let state: MemberState
    let replica: Replica
    let recollection: Recollection
    let peers: IntegrityPeers
    let logger: Logger

    /// How long a node waits at most for members that answer and tell nothing: longer than a dial may take.
    private static let patience = TimeAmount.seconds(12)
    private static let pauseNanoseconds: UInt64 = 200_000_000

    func run() async {
        guard state.now.standing == .started else { return }
        await hearOthers()
        state.update { $0.standing = .heard }
        while !Task.isCancelled {
            if state.now.quarantine == nil, await isConfirmed() {
                return state.update { $0.standing = .confirmed }
            }
            // Cancellation ends the pause, and then the loop.
            try? await Task.sleep(nanoseconds: Self.pauseNanoseconds)
        }
    }

    private func hearOthers() async {
        let deadline = NIODeadline.now() + Self.patience
        while !Task.isCancelled {
            if await replica.loop.run({ recollection.hasHeardOthers }) { return }
            guard .now() < deadline else {
                return logger.warning(
                    "Some members did not say what they remember of this node. It starts anyway.")
            }
            // Cancellation ends the pause, and then the loop.
            try? await Task.sleep(nanoseconds: 10_000_000)
        }
    }

    /// Whether a quorum, this node with it, has the same history, now that everything committed before is applied here.
    private func isConfirmed() async -> Bool {
        let deadline = NIODeadline.now() + IntegrityPeers.patience
        do throws(HoldfastError) {
            // A leader that lacks what is committed here does not answer this.
            try await replica.barrier(deadline: deadline)
        } catch {
            logger.debug("This node's history is not confirmed.", metadata: ["reason": "\(error.message)"])
            return false
        }
        let now = state.now
        let others = now.members.everyone.filter { $0 != node }
        let words = await peers.hashes(
            after: now.applied.revision, appliedAtLeast: now.applied.index, of: others, logger)
        return now.members.isQuorum([node] + words.filter { $0.1 == now.applied.feedHash }.map(\.0))
    }
}
