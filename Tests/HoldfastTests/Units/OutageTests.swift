import ReplicaCore
import Synchronization
import Testing

@testable import Holdfast

@Suite struct OutageTests {
    @Test func `a lost quorum is counted among the voters, and names those to start`() {
        let expected: [(Members, [UInt64], String?)] = [
            (Members(voters: [1, 2, 3]), [1, 3], nil),
            (Members(voters: []), [], nil),
            (Members(voters: [1], learners: [2, 3]), [1], nil),
            (Members(voters: [1, 2, 3]), [1], "Only 1 of 3 nodes answers, so there is no quorum. Start node 2 or 3."),
            (Members(voters: [1], learners: [2]), [2], "No voter answers, so there is no quorum. Start node 1."),
            (
                Members(voters: [1, 2, 3, 4, 5]), [2],
                "Only 1 of 5 nodes answers, so there is no quorum. Start 2 of the nodes 1, 3, 4 and 5."
            ),
            (
                Members(voters: [1, 2, 4], outgoingVoters: [1, 2, 3]), [1, 4],
                "Only 1 of 3 voters answers, so there is no quorum. Start node 2 or 3."
            ),
        ]
        for (members, answering, text) in expected {
            #expect(Condition.noQuorum(of: members, answering: answering)?.text == text)
        }
    }

    @Test func `the threads of a client end after its last dial, and no dial begins later`() {
        let dials = PendingDials()
        let ends = Atomic(0)
        #expect(dials.begin() && dials.begin())
        let isDialling = dials.close { ends.add(1, ordering: .relaxed) }
        #expect(isDialling && !dials.begin())
        for expected in [0, 1] {
            dials.end()
            let count = ends.load(ordering: .relaxed)
            #expect(count == expected)
        }
    }

    @Test func `one node that may still serve is reason to wait`() {
        #expect(Outage(["a": .silent("Gone."), "b": .noQuorum("Alone."), "c": .alive]) == nil)
        #expect(Outage(["a": .silent("Gone."), "b": .noQuorum("Alone.")]) == .noQuorum("Alone."))
        #expect(Outage.noQuorum("Alone.").error(needsQuorum: false) == nil)
        #expect(
            Outage(["a": .silent("Gone."), "b": .silent("Gone.")])
                == .unreachable("No node answers at a or b. Check the addresses, or start the nodes.", endpoint: "a"))
    }
}
