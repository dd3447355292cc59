import RaftCore
import Testing

@testable import ReplicaCore

/// What a leader decides about a change of the members.
@Suite struct MembershipPlanTests {
    /// Three voters and a learner, all well, led by node 1.
    private func view(_ change: (inout MembershipView) -> Void = { _ in }) -> MembershipView {
        var view = MembershipView(
            node: 1, members: Members(voters: [1, 2, 3], learners: [4]), roster: Roster(),
            endpoints: [1: "h:1", 2: "h:2", 3: "h:3", 4: "h:4"], isChanging: false, answering: [1, 2, 3, 4],
            caughtUp: [1, 2, 3, 4], complete: [1, 2, 3, 4], orphaned: [], looked: [1, 2, 3, 4, 5])
        change(&view)
        return view
    }

    private func joint(_ steps: [ConfigurationChange.Step]) -> MembershipPlan {
        .propose(ConfigurationChange(steps, transition: .jointImplicit))
    }

    private func refusal(_ plan: MembershipPlan) -> ErrorCode? {
        if case .refuse(let error) = plan { return error.code }
        return nil
    }

    private func sentence(_ plan: MembershipPlan) -> String? {
        switch plan {
        case .wait(let sentence), .waitBriefly(let sentence): sentence
        default: nil
        }
    }

    @Test func `a learner joins directly, voters change through a joint configuration`() {
        #expect(
            MembershipPlan(.addLearner(5, endpoint: "h:5"), view())
                == .propose(ConfigurationChange([.init(.addLearner, 5)])))
        #expect(MembershipPlan(.promote(4), view()) == joint([.init(.addVoter, 4)]))
        #expect(MembershipPlan(.remove(4), view()) == .propose(ConfigurationChange([.init(.remove, 4)])))
        #expect(MembershipPlan(.remove(3), view()) == joint([.init(.remove, 3)]))
        #expect(
            MembershipPlan(.replace(old: 3, new: 4, endpoint: "h:4"), view())
                == joint([.init(.addVoter, 4), .init(.remove, 3)]))
    }

    @Test func `a node with writes that the others lack is not let go`() {
        let view = view { $0.orphaned = [3, 4] }
        #expect(refusal(MembershipPlan(.remove(3), view)) == .preconditionFailed)
        #expect(refusal(MembershipPlan(.remove(4), view)) == .preconditionFailed)
        #expect(refusal(MembershipPlan(.replace(old: 3, new: 5, endpoint: "h:5"), view)) == .preconditionFailed)
        #expect(MembershipPlan(.remove(2), view) == joint([.init(.remove, 2)]))
    }

    @Test func `a node that votes already takes nobody's place, so that there are never fewer voters`() {
        let plan = MembershipPlan(.replace(old: 3, new: 2, endpoint: "h:2"), view())
        #expect(refusal(plan) == .preconditionFailed)
    }

    @Test func `the only voter is replaced by one that votes beside it first`() {
        let request = MembershipRequest.replace(old: 1, new: 2, endpoint: "h:2")
        func alone(_ members: Members) -> MembershipView {
            view {
                $0.members = members
                $0.endpoints = [1: "h:1", 2: "h:2"]
                ($0.answering, $0.caughtUp, $0.complete) = ([1, 2], [1, 2], [1, 2])
            }
        }
        #expect(MembershipPlan(request, alone(Members(voters: [1], learners: [2]))) == joint([.init(.addVoter, 2)]))
        var both = alone(Members(voters: [1, 2]))
        #expect(MembershipPlan(request, both) == .handOver(to: 2))
        both.node = 2
        #expect(MembershipPlan(request, both) == joint([.init(.remove, 1)]))
    }

    @Test func `what is so already is done`() {
        #expect(MembershipPlan(.addLearner(4, endpoint: "h:4"), view()) == .done)
        #expect(MembershipPlan(.addLearner(3, endpoint: "h:3"), view()) == .done)
        #expect(MembershipPlan(.promote(3), view()) == .done)
    }

    @Test func `one change at a time`() {
        for request in [MembershipRequest.promote(4), .remove(3), .addLearner(5, endpoint: "h:5")] {
            #expect(sentence(MembershipPlan(request, view { $0.isChanging = true })) != nil)
            #expect(sentence(MembershipPlan(request, view { $0.members.outgoingVoters = [1, 2] })) != nil)
        }
    }

    @Test func `a learner votes only when it answers, has caught up and holds every chunk`() {
        for request in [MembershipRequest.promote(4), .replace(old: 3, new: 4, endpoint: "h:4")] {
            #expect(sentence(MembershipPlan(request, view { $0.answering.remove(4) }))?.contains("answer") == true)
            #expect(sentence(MembershipPlan(request, view { $0.caughtUp.remove(4) }))?.contains("caught up") == true)
            #expect(sentence(MembershipPlan(request, view { $0.complete.remove(4) }))?.contains("copying") == true)
        }
        #expect(refusal(MembershipPlan(.promote(9), view())) == .notFound)
    }

    @Test func `a voter leaves only if the rest can decide and holds what is published`() {
        let lonely = view { $0.answering = [1, 3] }
        #expect(sentence(MembershipPlan(.remove(3), lonely))?.contains("no quorum") == true)
        #expect(MembershipPlan(.remove(2), lonely) == joint([.init(.remove, 2)]), "the one that is gone may go")
        let poor = view { $0.complete = [1, 3] }
        #expect(sentence(MembershipPlan(.remove(3), poor))?.contains("published") == true)
        #expect(MembershipPlan(.remove(2), poor) == joint([.init(.remove, 2)]))
        #expect(refusal(MembershipPlan(.remove(9), view())) == .notFound)
        let last = view { $0.members = Members(voters: [1], learners: [4]) }
        #expect(refusal(MembershipPlan(.remove(1), last)) == .preconditionFailed)
    }

    @Test func `members look at their disks before one leaves or a learner votes`() {
        func plan(_ request: MembershipRequest, looked: Set<NodeID> = []) -> MembershipPlan {
            MembershipPlan(request, view { $0.looked = looked })
        }
        #expect(plan(.remove(3)) == .look(at: [1, 2]))
        #expect(plan(.remove(3), looked: [1, 3]) == .look(at: [2]))
        #expect(plan(.remove(1)) == .look(at: [2, 3]), "also before a leader hands over")
        #expect(plan(.promote(4)) == .look(at: [1, 2, 3, 4]))
        #expect(plan(.replace(old: 3, new: 4, endpoint: "h:4")) == .look(at: [1, 2, 4]))
        #expect(plan(.remove(4)) == .look(at: [1, 2, 3]), "a learner may have the last copy")
        let poor = view { $0.complete = [4] }
        #expect(sentence(MembershipPlan(.remove(4), poor))?.contains("published") == true)
        let silent = view { $0.answering = [1, 3, 4] }
        #expect(MembershipPlan(.remove(4), silent) == .propose(ConfigurationChange([.init(.remove, 4)])))
        let lonely = view { $0.answering = [1, 4] }
        #expect(sentence(MembershipPlan(.remove(4), lonely)) != nil, "who is silent says nothing")
    }

    @Test func `a leader that is to leave hands over to a complete voter first`() {
        #expect(MembershipPlan(.remove(1), view()) == .handOver(to: 2))
        let poor = view { $0.complete = [1, 3, 4] }
        #expect(sentence(MembershipPlan(.remove(1), poor))?.contains("published") == true, "2 of 2 are a quorum")
        let five = view {
            $0.members = Members(voters: [1, 2, 3, 5])
            $0.answering = [1, 2, 3, 5]
            $0.caughtUp = [1, 2, 3, 5]
            $0.complete = [1, 3, 5]
        }
        #expect(MembershipPlan(.remove(1), five) == .handOver(to: 3))
        #expect(sentence(MembershipPlan(.remove(1), view { $0.caughtUp = [1] }))?.contains("leadership") == true)
    }

    @Test func `an address belongs to one member, but a new disk may stand where the old one did`() {
        #expect(refusal(MembershipPlan(.addLearner(5, endpoint: "h:3"), view())) == .alreadyExists)
        #expect(refusal(MembershipPlan(.addLearner(4, endpoint: "h:9"), view())) == .alreadyExists)
        let plan = MembershipPlan(.replace(old: 3, new: 5, endpoint: "h:3"), view())
        #expect(plan == .propose(ConfigurationChange([.init(.addLearner, 5)])))
        #expect(refusal(MembershipPlan(.replace(old: 3, new: 5, endpoint: "h:2"), view())) == .alreadyExists)
        #expect(refusal(MembershipPlan(.replace(old: 3, new: 3, endpoint: "h:3"), view())) == .invalidArgument)
        #expect(refusal(MembershipPlan(.replace(old: 9, new: 5, endpoint: "h:5"), view())) == .notFound)
    }
}
