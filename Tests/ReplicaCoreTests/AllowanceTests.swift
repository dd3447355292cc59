import TestSupport
import Testing

@testable import ReplicaCore

/// How many rows one command may look at.
@Suite struct AllowanceTests {
    private static let all = KeySelector.prefix([])

    /// Two keys whose values are so large that each counts as 513 rows.
    private func loaded() throws -> TestReplica {
        var replica = try TestReplica()
        for key in ["a", "b"] {
            let value = Bytes(repeating: 7, count: Limits.valueBytesMax)
            #expect(try replica.run(.put(key: key.asBytes, value: value, lease: 0)).refusal == nil)
        }
        return replica
    }

    private func counts(_ number: Int, order: RangeQuery.Order = .ascending) -> Command {
        let count = ReplicaCore.Operation.range(RangeQuery(Self.all, order: order, countOnly: true))
        return .transaction(
            Transaction(compares: [], then: Array(repeating: count, count: number), otherwise: []))
    }

    @Test(arguments: [RangeQuery.Order.ascending, .descending])
    func `a transaction that would look at too many rows is refused whole`(_ order: RangeQuery.Order) throws {
        var replica = try loaded()
        let revision = replica.point.revision
        #expect(try replica.run(counts(1_000, order: order)).transaction?.results.count == 1_000)
        let refusal = try #require(try replica.run(counts(1_024, order: order)).refusal)
        #expect(refusal.code == .resourceExhausted && refusal.message.contains("at \(Limits.commandRowsMax)"))
        // The operations before the reads are not carried out either.
        let put = ReplicaCore.Operation.put(key: "c".asBytes, value: [], lease: 0)
        guard case .transaction(var transaction) = counts(1_023, order: order) else { return }
        transaction.then.insert(put, at: 0)
        #expect(try replica.run(.transaction(transaction)).refusal?.code == .resourceExhausted)
        #expect(replica.point.revision == revision)
        #expect(try replica.get("c") == nil)
    }

    @Test func `compares of values count as well`() throws {
        var replica = try loaded()
        let compare = Compare(key: "a".asBytes, .notEqual, .value([]))
        let long = Array(repeating: compare, count: Limits.transactionItemsMax)
        #expect(try replica.run(.transaction(Transaction(compares: long, then: [], otherwise: []))).transaction != nil)
        let count = ReplicaCore.Operation.range(RangeQuery(Self.all, countOnly: true))
        let both = Transaction(compares: long, then: Array(repeating: count, count: 600), otherwise: [])
        #expect(try replica.run(.transaction(both)).refusal?.code == .resourceExhausted)
    }

    @Test func `deletions of ranges in a transaction count as well`() throws {
        var replica = try loaded()
        let delete = ReplicaCore.Operation.delete(.prefix("a".asBytes))
        let many = Transaction(compares: [], then: Array(repeating: delete, count: 1_024), otherwise: [])
        #expect(try replica.run(.transaction(many)).transaction != nil)
        replica = try loaded()
        let all = Transaction(
            compares: [], then: Array(repeating: .delete(Self.all), count: 1_024), otherwise: [])
        #expect(try replica.run(.transaction(all)).refusal?.code == .resourceExhausted)
        #expect(try replica.range(RangeQuery(Self.all)).count == 2)
    }

    @Test func `one command deletes no more than so many bytes of keys by ranges, however many deletions it has`()
        throws
    {
        var replica = try loaded()
        func key(_ prefix: String, _ number: Int) -> Bytes {
            Bytes(prefix.utf8) + Bytes("\(number)/".utf8) + Bytes(repeating: 7, count: Limits.keyBytesMax - 8)
        }
        for (prefix, count) in [("x", 1_100), ("y", 1_100)] {
            for first in stride(from: 0, to: count, by: 100) {
                let puts = (first..<first + 100).map {
                    ReplicaCore.Operation.put(key: key(prefix, $0), value: [], lease: 0)
                }
                #expect(try replica.run(transaction(puts)).transaction != nil)
            }
        }
        let revision = replica.point.revision
        let (x, y) = (KeySelector.prefix("x".asBytes), KeySelector.prefix("y".asBytes))
        for refused in [Command.delete(Self.all), transaction([.delete(x), .delete(y)])] {
            #expect(try replica.run(refused).refusal?.code == .resourceExhausted)
        }
        #expect(replica.point.revision == revision)
        // A key counts for each range that contains it, and is deleted once.
        let part = KeySelector.prefix("x1".asBytes)
        let results = try #require(try replica.run(transaction([.delete(part), .delete(x)])).transaction?.results)
        #expect(results == [.deleted(count: 211), .deleted(count: 889)])
        #expect(try replica.run(.delete(y)) == .deleted(revision: revision + 2, count: 1_100))
        #expect(try replica.range(RangeQuery(Self.all, countOnly: true)).count == 2)
    }

    private func get(_ keys: KeySelector, limit: UInt64 = 0) -> ReplicaCore.Operation {
        .range(RangeQuery(keys, limit: limit))
    }

    private func transaction(_ operations: [ReplicaCore.Operation]) -> Command {
        .transaction(Transaction(compares: [], then: operations, otherwise: []))
    }

    /// Every node keeps the answers of a transaction in memory.
    @Test func `a transaction whose reads answer too much is refused`() throws {
        var replica = try loaded()
        let large = get(.key("a".asBytes))
        let absent = get(.key("none".asBytes))
        let fits = try #require(
            try replica.run(transaction([large, large] + Array(repeating: absent, count: 1_000))).transaction)
        #expect(fits.results.count == 1_002)
        let refusal = try #require(try replica.run(transaction([large, large, large])).refusal)
        #expect(refusal.code == .resourceExhausted && refusal.message.contains("outside"))
        // A range ends with `more` instead.
        let page = try #require(try replica.run(transaction([get(Self.all)])).transaction)
        guard case .range(let result) = page.results[0] else { return }
        #expect(result.kvs.count == 1 && result.more)
    }

    @Test func `many short keys count as well`() throws {
        var replica = try loaded()
        for first in stride(from: 0, to: 20_000, by: 1_000) {
            let puts = (first..<first + 1_000).map {
                ReplicaCore.Operation.put(key: "k\($0)".asBytes, value: [], lease: 0)
            }
            #expect(try replica.run(transaction(puts)).transaction != nil)
        }
        let keys = ReplicaCore.Operation.range(RangeQuery(.prefix("k".asBytes), keysOnly: true))
        let count = ReplicaCore.Operation.range(RangeQuery(.prefix("k".asBytes), countOnly: true))
        let page = try #require(try replica.run(transaction([keys, count])).transaction)
        guard case .range(let result) = page.results[0], case .range(let counted) = page.results[1] else { return }
        #expect(result.kvs.count == Int(Limits.transactionReadKeysMax) && result.more && counted.count == 20_000)
        #expect(try replica.run(transaction([keys, keys, keys])).refusal?.code == .resourceExhausted)
    }

    /// The reads of a transaction see its own writes, so some are refused only after it has written.
    @Test func `a transaction that is refused in the middle leaves nothing behind`() throws {
        let long = Bytes(repeating: 7, count: 400_000)
        let before: [Command] = [.put(key: "c".asBytes, value: "1".asBytes, lease: 0), .delete(.key("a".asBytes))]
        let after: [Command] = [
            transaction([get(.key("a".asBytes)), get(.key("c".asBytes)), get(.key("d".asBytes))]),
            .put(key: "c".asBytes, value: "2".asBytes, lease: 0), .put(key: "d".asBytes, value: "3".asBytes, lease: 0),
            .delete(.key("a".asBytes)),
        ]
        let refused: [Command] = [
            transaction(
                [
                    .put(key: "d".asBytes, value: long, lease: 0), .delete(.key("c".asBytes)),
                    .put(key: "a".asBytes, value: [], lease: 0),
                ] + Array(repeating: get(.key("d".asBytes)), count: 1_000)),
            transaction(
                [.delete(.prefix("c".asBytes)), .put(key: "d".asBytes, value: [], lease: 0)]
                    + Array(repeating: get(.key("b".asBytes)), count: 3)),
        ]
        for command in refused {
            var (tried, never) = (try loaded(), try loaded())
            func group(_ middle: Command) -> [Envelope] {
                (before + [middle] + after).map { Envelope(time: 1, command: $0) }
            }
            let outcomes = try tried.apply(group(command))
            let expected = try never.apply(group(.delete(.key("none".asBytes))))
            #expect(outcomes[2].refusal?.code == .resourceExhausted)
            #expect(Array(outcomes[3...]) == Array(expected[3...]))
            #expect(tried.rows.rows.elementsEqual(never.rows.rows) { $0.key == $1.key && $0.value == $1.value })
            #expect(tried.output.chain == never.output.chain)
            let start = try #require(never.output.chain.first).revision - 1
            #expect(try tried.events(after: start) == never.events(after: start))
        }
    }

    /// It sees few rows before it deletes them, and then steps over them again and again.
    @Test func `reads after a deletion count what was deleted`() throws {
        var replica = try loaded()
        let puts = (0..<1_000).map { ReplicaCore.Operation.put(key: "k\($0)".asBytes, value: [], lease: 0) }
        #expect(try replica.run(transaction(puts)).transaction != nil)
        let first = get(.prefix("k".asBytes), limit: 1)
        #expect(try replica.run(transaction(Array(repeating: first, count: 1_023))).transaction != nil)
        let after = [.delete(.prefix("k".asBytes))] + Array(repeating: first, count: 1_023)
        #expect(try replica.run(transaction(after)).refusal?.code == .resourceExhausted)
        #expect(try replica.get("k7") != nil)
    }

    /// Nodes remove compacted rows at different times, but must refuse the same commands.
    @Test(arguments: UInt64(0)..<40) func `what was compacted counts nowhere, whether it is still there or not`(
        seed: UInt64
    ) throws {
        var random = SeededRandom(seed: seed)
        var replica = try TestReplica()
        for _ in 0..<120 {
            let key = "k\(random.below(12))".asBytes
            let value = random.chance(1, in: 6) ? random.bytes(3_000) : random.bytes(3)
            _ = try replica.run(random.chance(1, in: 4) ? .delete(.key(key)) : .put(key: key, value: value, lease: 0))
        }
        let compacted = 1 + UInt64(random.below(Int(replica.point.revision)))
        _ = try replica.run(.compact(revision: compacted))
        var swept = replica
        try swept.sweep()
        #expect(swept.rows.rows.count < replica.rows.rows.count || compacted < 12, "seed \(seed)")
        for _ in 0..<60 {
            let query = RangeQuery(
                [Self.all, .prefix("k1".asBytes), .from("k3".asBytes), .key("k2".asBytes)][random.below(4)],
                revision: random.chance(1, in: 2)
                    ? 0 : UInt64.random(in: compacted...replica.point.revision, using: &random),
                limit: UInt64(random.below(4)), order: random.chance(1, in: 2) ? .ascending : .descending,
                countOnly: random.chance(1, in: 3))
            let rows = random.below(60)
            var left = (RowAllowance(rows, at: replica.point), RowAllowance(rows, at: swept.point))
            let one = try History.read(query, at: replica.point, bytesMax: 4_000, &left.0, rows: replica.rows)
            let other = try History.read(query, at: swept.point, bytesMax: 4_000, &left.1, rows: swept.rows)
            #expect(left.0.isExceeded == left.1.isExceeded, "seed \(seed) \(query) \(rows)")
            if !left.0.isExceeded { #expect(left.0.left == left.1.left && one == other, "seed \(seed) \(query)") }
        }
    }
}
