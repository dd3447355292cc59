internal import RaftCore

/// The members that run, but have not told this node since its start what they remember of it. Such a member may dial a
/// copy that has got this node's place. This node takes part in no election until `Relocation` has asked them.
///
/// It counts rounds of questions and not time, because one silent member makes each round slow.
struct Witnesses {
    /// One round may have begun already, and the next may only learn the member's address.
    private static let rounds = 5

    private var roundsLeft: [NodeID: Int] = [:]
    private var heard: Set<NodeID> = []

    /// The member has accepted a connection, or has refused it because it is connected to a copy of this node.
    mutating func expect(_ node: NodeID) { if !heard.contains(node) { roundsLeft[node] = Self.rounds } }

    mutating func hear(_ node: NodeID) {
        heard.insert(node)
        roundsLeft[node] = nil
    }

    func hasHeard(_ node: NodeID) -> Bool { heard.contains(node) }

    mutating func endRound() { roundsLeft = roundsLeft.compactMapValues { $0 > 1 ? $0 - 1 : nil } }

    func areAwaited(among voters: [NodeID]) -> Bool { roundsLeft.keys.contains(where: voters.contains) }
}
