import Testing

@testable import ReplicaCore

@Suite struct TermStartsTests {
    /// A replica at feature version 5 that has applied empty entries of these terms, after the raise at index 1.
    private func replica(terms: [UInt64], groupSize: Int = 1) throws -> TestReplica {
        var replica = try TestReplica()
        try replica.run(.raiseFeatures(to: FeatureVersion.fifth))
        let entries = terms.enumerated().map {
            CommittedEntry(index: UInt64($0.offset + 2), term: $0.element, content: .normal([]))
        }
        for first in stride(from: 0, to: entries.count, by: groupSize) {
            try replica.apply(entries: Array(entries[first...].prefix(groupSize)))
        }
        return replica
    }

    private func terms(at indexes: some Sequence<UInt64>, in replica: TestReplica) throws -> [UInt64?] {
        let starts = try TermStarts(loading: replica.rows)
        #expect(starts == replica.applier.terms)
        return indexes.map { starts.term(at: $0, before: replica.applier.state) }
    }

    @Test(arguments: [1, 2, 9]) func `the rows give the term of every entry since the raise`(groupSize: Int) throws {
        let replica = try replica(terms: [1, 7, 9, 9, 9, 40], groupSize: groupSize)
        #expect(try terms(at: 0...8, in: replica) == [nil, 1, 1, 7, 9, 9, 9, 40, nil])
    }

    @Test func `only the newest terms are kept, and older entries have no known term`() throws {
        let count = UInt64(Limits.termStartsMax) + 10
        let replica = try replica(terms: Array(2...count), groupSize: 100)
        #expect(try terms(at: [1, 9, 10, count], in: replica) == [nil, nil, 10, count])
    }

    @Test func `a cluster with an older member writes no such row`() throws {
        var replica = try TestReplica()
        try replica.run(.raiseFeatures(to: FeatureVersion.fourth))
        try replica.apply(entries: (2...4).map { CommittedEntry(index: $0, term: $0, content: .normal([])) })
        #expect(try replica.rows.get(RowKey.termStarts) == nil)
    }
}
