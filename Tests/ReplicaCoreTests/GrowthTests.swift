import RaftCore
import Testing

@testable import ReplicaCore

/// Nodes that join by themselves.
@Suite struct GrowthTests {
    /// All is well, and node 1 leads. `wishes` says whom each node that joined by itself replaces.
    private func view(_ voters: [NodeID], _ learners: [NodeID], wishes: [NodeID: NodeID]) -> MembershipView {
        let all = Set(voters + learners)
        var roster = Roster()
        for node in all {
            let wish = wishes[node].map { VoteWish(replaces: $0) }
            roster.set(MemberRecord(node: node, endpoint: "h:\(node)", incarnation: Incarnation(node, 1), wish: wish))
        }
        return MembershipView(
            node: 1, members: Members(voters: voters, learners: learners), roster: roster,
            endpoints: Dictionary(uniqueKeysWithValues: all.map { ($0, "h:\($0)") }), isChanging: false, answering: all,
            caughtUp: all, complete: all, orphaned: [], looked: all)
    }

    private func steps(_ request: MembershipRequest, _ view: MembershipView) -> [ConfigurationChange.Step] {
        guard case .propose(let change) = MembershipPlan(request, view) else { return [] }
        return change.steps
    }

    @Test func `new nodes vote two at a time, and one alone only to make the number odd`() {
        let lonely = view([1], [2], wishes: [2: 0])
        #expect(MembershipPlan(.grow, lonely) == .done)
        #expect(Growth(lonely.members, lonely.roster).waitsForPartner == 2)
        #expect(
            steps(.grow, view([1], [2, 3, 4], wishes: [2: 0, 3: 0, 4: 0])) == [
                .init(.addVoter, 2), .init(.addVoter, 3),
            ])
        #expect(steps(.grow, view([1, 2], [3, 4], wishes: [3: 0, 4: 0])) == [.init(.addVoter, 3)])
    }

    @Test func `a learner that an operator added stays one, and is nobody's partner`() {
        #expect(MembershipPlan(.grow, view([1], [2, 3, 4], wishes: [2: 0])) == .done)
    }

    @Test func `a node that lacks something gets no vote, and holds nobody else up`() {
        for part in [\MembershipView.answering, \.caughtUp, \.complete] {
            var view = view([1], [2, 3, 4], wishes: [2: 0, 3: 0, 4: 0])
            view[keyPath: part].remove(2)
            #expect(steps(.grow, view).map(\.node) == [3, 4])
            view[keyPath: part].remove(3)
            #expect(steps(.grow, view).isEmpty)
        }
    }

    @Test func `a node that replaces a member needs no partner`() {
        #expect(
            steps(.grow, view([1, 2, 3], [4, 5], wishes: [4: 0, 5: 3])) == [.init(.addVoter, 5), .init(.remove, 3)])
        #expect(MembershipPlan(.grow, view([1, 2], [], wishes: [2: 1])) == .handOver(to: 2))
    }

    @Test func `a disk joins once, and takes a member's address only to replace that member`() {
        let view = view([1], [2], wishes: [2: 0])
        #expect(MembershipPlan(.join(endpoint: "h:2", disk: Incarnation(2, 1), wish: VoteWish()), view) == .done)
        #expect(steps(.join(endpoint: "h:9", disk: Incarnation(2, 1), wish: VoteWish()), view).isEmpty)
        let disk = Incarnation(9, 9)
        #expect(steps(.join(endpoint: "h:2", disk: disk, wish: VoteWish()), view).isEmpty)
        #expect(steps(.join(endpoint: "h:2", disk: disk, wish: VoteWish(replaces: 2)), view) == [.init(.addLearner, 3)])
    }

    @Test func `a member that moves keeps its wish to vote`() throws {
        let view = view([1], [2], wishes: [2: 0])
        let moved = MemberAddress.encode([MemberAddress(node: 2, endpoint: "g:1", wish: VoteWish())])
        let change = ConfigurationChange([.init(.update, 2)], context: moved)
        #expect(MembershipPlan(.move(2, endpoint: "g:1"), view) == .propose(change))
        #expect(steps(.move(3, endpoint: "g:1"), view).isEmpty)
    }

    @Test func `a member leaves a silent address only if a process there has no quorum`() {
        let cases: [(voters: [UInt64], followers: [UInt64], moves: Bool)] = [
            ([1], [], true), ([1, 2], [], false), ([1, 2], [2], true), ([1, 2, 3], [2], false),
            ([1, 2, 3], [1, 2, 2, 9], false), ([1, 2, 3], [2, 3], true), ([1, 2, 3, 4, 5], [2, 3], false),
            ([1, 2, 3, 4, 5], [2, 3, 4], true),
        ]
        for (voters, followers, moves) in cases {
            #expect(Members(voters: voters).letMove(1, followedBy: followers) == moves, "\(voters) \(followers)")
        }
    }

    @Test func `of two nodes that chose the same ID the first keeps it, also after a restart`() throws {
        func join(_ disk: UInt64) -> MembershipChange {
            let address = MemberAddress(
                node: 9, endpoint: "h:\(disk)", incarnation: Incarnation(disk, 1), wish: VoteWish(replaces: disk))
            return MembershipChange(
                [.init(.addLearner, 9)], addresses: MemberAddress.decode(MemberAddress.encode([address])))
        }
        var replica = try TestReplica()
        #expect(try replica.configure(join(1)) == nil)
        #expect(try replica.configure(join(2)) != nil)
        try replica.restart()
        #expect(replica.applier.roster[9]?.endpoint == "h:1")
        #expect(replica.applier.roster[9]?.wish == VoteWish(replaces: 1))
    }
}
