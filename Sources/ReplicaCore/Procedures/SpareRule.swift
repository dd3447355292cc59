package import RaftCore

/// What a member says of itself when the leader considers a replacement.
package struct MemberHealth: Sendable {
    /// The newest feature version that it knows.
    var featureVersion: UInt32
    /// Whether its log or its rows are being restored.
    var isRepairing: Bool
    var isDiskFull: Bool

    package init(featureVersion: UInt32, isRepairing: Bool, isDiskFull: Bool) {
        (self.featureVersion, self.isRepairing, self.isDiskFull) = (featureVersion, isRepairing, isDiskFull)
    }
}

/// What will become of a voter that is missing.
package struct Prospect: Sendable, Equatable {
    package var missing: NodeID
    /// The spare that can take its place; nil if none can.
    package var spare: NodeID?
    /// Why nothing happens by itself, as the end of a sentence.
    package var obstacle: String?
    /// How much longer the leader waits, in milliseconds.
    package var waitMilliseconds: UInt64
}

/// Whether a spare takes the place of a missing voter: a pure decision from one look of the leader.
struct SpareRule: Sendable {
    var state: ReplicatedState
    /// The voters that nobody has reached, each with the voters that have tried.
    var missing: [NodeID: [NodeID]] = [:]
    /// The voters and spares that answer the leader.
    var health: [NodeID: MemberHealth] = [:]
    /// Members that have committed writes which the others lack.
    var orphaned: Set<NodeID> = []
    /// Whether the members are changing, or a person waits for that.
    var isChanging = false
    /// How long the last replacement still forbids the next one, in milliseconds.
    var gapMilliseconds: UInt64 = 0

    /// - Parameter wait: how much longer the voter must be missing, in milliseconds.
    func prospect(of voter: NodeID, wait: UInt64) -> Prospect {
        let spare = state.spares.first { lack(ofSpare: $0) == nil }
        let noSpare = spare == nil ? state.spares.first.flatMap(lack(ofSpare:)) ?? "there is no spare" : nil
        return Prospect(
            missing: voter, spare: spare, obstacle: obstacle(to: voter) ?? noSpare,
            waitMilliseconds: max(wait, gapMilliseconds))
    }

    private func obstacle(to voter: NodeID) -> String? {
        let others = state.members.voters.filter { $0 != voter }
        if state.automation.pause != nil { return "automation is paused" }
        if let second = others.first(where: { health[$0] == nil }) { return "node \(second) is missing too" }
        guard state.members.isQuorum(missing[voter] ?? []) else { return "no majority says that it is gone" }
        let successors = Growth(state.members, state.roster).joining
        if isChanging || state.members.isJoint || !successors.isEmpty { return "the members are changing" }
        if health.values.contains(where: { $0.featureVersion > state.featureVersion }) {
            return "an upgrade is under way"
        }
        if let node = others.first(where: { health[$0]?.isRepairing == true }) { return "node \(node) is under repair" }
        if state.isSeeding { return "this site is being filled" }
        if state.site.switchover != nil { return "the sites are changing their roles" }
        return orphaned.contains(voter) ? "it has acknowledged writes that the others lack" : nil
    }

    func lack(ofSpare spare: NodeID) -> String? {
        guard let health = health[spare] else { return "the spare, node \(spare), does not answer" }
        if health.isDiskFull { return "the disk of the spare, node \(spare), is full" }
        let isComplete = state.publishedRevision == 0 || state.isComplete(spare)
        return isComplete && !health.isRepairing ? nil : "the spare, node \(spare), does not hold everything yet"
    }
}
