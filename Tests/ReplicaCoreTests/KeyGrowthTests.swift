import TestRows
import Testing

@testable import ReplicaCore

/// What one operation on a key costs in a small and in a large store, without the help of memory.
@Suite struct KeyGrowthTests {
    /// The rows that a get reads, and the rows that a put reads and the bytes that it writes.
    private func cost(size: UInt64) throws -> (get: Int, put: Int, written: Int) {
        var replica = try TestReplica()
        let revisions = (0..<size).map { _ in Envelope(time: 1, command: .put(key: [2], value: [0], lease: 0)) }
        let keys = (0..<size).map { Envelope(time: 1, command: .put(key: "\($0)".asBytes, value: [0], lease: 0)) }
        let sessions = (1...size).map { Envelope(session: $0, time: 1, command: .openSession) }
        try replica.apply(revisions + keys + sessions)
        try replica.restart()

        let (read, applied) = (CountedRows(replica.rows), CountedRows(replica.rows))
        #expect(try History.range(RangeQuery(.key([2])), at: replica.point, rows: read).kvs.first?.version == size)
        var (payload, batch, output) = ([UInt8](), WriteBatch(), ApplyOutput())
        let put = Envelope(
            session: 1, sequence: 1, lowestUnanswered: 1, time: 1, command: .put(key: [2], value: [1], lease: 0))
        EntryPayload.append(put, to: &payload)
        let entry = CommittedEntry(index: replica.applier.state.index + 1, term: 1, content: .normal(payload))
        try replica.applier.apply([entry], reader: applied, hash: QuickHash.self, into: &batch, output: &output)
        #expect(output.keys?.count == 1)
        return (read.count.value, applied.count.value, batch.bytes.count)
    }

    @Test func `a get and a put cost the same with many revisions, keys and clients`() throws {
        let (small, large) = (try cost(size: 2), try cost(size: 500))
        #expect(small.get == large.get && small.put == large.put)
        // Larger numbers take a few more bytes.
        #expect(large.written < small.written + 16)
    }
}
