import RaftCore
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

/// What a node tells of the members, and how it works them out.
@Suite struct MembershipReportTests {
    @Test func `a report names the role of every member`() {
        let report = MembershipReport(
            cluster: "c", bootstrap: Digest(1, 2, 3, 4), lineage: Lineage(1, 2),
            first: [MemberAddress(node: 1, endpoint: "h:1")],
            members: Members(voters: [1, 4], outgoingVoters: [1, 2], learners: [5]),
            addresses: [1, 2, 4, 5].map { MemberAddress(node: $0, endpoint: "h:\($0)") },
            removed: [3], nextID: 6, featureVersion: 2)
        #expect(report.clusterMembers.members.map(\.role) == [.voter, .leaving, .voter, .learner])
    }

    @Test func `an ID is refused where a disk had it`() throws {
        let report = MembershipReport(
            cluster: "c", bootstrap: .zero, lineage: .zero, first: [MemberAddress(node: 1, endpoint: "h:1")],
            members: Members(voters: [1, 4], learners: [5, 6]),
            addresses: [
                MemberAddress(node: 4, endpoint: "h:4"), MemberAddress(node: 5, endpoint: "h:5"),
                MemberAddress(node: 6, endpoint: "h:6", incarnation: Incarnation(1, 1)),
            ], removed: [3], nextID: 7, featureVersion: 1)
        for used in [UInt64(1), 3, 4, 6] {
            let error = #expect(throws: HoldfastError.self) { try report.checkUnused(used) }
            #expect(error?.code == .alreadyExists && error?.message.contains("7") == true)
        }
        for free in [UInt64(5), 7, 99] { try report.checkUnused(free) }
    }

    /// The state machine and consensus compute a configuration each on its own: they must agree on every change.
    @Test(arguments: UInt64(0)..<20)
    func `consensus and the state machine agree on every change`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var configuration = RaftConfiguration(id: 1)
        configuration.seed = seed
        var membership = Membership(configuration)
        let first = ConfigurationChange([1, 2, 3].map { .init(.addVoter, $0) })
        for step in first.steps {
            guard let next = try? membership.simplyChanged([step], lastIndex: 0) else { continue }
            membership = next
        }
        var members = Members(membership.confState)
        #expect(members == Members(voters: [1, 2, 3]))
        var taken = 0
        for _ in 0..<400 {
            let kinds: [ConfigurationChange.Step.Kind] = [.addVoter, .remove, .update, .addLearner]
            let steps = (0..<Int.random(in: 0...4, using: &random)).map { _ in
                ConfigurationChange.Step(
                    kinds[Int.random(in: 0..<4, using: &random)], UInt64.random(in: 0...6, using: &random))
            }
            let transitions: [ConfigurationChange.Transition] = [.auto, .jointImplicit, .jointExplicit]
            let change = ConfigurationChange(steps, transition: transitions[Int.random(in: 0..<3, using: &random)])
            let consensus = try? membership.changed(by: change, lastIndex: 1)
            let machine = try? members.changed(by: MembershipChange(change))
            #expect((consensus?.confState).map { Members($0) } == machine, "seed \(seed): \(change) of \(members)")
            guard let consensus, let machine else { continue }
            membership = consensus
            members = machine
            taken += 1
        }
        #expect(taken > 20, "seed \(seed): only \(taken) changes fitted")
    }
}
