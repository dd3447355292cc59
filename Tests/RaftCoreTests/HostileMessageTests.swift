@testable internal import RaftCore
internal import Testing

/// Messages from a faulty member, or from a stranger, must not harm a replica.
@Suite("Messages that no sound replica sends")
struct HostileMessageTests {
    /// Node 1 leads term 1. All nodes have 6 entries and have applied them.
    private func led(_ count: Int = 3) -> Simulation {
        let simulation = Simulation(voters: Array(1...NodeID(count)), count: count)
        simulation.step(1, .campaign)
        simulation.settle()
        for number in 0..<5 { simulation.propose(1, [UInt8(number)]) }
        simulation.settle()
        return simulation
    }

    private func refusals(_ node: SimulatedNode, _ message: Message) -> [DropReason] {
        node.step(.receive(message)).compactMap { if case .dropped(let refusal) = $0 { refusal } else { nil } }
    }

    private func isImpossible(_ node: SimulatedNode, _ message: Message) -> Bool {
        refusals(node, message).contains { if case .impossible = $0 { true } else { false } }
    }

    private func isSilent(_ node: SimulatedNode) -> Bool {
        node.step(.collect).allSatisfy { effect in
            switch effect {
            case .send: false
            case .persist(let persist): persist.responses.isEmpty
            default: true
            }
        }
    }

    @Test("a term that nobody can have reached is not written down", arguments: [.max, .max - 1, 1 << 62] as [Term])
    func impossibleTermsAreRefused(term: Term) {
        for kind in Message.Kind.allCases where kind != .propose && kind != .readIndex {
            let node = led()[2]
            let before = node.raft.hardState
            #expect(isImpossible(node, Message(kind, to: 2, from: 3, term: term)), "\(kind)")
            #expect(node.raft.hardState == before)
        }
    }

    @Test("one member raises the term by a leap and no more; a majority is believed")
    func oneVoiceIsNoQuorum() {
        let far = Raft.termLeapMax * 3
        let node = led()[1]
        _ = node.step(.receive(Message(.heartbeat, to: 1, from: 3, term: 1 + Raft.termLeapMax)))
        #expect(node.raft.term == 1 + Raft.termLeapMax)
        let away = led()[1]
        #expect(isImpossible(away, Message(.heartbeat, to: 1, from: 3, term: far)))
        #expect(isImpossible(away, Message(.heartbeat, to: 1, from: 3, term: far)))
        // The voice of a stranger does not count.
        #expect(isImpossible(away, Message(.heartbeat, to: 1, from: 9, term: far)))
        #expect(away.raft.term == 1)
        _ = away.step(.receive(Message(.requestPreVoteResponse, to: 1, from: 2, term: far, reject: true)))
        #expect(away.raft.term == far)
    }

    @Test("claims of a far term that were taken back do not add up to a majority")
    func earlierClaimsDoNotCount() {
        let node = led()[1]
        let far = Raft.termLeapMax * 3
        for liar in [2, 3, 2] as [NodeID] {
            #expect(isImpossible(node, Message(.heartbeat, to: 1, from: liar, term: far)))
            _ = node.step(.receive(Message(.heartbeatResponse, to: 1, from: liar, term: 1)))
        }
        #expect(node.raft.term == 1)
    }

    @Test("a majority is believed as far as it agrees")
    func theHighestVoiceDoesNotDecide() {
        let node = led()[1]
        let far = Raft.termLeapMax * 3
        #expect(isImpossible(node, Message(.heartbeat, to: 1, from: 2, term: far)))
        #expect(isImpossible(node, Message(.heartbeat, to: 1, from: 3, term: 1 << 60)))
        _ = node.step(.receive(Message(.heartbeat, to: 1, from: 2, term: far)))
        #expect(node.raft.term == far)
    }

    @Test("a commit index beyond the log is not believed, and the replica goes on")
    func heartbeatsBeyondTheLog() {
        for commit in [7, 1 << 40] as [LogIndex] {
            let node = led()[2]
            _ = node.step(.receive(Message(.heartbeat, to: 2, from: 1, term: 1, commit: commit)))
            #expect(node.raft.commitIndex == 6)
        }
    }

    @Test("a heartbeat commits nothing in a log that may not be the leader's")
    func commitNeedsAMatch() {
        var disk = Disk()
        disk.configuration = ConfState(voters: [1, 2, 3])
        disk.hardState = HardState(term: 2)
        disk.entries = (1...5).map { Entry(term: 1, index: $0) }
        let node = SimulatedNode(settings: RaftConfiguration(id: 1), disk: disk)
        _ = node.step(.receive(Message(.heartbeat, to: 1, from: 2, term: 2, commit: 4)))
        #expect(node.raft.commitIndex == 0)
        let append = Message(
            .appendEntries, to: 1, from: 2, term: 2, logTerm: 1, index: 3, entries: [Entry(term: 2, index: 4)])
        _ = node.step(.receive(append))
        _ = node.step(.receive(Message(.heartbeat, to: 1, from: 2, term: 2, commit: 4)))
        #expect(node.raft.commitIndex == 4)
    }

    @Test("an append behind the end of all numbers, and a hint from there, are ignored")
    func numbersDoNotOverflow() {
        let simulation = led()
        let entries = [Entry(term: 1, index: 1)]
        let append = Message(
            .appendEntries, to: 2, from: 1, term: 1, logTerm: 1, index: .max, entries: entries)
        #expect(isImpossible(simulation[2], append))
        let session = simulation[1].raft.progress(of: 2)?.stream ?? 0
        for index in [6, LogIndex.max] {
            let rejection = Message(
                .appendEntriesResponse, to: 1, from: 2, term: 1, logTerm: 1, index: index, reject: true,
                rejectHint: .max, session: session)
            #expect(isImpossible(simulation[1], rejection))
        }
        #expect(simulation[1].raft.progress(of: 2)?.match == 6)
    }

    @Test("nobody proposes for others, or speaks in the receiver's name")
    func namesAreChecked() {
        let simulation = led()
        let proposal = Message(.propose, to: 1, from: 2, entries: [Entry(data: [1])])
        #expect(isImpossible(simulation[1], proposal))
        #expect(isImpossible(simulation[2], Message(.heartbeat, to: 2, from: 2, term: 1)))
        #expect(simulation[1].raft.lastIndex == 6)
    }

    @Test("a transfer to the leader itself, asked at a follower, calls off one that is under way")
    func transferIsCalledOff() {
        let simulation = led()
        _ = simulation[1].step(.transferLeadership(to: 3))
        #expect(simulation[1].raft.transferee == 3)
        #expect(!isImpossible(simulation[1], Message(.transferLeadership, to: 1, from: 1, term: 1)))
        #expect(simulation[1].raft.transferee == noNode)
    }

    @Test("an entry larger than the log takes is refused")
    func largeEntriesAreRefused() {
        let simulation = Simulation(voters: [1, 2], count: 2) { $0.entryBytesMax = 100 }
        let append = Message(
            .appendEntries, to: 2, from: 1, term: 1,
            entries: [Entry(term: 1, index: 1, data: .init(repeating: 1, count: 101))])
        #expect(isImpossible(simulation[2], append))
    }

    // MARK: another history

    @Test("an append that replaces what is committed is neither taken nor answered", arguments: [false, true])
    func committedEntriesStay(isCompacted: Bool) {
        // Nodes 2 and 3 have lost their disks. They elected one of themselves, and went on from entry 2.
        let simulation = led()
        let node = simulation[1]
        if isCompacted { simulation.compact(1) }
        let others = (3...8).map { Entry(term: 5, index: $0) }
        for (previous, entries) in [
            (EntryID(term: 1, index: 2), others), (EntryID(term: 5, index: 4), []), (EntryID(term: 5, index: 6), []),
        ] {
            let append = Message(
                .appendEntries, to: 1, from: 2, term: 5, logTerm: previous.term, index: previous.index, commit: 8,
                entries: entries)
            let isContradiction = refusals(node, append).contains {
                if case .contradiction(let own) = $0 { own.term == 1 } else { false }
            }
            #expect(isContradiction, "after \(previous)")
            #expect(isSilent(node))
            #expect(node.raft.lastIndex == 6 && node.raft.lastTerm == 1 && node.raft.commitIndex == 6)
        }
    }

    @Test("an acknowledgement of another entry than the leader's proves nothing")
    func acknowledgementsNameTheirEntry() {
        let simulation = led()
        simulation.step(1, .transferLeadership(to: 2))
        simulation.settle()
        simulation.propose(2, [9])
        let leader = simulation[2]
        #expect(leader.raft.role == .leader && leader.raft.lastIndex == 8)
        var word = leader.acknowledgement(from: 3, of: 8)
        // A leader of term 1 has committed this entry, and the present leader does not know it.
        word.logTerm = 1
        _ = leader.step(.receive(word))
        #expect(leader.raft.progress(of: 3)?.match == 7)
        word.logTerm = 2
        _ = leader.step(.receive(word))
        #expect(leader.raft.progress(of: 3)?.match == 8)
    }

    @Test("a leader answers no read of a member that has committed what the leader lacks")
    func readsOfAnotherHistory() {
        let simulation = led()
        let leader = simulation[1]
        for committed in [EntryID(term: 1, index: 9), EntryID(term: 0, index: 5)] {
            let read = Message(
                .readIndex, to: 1, from: 2, logTerm: committed.term, index: committed.index, context: 77)
            #expect(refusals(leader, read) == [.contradiction(committed)])
        }
        let read = Message(.readIndex, to: 1, from: 2, logTerm: 1, index: 5, context: 78)
        #expect(refusals(leader, read).isEmpty)
    }

    // MARK: anything at all

    /// A message in which every field is close to an important value, or to the last possible number.
    private func anything(_ dice: inout Dice, to node: SimulatedNode) -> Message {
        let raft = node.raft.hardState
        let last = node.raft.lastIndex
        let numbers: [UInt64] = [
            0, 1, 2, raft.term, raft.term + 1, raft.commit, raft.commit &- 1, last, last + 1, last &- 1, last + 5,
            Raft.termLeapMax * 2, 1 << 62, (1 << 62) - 1, 1 << 63, .max, .max - 1,
        ]
        func number() -> UInt64 { numbers[dice.roll(dice.roll(2) == 0 ? 11 : numbers.count)] }
        let kinds = Message.Kind.allCases
        var message = Message(kinds[dice.roll(kinds.count)], to: node.id)
        message.from = [3, 3, 3, 3, 2, 1, 0, 9][dice.roll(8)]
        message.term = dice.roll(3) > 0 ? raft.term : number()
        message.logTerm = dice.roll(2) == 0 ? raft.term : number()
        message.index = number()
        message.commit = number()
        message.rejectHint = number()
        message.reject = dice.roll(3) == 0
        message.context = number()
        message.session = dice.roll(2) == 0 ? node.raft.progress(of: message.from)?.stream ?? 0 : number()
        for place in 0..<UInt64(dice.roll(4)) {
            let index = dice.roll(10) == 0 ? number() : message.index &+ 1 &+ place
            let kind: Entry.Kind = dice.roll(8) == 0 ? .configurationChangeV2 : .normal
            message.entries.append(Entry(kind: kind, term: dice.roll(4) == 0 ? number() : raft.term, index: index))
        }
        if dice.roll(8) == 0 || message.kind == .installSnapshot {
            let voters = [[1, 2, 3], [1], [1, 1], [], [4, 5]][dice.roll(5)] as [NodeID]
            let state = ConfState(
                voters: voters, votersOutgoing: dice.roll(4) == 0 ? [1, 2] : [], learners: dice.roll(4) == 0 ? [1] : [],
                learnersNext: dice.roll(6) == 0 ? [2] : [], autoLeave: dice.roll(2) == 0)
            message.snapshot = Snapshot(index: number(), term: number(), configuration: state)
        }
        return message
    }

    @Test("whatever a member says, a replica goes on", arguments: 1...12 as ClosedRange<UInt64>)
    func nothingEndsAReplica(seed: UInt64) {
        print("Hostile messages: seed \(seed)")
        var dice = Dice(seed: seed)
        let simulation = Simulation(voters: [1, 2, 3], count: 3) { $0.preVote = seed % 2 == 0 }
        for number in 0..<6_000 {
            let id = NodeID(dice.roll(2) + 1)
            switch dice.roll(10) {
            case 0..<2: simulation.step(id, .tick)
            case 2..<5: simulation.deliver(&dice, lossPercent: 5, duplicatePercent: 5)
            case 5: simulation.finishWrite(NodeID(dice.roll(3) + 1))
            case 6: simulation.finishApply(NodeID(dice.roll(3) + 1))
            case 7: simulation.propose(id, [UInt8(truncatingIfNeeded: number)])
            case 8 where dice.roll(20) == 0: simulation[id].restart()
            default:
                let message = anything(&dice, to: simulation[id])
                simulation.step(id, .receive(message))
            }
            #expect(simulation[id].raft.term < Message.numbersEnd)
        }
    }
}
