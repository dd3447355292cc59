import TestSupport
import Testing

@testable import ReplicaCore

/// Compares with the last change of a key. The replay of orphans depends on them.
@Suite struct LastChangeTests {
    private func unchanged(_ key: String, since revision: UInt64) -> Command {
        .transaction(
            Transaction(
                compares: [Compare(key: key.asBytes, .less, .lastChange(revision + 1))],
                then: [.put(key: key.asBytes, value: "x".asBytes, lease: 0)]))
    }

    @Test func `a key that was deleted, or created and deleted, counts as changed`() throws {
        var replica = try TestReplica()
        for key in ["kept", "updated", "deleted"] { _ = try replica.put(key, "1") }
        let parted = replica.applier.state.revision
        _ = try replica.put("updated", "2")
        _ = try replica.run(.delete(.key("deleted".asBytes)))
        _ = try replica.put("brief", "1")
        _ = try replica.run(.delete(.prefix("br".asBytes)))
        for (key, isUnchanged) in [
            ("kept", true), ("new", true), ("updated", false), ("deleted", false), ("brief", false),
        ] {
            #expect(try replica.run(unchanged(key, since: parted)).transaction?.succeeded == isUnchanged, "\(key)")
        }
        #expect(try replica.run(unchanged("kept", since: parted)).transaction?.succeeded == false, "it is done once")
    }

    @Test func `nothing is guessed of absent keys once the feed begins later, and each node says the same`() throws {
        // One replica has removed old rows and was restarted; the other was not.
        var replicas = [try TestReplica(), try TestReplica()]
        var answers: [[Outcome]] = [[], []]
        for place in replicas.indices {
            for key in ["kept", "updated", "deleted"] { _ = try replicas[place].put(key, "1") }
            _ = try replicas[place].run(.delete(.key("deleted".asBytes)))
            _ = try replicas[place].put("updated", "2")
            _ = try replicas[place].put("last", "1")
            _ = try replicas[place].run(.compact(revision: 6))
            if place == 1 {
                try replicas[place].sweep()
                try replicas[place].restart()
            }
            for key in ["deleted", "never", "updated", "kept"] {
                answers[place].append(try replicas[place].run(unchanged(key, since: 3)))
            }
            // For the floor itself the answer is known again: nothing was deleted since.
            answers[place].append(try replicas[place].run(unchanged("deleted", since: 6)))
        }
        #expect(answers[0] == answers[1])
        #expect(answers[0][..<2].map { $0.refusal?.code } == [.compacted, .compacted])
        #expect(answers[0][2...].map { $0.transaction?.succeeded } == [false, true, true])
    }

    @Test(arguments: UInt64(0)..<20)
    func `what a node has swept away changes no answer, and every answer is true`(seed: UInt64) throws {
        var replicas = [try TestReplica(), try TestReplica()]
        var model = HistoryModel()
        var traffic = KeyTraffic(random: SeededRandom(seed: seed))
        var refusals = 0
        for _ in 0..<300 {
            let wanted = UInt64(traffic.random.below(Int(model.revision) + 2))
            let relation: Compare.Relation = [.equal, .notEqual, .less, .greater][traffic.random.below(4)]
            let compare = Compare(key: traffic.key(), relation, .lastChange(wanted))
            let transaction = Transaction(
                compares: [compare], then: [.put(key: traffic.key(), value: [1], lease: 0)],
                otherwise: [.delete(.key(traffic.key()))])
            let outcomes = try replicas.indices.map { try replicas[$0].run(.transaction(transaction)) }
            #expect(outcomes[0] == outcomes[1], "seed \(seed) \(compare)")
            if outcomes[0].refusal?.code == .compacted {
                refusals += 1
            } else {
                #expect(outcomes[0] == .transaction(model.apply(transaction)), "seed \(seed) \(compare)")
            }
            let floor = replicas[0].point.compactRevision
            if traffic.random.chance(1, in: 20), model.revision > floor {
                let revision = UInt64.random(in: (floor + 1)...model.revision, using: &traffic.random)
                for place in replicas.indices { _ = try replicas[place].run(.compact(revision: revision)) }
            }
            if traffic.random.chance(1, in: 10) {
                try replicas[1].sweep()
                try replicas[1].restart()
            }
        }
        #expect(refusals > 0 && model.revision > 50)
    }
}
