import RaftCore
import Testing

@testable import ReplicaCore

/// When a spare may take the place of a voter, and what apply makes of a decision that came too late.
@Suite struct SpareTests {
    private static let well = MemberHealth(featureVersion: FeatureVersion.fourth, isRepairing: false, isDiskFull: false)

    /// Node 3 of three voters is gone, and nodes 4 and 5 are spares.
    private func prospect(_ change: (inout SpareRule) -> Void) -> Prospect {
        var state = ReplicatedState(members: Members(voters: [1, 2, 3], learners: [4, 5]))
        state.featureVersion = FeatureVersion.fourth
        for spare in [4, 5] as [NodeID] { state.roster.set(MemberRecord(node: spare, wish: .spare)) }
        var rule = SpareRule(state: state, missing: [3: [1, 2]])
        for node in [1, 2, 4, 5] as [NodeID] { rule.health[node] = Self.well }
        change(&rule)
        return rule.prospect(of: 3, wait: 0)
    }

    @Test func everyConditionMustHold() {
        #expect(prospect { _ in } == Prospect(missing: 3, spare: 4, obstacle: nil, waitMilliseconds: 0))
        #expect(prospect { $0.health[4]?.isDiskFull = true }.spare == 5)
        let obstacles: [(String, (inout SpareRule) -> Void)] = [
            ("no majority says that it is gone", { $0.missing[3] = [1] }),
            ("node 2 is missing too", { $0.health[2] = nil }),
            ("the members are changing", { $0.isChanging = true }),
            ("the members are changing", { $0.state.roster.set(MemberRecord(node: 5, wish: VoteWish(replaces: 3))) }),
            ("an upgrade is under way", { $0.health[2]?.featureVersion += 1 }),
            ("node 2 is under repair", { $0.health[2]?.isRepairing = true }),
            ("this site is being filled", { $0.state.isSeeding = true }),
            ("it has acknowledged writes that the others lack", { $0.orphaned = [3] }),
            ("the spare, node 4, does not hold everything yet", { $0.state.publishedRevision = 1 }),
            ("the spare, node 4, does not answer", { $0.health = [1: Self.well, 2: Self.well] }),
        ]
        for (sentence, change) in obstacles {
            let found = prospect(change).obstacle
            #expect(found == sentence)
        }
    }

    @Test func applyRefusesAStaleReplacement() throws {
        var replica = try TestReplica()
        func replace(_ old: NodeID, by sender: Sender = .cluster) throws -> String? {
            var change = MembershipChange([.init(.addVoter, 9), .init(.remove, old)], entersJoint: true)
            change.stamp = ConfigurationStamp(time: 7, sender: sender)
            return try replica.configure(change)?.message
        }
        _ = try replica.run(.raiseFeatures(to: FeatureVersion.fourth))
        let spare = MemberAddress(node: 9, endpoint: "h:9", wish: .spare)
        _ = try replica.configure(MembershipChange([.init(.addLearner, 9)], addresses: [spare]))
        #expect(try replace(8) == "The members have changed meanwhile.")
        _ = try replica.run(.automation(pausedFor: "work"))
        try replica.restart()
        #expect(try replace(1) == "Automation is paused.")
        #expect(try replace(1, by: Sender(.owner)) == nil)
        #expect(replica.applier.automation.replacedAt == 7)
    }
}
