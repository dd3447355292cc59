internal import NIOCore
internal import ReplicaCore

/// What the other voters say of their disks, and what follows for a node whose own disk is full.
struct OtherDisks: Sendable {
    private let members: Members
    private let voters: [ClusterStatus.Node]

    /// Asks all voters but `node`.
    init(of members: Members, besides node: UInt64, through peers: Peers) async {
        let deadline = NIODeadline.now() + NodeReport.patience
        self.members = members
        voters = await withTaskGroup(of: NodeReport.self) { group in
            for voter in Set(members.voters + members.outgoingVoters) where voter != node {
                group.addTask { await NodeReport(of: voter, at: "", through: peers, deadline: deadline) }
            }
            var voters: [ClusterStatus.Node] = []
            for await report in group { voters.append(report.node) }
            return voters
        }
    }

    /// The voters that say that their disks are full. One that does not answer is not among them.
    var full: Set<UInt64> { Set(voters.filter(\.full).map(\.id)) }

    private var roomy: [ClusterStatus.Node] {
        voters.filter { !$0.full && !$0.quarantined && $0.roomBytes ?? 0 >= UInt64(ChunkLimits.chunkBytesMax) }
    }

    /// Whether the voters that can take any chunk are a quorum.
    var haveRoom: Bool { members.isQuorum(roomy.map(\.id)) }

    /// The voter that should lead in place of a full leader; nil if writes would be refused there too.
    ///
    /// A complete leader waits for a complete voter, because another one would hand back (`LeaderPreference`).
    func successor(ofComplete isComplete: Bool) -> UInt64? {
        guard haveRoom else { return nil }
        let able = roomy.filter { $0.role == .follower && !$0.voteWithheld && ($0.complete || !isComplete) }
        return able.max { ($0.complete ? 1 : 0, $0.applied) < ($1.complete ? 1 : 0, $1.applied) }?.id
    }
}

extension NodeParts {
    /// The leader's look at the other disks. If its own is full, it hands over. Returns the voters that are full.
    func compareDisks() async -> Set<UInt64> {
        let others = await OtherDisks(of: state.now.members, besides: identity.node, through: peers)
        guard space.report.isFull, let successor = others.successor(ofComplete: chunks.completeness.missingBytes == 0)
        else { return others.full }
        do throws(HoldfastError) {
            try await replica.ask { .transfer($0, to: successor) }
            services.log(.notice, "Node \(successor) leads now, because the disk of this node is full.", [:])
            events.note(
                kind: "hand-over", "Node \(identity.node) has handed the leadership to node \(successor).",
                reasons: ["The disk of node \(identity.node) is full."], isAutomatic: true)
        } catch {
            services.log(.debug, "Node \(successor) did not take over from this full node.", ["reason": error.message])
        }
        return others.full
    }
}
