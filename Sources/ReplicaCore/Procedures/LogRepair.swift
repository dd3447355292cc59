package import RaftCore

/// Repairs a node that may have lost entries that it acknowledged, and then gives it its vote back. Its log was
/// damaged, or somebody put an older copy of its disk back. `Raft+Amnesia.swift` says why this is safe.
///
/// ```
///   marked, no vote ─▶ a leader forgets what the old log acknowledged, and names an index ─▶ everything through
///   it is here, durable and committed ─▶ the mark is removed, durably ─▶ votes count
/// ```
/// If the others went on without the lost entries, no leader can bring them back, and the vote counts at once.
/// After a restart the repair begins anew: only the mark is kept.
package struct LogRepair<Node: MemberServices>: Sendable {
    private let node: Node
    private let patience = Duration.seconds(2)
    private let pause = Duration.milliseconds(50)

    package init(node: Node) { self.node = node }

    /// Runs at the damaged node, and returns when its vote counts again. Throws only if the node stops.
    package func run() async throws(Refusal) {
        node.log(
            .warning,
            "This node may have lost writes that it confirmed. "
                + "It votes again once the others have repaired its log.",
            [:])
        var index: LogIndex?
        // Without this node's vote there may be no leader that names an index.
        while try await !isRepaired(through: index ?? .max) {
            if index == nil { index = try await askLeader() }
            try await node.sleep(index == nil ? pause * 5 : pause)
        }
        while await !removesMark() { try await node.sleep(patience) }
        await node.tell(.allowVotes)
        node.log(.notice, "The log is repaired. This node votes again.", [:])
    }

    /// Runs at the leader, which forgets what a member has acknowledged. Returns the index through which the member must
    /// hold everything before it votes again.
    package func forget(_ member: NodeID, patience: Duration) async throws(Refusal) -> LogIndex {
        let before = try await node.inspect { $0.raft.leadership }
        guard before.role == .leader else { throw .notLeader }
        await node.tell(.forgetProgress(of: member))
        try await node.barrier(patience: patience)
        let (after, index) = try await node.inspect { ($0.raft.leadership, $0.appliedIndex) }
        // Another leader has forgotten nothing.
        guard after == before else { throw .notLeader }
        return index
    }

    /// Whether the log holds everything through `index`, or no voter can bring the lost entries back.
    private func isRepaired(through index: LogIndex) async throws(Refusal) -> Bool {
        try await node.inspect { engine in engine.hasLostForGood ? true : engine.raft.holds(committedThrough: index) }
    }

    /// Asks the known leader to forget, and then all others; nil if none of them leads.
    private func askLeader() async throws(Refusal) -> LogIndex? {
        let (own, leader) = try await node.inspect { ($0.raft.id, $0.raft.leader) }
        let others = node.state.members.everyone.filter { $0 != leader }
        for member in [leader] + others where member != own && member != noNode {
            do {
                return try await node.askToForget(at: member, patience: patience)
            } catch {
                node.log(
                    .debug, "Another node cannot begin the repair yet.", ["node": "\(member)", "reason": error.message])
            }
        }
        return nil
    }

    private func removesMark() async -> Bool {
        do {
            try await node.removeRepairMark()
            return true
        } catch {
            node.log(.error, "This node could not record that its repair is done.", ["error": error.message])
            return false
        }
    }
}
