internal import ChunkReplication
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization

/// Whether a node should get requests and, if not, why. A rolling update stops the next node as soon as this one is
/// ready. So a ready node has its vote and its models.
enum Readiness: String {
    case ready
    /// The node starts or stops, or a gateway reaches no quorum.
    case unavailable
    case quarantined
    /// The node is not a member yet, or has not taken the place of the member that it replaces.
    case joining
    case leaderless
    /// The standby has no whole copy of the primary yet.
    case seeding
    /// The node lacks log entries or models from before its start, or its vote does not count.
    case behind
}

extension NodeParts {
    var readiness: Readiness {
        let now = state.now
        let replaced = now.roster[identity.node]?.wish?.replaces
        if now.isStopped { return .unavailable }
        if now.quarantine != nil { return .quarantined }
        if !now.members.contains(identity.node) || now.members.voters.contains(replaced ?? noNode) { return .joining }
        if now.leadership.leader == noNode { return .leaderless }
        // A learner never campaigns, so it remembers a leader that is long gone.
        if !now.members.voters.contains(identity.node) {
            let silent = silentMembers.withLock { $0 }
            if !now.members.isQuorum(now.members.everyone.filter { !silent.contains($0) }) { return .leaderless }
        }
        if now.isSeeding { return .seeding }
        return hasCaughtUp.load(ordering: .relaxed) && !now.hasNoVote && !now.isMoving ? .ready : .behind
    }

    /// Sets `hasCaughtUp` when the node has what was committed before its start. Later pushes do not count: every node
    /// lacks those for a moment.
    func catchUp() async {
        var needed: Revision?
        repeat {
            let now = state.now
            guard now.standing == .confirmed, now.members.contains(identity.node) else { continue }
            let revision = needed ?? now.publishedRevision
            needed = revision
            guard await hasModels(through: revision) else { continue }
            return hasCaughtUp.store(true, ordering: .relaxed)
        } while await Router.sleeps(.milliseconds(needed == nil ? 50 : 250))
    }

    private func hasModels(through revision: Revision) async -> Bool {
        let (through, missing) = chunks.completeness
        if through >= revision || state.now.members.everyone.count == 1 { return true }
        guard missing > 0 else { return false }
        // A chunk that all nodes have lost must not keep all of them out of service.
        let others = await clusterStatus().nodes.filter { $0.id != identity.node && $0.role != .unreachable }
        return !others.isEmpty && others.allSatisfy { $0.missingBytes >= missing }
    }
}
