import TestSupport
import Testing

@testable import ReplicaCore

@Suite struct NewestValuesTests {
    private func read(_ key: String, of replica: TestReplica, into newest: inout NewestValues) throws {
        newest.offer(try replica.range(RangeQuery(.key(key.asBytes))), stamp: newest.stamp)
    }

    @Test(arguments: UInt64(0)..<8)
    func `an answer from memory is the answer of the rows, however late a reader comes back`(seed: UInt64) throws {
        var replica = try TestReplica()
        var traffic = KeyTraffic(random: SeededRandom(seed: seed))
        var newest = NewestValues(bytesMax: 8_000)
        var late: [(found: RangeResult, stamp: NewestValues.Stamp?)] = []
        var answered = 0
        for _ in 0..<300 {
            newest.pause()
            // This reader has its view from before the write.
            late.append((try replica.range(RangeQuery(.key(traffic.key()))), newest.stamp))
            try replica.apply([
                Envelope(time: 1, command: traffic.command()), Envelope(time: 1, command: traffic.command()),
            ])
            newest.resume(at: replica.point.revision, after: replica.output.keys)
            for (found, stamp) in late { newest.offer(found, stamp: stamp) }
            late = []
            for _ in 0..<10 {
                let key = traffic.key()
                let found = try replica.range(RangeQuery(.key(key)))
                if let answer = newest.answer(key) {
                    #expect(answer == found)
                    answered += 1
                } else if traffic.random.chance(1, in: 2) {
                    newest.offer(found, stamp: newest.stamp)
                } else {
                    late.append((found, newest.stamp))
                }
            }
        }
        #expect(answered > 30)
    }

    @Test func `nothing is answered while the rows change, or after any key may have changed`() throws {
        var replica = try TestReplica()
        var newest = NewestValues()
        _ = try replica.put("a", "1")
        try read("a", of: replica, into: &newest)
        #expect(newest.answer("a".asBytes) != nil)
        newest.pause()
        #expect(newest.answer("a".asBytes) == nil)
        newest.resume(at: 1, after: nil)
        #expect(newest.answer("a".asBytes) == nil)
    }

    @Test func `the values take no more memory than they may, and most stay when it is full`() throws {
        var replica = try TestReplica()
        var newest = NewestValues(bytesMax: 10_000)
        let keys = (0..<100).map { "key-\($0)" }
        for key in keys {
            _ = try replica.put(key, String(repeating: "x", count: 1_000))
            try read(key, of: replica, into: &newest)
        }
        #expect((6...7).contains(keys.count { newest.answer($0.asBytes) != nil }))
    }
}
