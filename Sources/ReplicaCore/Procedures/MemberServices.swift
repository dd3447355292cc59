package import RaftCore

/// The services that change and repair members: this node's engine, and questions to other nodes.
package protocol MemberServices: Services {
    /// Looks at the engine between two of its inputs.
    func inspect<Value: Sendable>(
        _ body: @escaping @Sendable (borrowing Engine) -> Value
    ) async throws(Refusal) -> Value
    /// Gives the engine an input that it answers. Throws if the answer is a failure.
    func ask(_ input: @escaping @Sendable (Ticket) -> Engine.Input) async throws(Refusal) -> Engine.Answer
    /// Gives the engine an input that has no answer.
    func tell(_ input: Engine.Input) async
    /// Removes the mark that says that this node's log must be repaired, durably.
    func removeRepairMark() async throws(Refusal)

    /// Where a member is, `HOST:PORT`.
    func endpoint(of member: NodeID) -> String?
    /// Which disk answers at the address of a node that is to join; nil if nobody answers. Throws if it cannot join.
    func visit(_ newcomer: MemberAddress) async throws(Refusal) -> Incarnation?
    /// Up to which revision a member has every published chunk, by a look at its disk that is no older than `age`.
    /// Throws while the member lacks a secret that another one may have.
    func completeness(of member: NodeID, age: Duration, patience: Duration) async throws(Refusal) -> UInt64
    /// Whether a member has found that the bucket or another one of `members` has all its chunks.
    func mayDropCache(_ member: NodeID, beside members: [NodeID], patience: Duration) async throws(Refusal) -> Bool
    /// Asks a member to run `LogRepair.forget` for this node.
    func askToForget(at member: NodeID, patience: Duration) async throws(Refusal) -> LogIndex
}
