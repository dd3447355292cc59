import TestRows
import TestSupport
import Testing

@testable import ReplicaCore

/// A replica with many versions of one model that all have the same three chunks. It sweeps as a node does.
private struct ManyVersions {
    static let chunks = (0..<3).map { ChunkID(0, 0, 0, $0) }

    var replica: TestReplica
    private var schedule = SweepSchedule()
    private var uploads: UInt64 = 0
    private let read = RowCount()

    init(_ count: Int, quota: UInt64? = nil) throws {
        replica = try TestReplica()
        if let quota { try run(.quota(QuotaRecord(models: NamePattern(exactly: "m"), bytes: quota))) }
        for _ in 0..<count { try push() }
    }

    var rows: CountedRows<ArrayRows> { CountedRows(replica.rows, read) }

    /// Applies a command, and sweeps until nothing is due.
    @discardableResult
    mutating func run(_ command: Command) throws -> Outcome {
        var (payload, batch, output) = ([UInt8](), WriteBatch(), ApplyOutput())
        EntryPayload.append(Envelope(time: 1_000, command: command), to: &payload)
        let entry = CommittedEntry(index: replica.applier.state.index + 1, term: 1, content: .normal(payload))
        try replica.applier.apply([entry], reader: rows, hash: QuickHash.self, into: &batch, output: &output)
        try replica.rows.write(batch)
        schedule.applied(output)
        while schedule.isDue {
            var batch = WriteBatch()
            _ = try schedule.step(at: replica.point, rowsMax: 1, rows: rows, into: &batch)
            try replica.rows.write(batch)
        }
        return try #require(output.outcomes.first).outcome
    }

    mutating func begin() throws -> UploadID {
        uploads += 1
        let id = UploadID(9, uploads)
        try run(.uploadBegin(id, name: "m", version: nil))
        for place in 0..<3 { try run(.uploadAdd(id, first: UInt64(place), ids: [Self.chunks[place]])) }
        return id
    }

    @discardableResult
    mutating func push(as version: String? = nil, bytes: UInt64 = 10) throws -> Outcome {
        let publication = Publication(
            upload: try begin(), name: "m", version: version, root: Self.chunks[2], bytes: bytes, chunks: 3, files: 1,
            durableOn: [1, 2].map { .init(node: $0, incarnation: .zero) })
        return try run(.publish(publication))
    }

    /// How many rows `work` reads.
    mutating func rowsRead(by work: (inout ManyVersions) throws -> Void) rethrows -> Int {
        let before = read.value
        try work(&self)
        return read.value - before
    }
}

/// What is done with one version reads as many rows in a large store as in a small one.
@Suite struct ModelGrowthTests {
    private func expectNoGrowth(
        quota: UInt64? = nil, sourceLocation: SourceLocation = #_sourceLocation,
        _ work: (inout ManyVersions) throws -> Void
    ) throws {
        var (small, large) = (try ManyVersions(5, quota: quota), try ManyVersions(60, quota: quota))
        let (few, many) = (try small.rowsRead(by: work), try large.rowsRead(by: work))
        #expect(few > 0 && many == few, sourceLocation: sourceLocation)
    }

    @Test(arguments: [nil, 1 << 40] as [UInt64?])
    func `a push and a deletion read no other versions`(quota: UInt64?) throws {
        try expectNoGrowth(quota: quota) { store in
            try store.run(.deletion(Deletion("m", ["2"], to: .deleted)))
            try store.push()
            #expect(store.replica.applier.publishedRevision == store.replica.point.revision)
        }
    }

    @Test func `the list of an upload that made no version goes, and no other list is read`() throws {
        try expectNoGrowth { store in
            func lists() -> Int { store.replica.rows.rows.count { "Uc".utf8.contains($0.key[0]) } }
            let before = lists()
            try store.run(.uploadAbort(store.begin()))
            try store.push(as: "1")
            #expect(lists() == before)
        }
    }

    @Test func `an alias and latest are found without the other versions`() throws {
        try expectNoGrowth { store in
            try store.run(.alias(AliasChange(name: "m", alias: "prod", .set("latest"))))
            for version in [nil, "prod", "3"] {
                let model = try #require(try ModelReader.resolve(name: "m", version: version, rows: store.rows))
                #expect(try ModelReader.chunks(of: model.record, rows: store.rows).count == 3)
            }
        }
    }

    @Test func `one version that keeps a chunk is proof enough`() throws {
        try expectNoGrowth { store throws in
            #expect(try Pins.isPinned(ManyVersions.chunks[0], at: store.replica.point, rows: store.rows))
            #expect(try Pins.unshared(ManyVersions.chunks, of: [], isNow: false, rows: store.rows).isEmpty)
        }
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `what a node remembers of a quota is what its rows say`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var store = try ManyVersions(1, quota: .max)
        let quota = try #require(store.replica.applier.access.quotas.first)
        for _ in 0..<60 {
            if random.chance(1, in: 3) {
                try store.push(bytes: random.chance(1, in: 4) ? .max : UInt64(random.below(100_000)))
            } else {
                let state = [ModelRecord.State.deleted, .undeleted, .undeleted, .freed][random.below(4)]
                try store.run(.deletion(Deletion("m", ["\(1 + random.below(12))"], to: state)))
            }
            let stored = try quota.versionBytes(at: store.replica.point, rows: store.rows)
            #expect(store.replica.applier.quotaBytes[quota.models] == stored, "seed \(seed)")
        }
    }
}
