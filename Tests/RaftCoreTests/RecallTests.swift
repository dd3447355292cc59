@testable internal import RaftCore
internal import Testing

/// An older copy of a member's disk was put back, and the other members remember more.
@Suite("A disk that was set back")
struct RecallTests {
    /// Node 1 leads term 1. Nodes 1 and 3 have committed entry 7. Node 3 then gets an older copy of its disk, and node
    /// 2 has never heard of the entry.
    private func setBack() -> Simulation {
        let simulation = Simulation(voters: [1, 2, 3], count: 3)
        simulation.step(1, .campaign)
        simulation.settle()
        for number in 0..<5 { simulation.propose(1, [UInt8(number)]) }
        simulation.settle()
        for node in simulation.nodes { node.recallTicks = 6 }
        simulation[3].copy = simulation[3].disk
        simulation.propose(1, [99])
        for _ in 0..<4 { simulation.settleExcept(2) }
        simulation.setBack(3)
        return simulation
    }

    private func promises(_ node: SimulatedNode) -> [Message] {
        node.step(.collect).flatMap { effect in
            if case .persist(let persist) = effect { persist.responses } else { [] as [Message] }
        }
    }

    private func request(_ from: NodeID, _ term: Term) -> Message {
        Message(.requestVote, to: 3, from: from, term: term, logTerm: term, index: 90)
    }

    @Test("a replica that just started holds a request for its vote until the others have told what they remember")
    func requestsWait() {
        let simulation = setBack()
        let node = simulation[3]
        _ = node.step(.receive(request(2, 5)))
        #expect(promises(node).isEmpty)
        _ = node.step(.campaign)
        #expect(node.raft.role == .follower)
        _ = node.step(.recalled(Remembered(), by: 1, in: 1))
        #expect(promises(node).isEmpty)
        _ = node.step(.recalled(Remembered(), by: 2, in: 1))
        #expect(promises(node).map(\.reject) == [false])
        #expect(node.raft.vote == 2)
    }

    @Test("a replica whose place a copy has had helps nobody to lead, even if no member remembers more of it")
    func aDisplacedReplicaWithholdsItsVote() {
        let node = setBack()[3]
        _ = node.step(.displaced)
        for other in [1, 2] as [NodeID] { _ = node.step(.recalled(Remembered(), by: other, in: 1)) }
        #expect(node.raft.withholdsVotes == true)
        _ = node.step(.votesAllowed)
        #expect(node.raft.withholdsVotes == false)
    }

    @Test("it waits no longer than it was told, so that a cluster with a dead node elects")
    func theWaitEnds() {
        let node = setBack()[3]
        _ = node.step(.receive(request(2, 5)))
        for _ in 0..<6 { _ = node.step(.tick) }
        #expect(promises(node).map(\.reject) == [false])
    }

    @Test("a leader that has told what it remembers takes no vote by claiming more")
    func aLaterClaimIsNoNews() {
        let claim = Message(.heartbeat, to: 3, from: 2, term: 2, commit: 1_000)
        let node = setBack()[3]
        for other in [1, 2] as [NodeID] { _ = node.step(.recalled(Remembered(), by: other, in: 1)) }
        _ = node.step(.receive(claim))
        let withholds = node.raft.withholdsVotes
        #expect(!withholds)
        // One that never told may know what this replica had.
        let silent = setBack()[3]
        _ = silent.step(.receive(claim))
        let admits = silent.raft.withholdsVotes
        #expect(admits)
    }

    @Test("it has heard the others once each has told it, or does not answer")
    func hearingTheOthers() {
        let node = setBack()[3]
        func hasHeard(allBut silent: Set<NodeID>) -> Bool { node.raft.hasHeard(allBut: silent) }
        #expect(!hasHeard(allBut: []))
        // Its waiting for a vote may be over: whoever stops the next node still waits for the word of this one.
        for _ in 0..<20 { _ = node.step(.tick) }
        #expect(!hasHeard(allBut: [2]))
        _ = node.step(.recalled(Remembered(), by: 1, in: 1))
        #expect(!hasHeard(allBut: []))
        #expect(hasHeard(allBut: [2]))
        _ = node.step(.recalled(Remembered(), by: 2, in: 1))
        #expect(hasHeard(allBut: []))
    }

    @Test("it learns that it holds less, withholds its vote, and is repaired")
    func lossIsNoticed() {
        let simulation = setBack()
        let node = simulation[3]
        #expect(node.raft.lastIndex == 6)
        for other in [NodeID(1), 2] { simulation.connect(other, to: 3) }
        #expect(node.withholdsVotes)
        #expect(simulation.noticed == 1)
        var question = request(2, 2)
        question.kind = .requestPreVote
        _ = node.step(.receive(question))
        #expect(promises(node).allSatisfy { $0.reject })
        simulation.forget(at: 1)
        for _ in 0..<8 {
            simulation.step(1, .tick)
            simulation.settle()
        }
        simulation.recover()
        #expect(!node.withholdsVotes)
        #expect(node.raft.lastIndex >= 7)
        // Nobody can take the vote away again, because node 3 has everything that it had lost.
        simulation.connect(1, to: 3)
        #expect(!node.withholdsVotes)
        #expect(simulation.violations.isEmpty)
    }

    @Test("a leader tells what everybody holds, itself included")
    func acknowledgementsAreTold() {
        let leader = setBack()[1]
        #expect(leader.raft.acknowledged.map(\.node) == [1, 2, 3])
        #expect(leader.raft.acknowledged.map(\.entry.index) == [7, 6, 7])
    }

    @Test("a leader that stays counts nothing that the member may have lost")
    func uncommittedAcknowledgementsAreForgotten() {
        let simulation = setBack()
        let leader = simulation[1]
        // The leader is still writing entry 8 to its disk, and node 3 had acknowledged it already.
        _ = leader.step(.propose([[8]]))
        _ = leader.step(.collect)
        let late = leader.acknowledgement(from: 3, of: 8)
        _ = leader.step(.receive(late))
        #expect(leader.raft.progress(of: 3)?.match == 8)
        simulation.connect(1, to: 3)
        _ = leader.step(.receive(late))
        _ = leader.step(.receive(Message(.appendEntriesResponse, to: 1, from: 1, term: 1, index: 8)))
        #expect(leader.raft.commitIndex == 7)
    }

    @Test("a vote that the disk has forgotten is not given again", arguments: [false, true])
    func forgottenVotes(entersTermFirst: Bool) {
        let simulation = setBack()
        let node = simulation[3]
        // Node 3 had voted for node 1 in term 4.
        let remembered = Remembered(term: 4, entry: EntryID(term: 1, index: 6))
        if entersTermFirst { _ = node.step(.receive(request(2, 4))) }
        _ = node.step(.recalled(remembered, by: 1, in: 1))
        _ = node.step(.recalled(Remembered(), by: 2, in: 1))
        #expect(node.withholdsVotes)
        _ = node.step(.receive(request(2, 4)))
        _ = node.step(.votesAllowed)
        _ = node.step(.receive(request(2, 4)))
        #expect(promises(node).allSatisfy { $0.reject })
        #expect(node.raft.term == 4)
        _ = node.step(.receive(request(2, 5)))
        #expect(promises(node).map(\.reject) == [false])
    }

    @Test("a heartbeat that commits more than there is shows the loss, whatever release its sender has")
    func heartbeatsShowTheLoss() {
        let simulation = setBack()
        simulation.step(3, .receive(Message(.heartbeat, to: 3, from: 1, term: 1, commit: 7)))
        #expect(simulation[3].withholdsVotes)
        #expect(simulation.noticed == 1)
    }

    @Test("a member that lost nothing keeps its vote")
    func soundNodesVote() {
        let simulation = setBack()
        simulation[2].restart()
        for other in [NodeID(1), 3] { simulation.connect(other, to: 2) }
        let isRecalling = simulation[2].raft.isRecalling
        #expect(!isRecalling && !simulation[2].withholdsVotes)
        // This also holds if the others tell it what it has done since its start.
        simulation.step(1, .transferLeadership(to: 2))
        simulation.settle()
        #expect(simulation[2].raft.role == .leader)
        simulation.connect(1, to: 2)
        #expect(!simulation[2].withholdsVotes)
    }

    private func isFinal(_ node: SimulatedNode, _ parted: Set<NodeID>) -> Bool {
        node.raft.hasLostOnly(to: parted)
    }

    @Test("a loss is final once every voter has told, and only members that parted know of it")
    func aLossThatOnlyPartedMembersKnow() {
        let node = setBack()[3]
        let lost = Remembered(term: 9, entry: EntryID(term: 9, index: 40))
        _ = node.step(.recalled(lost, by: 1, in: 9))
        #expect(node.withholdsVotes)
        #expect(!isFinal(node, [1]), "node 2 may know of it as well")
        _ = node.step(.recalled(Remembered(), by: 2, in: 1))
        #expect(isFinal(node, [1]))
        #expect(!isFinal(node, []))

        let other = setBack()[3]
        for teller in [NodeID(1), 2] { _ = other.step(.recalled(lost, by: teller, in: 9)) }
        #expect(!isFinal(other, [1]))
        #expect(isFinal(other, [1, 2]))
    }

    @Test("nobody can be told an impossible past")
    func impossibleMemories() {
        for remembered in [
            Remembered(term: .max), Remembered(entry: EntryID(term: 1, index: .max)),
            Remembered(entry: EntryID(term: Raft.termLeapMax * 2, index: 1)),
        ] {
            let node = setBack()[3]
            _ = node.step(.recalled(remembered, by: 2, in: 1))
            #expect(!node.withholdsVotes)
            #expect(node.raft.term == 1)
        }
    }

    @Test("of two leaders the later one's word counts")
    func laterLeadersCountMore() {
        var memory = MemberMemory()
        memory.learn([(2, EntryID(term: 3, index: 1 << 50))])
        memory.learn([(2, EntryID(term: 3, index: 9)), (4, EntryID(term: 3, index: 9))])
        #expect(memory[2] == Remembered(entry: EntryID(term: 3, index: 1 << 50)))
        memory.learn([(2, EntryID(term: 4, index: 12))])
        #expect(memory[2] == Remembered(entry: EntryID(term: 4, index: 12)))
        memory.hear(Message(.heartbeatResponse, to: 1, from: 2, term: 9))
        #expect(memory[2].term == 0, "a heartbeat is answered before the term is on the disk")
        memory.hear(Message(.requestVoteResponse, to: 1, from: 2, term: 8))
        #expect(memory[2].term == 8)
        memory.keep { $0 == 2 }
        #expect(memory[4] == Remembered())
    }
}
