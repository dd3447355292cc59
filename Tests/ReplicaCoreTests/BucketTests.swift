import TestRows
import Testing

@testable import ReplicaCore

@Suite struct BucketTests {
    private let chunks = (1...3).map { ChunkID($0, 0, 0, 0) }

    /// Version 1 of "m", whose chunks are all in the bucket.
    private func stored() throws -> TestSite {
        var site = try TestSite(1)
        #expect(
            try site.bucket(.set(url: "s3://b", secrets: .zero, claim: BucketClaim(era: 1, random: 7))).refusal != nil)
        try site.run(.raiseFeatures(to: FeatureVersion.fourth))
        try site.bucket(.set(url: "s3://b", secrets: .zero, claim: BucketClaim(era: 1, random: 7)))
        try site.publish("m", upload: UploadID(1, 1), chunks: chunks)
        try site.bucket(.stored(batch: 0, try site.newRows(of: chunks)))
        return site
    }

    @Test func aRepeatedBatchGivesNoRow() throws {
        var site = try stored()
        let first = try site.newRows(of: chunks)
        try site.run(.deletion(Deletion("m", ["1"], to: .freed)))
        try site.bucket(.forget(chunks))
        try site.publish("m", upload: UploadID(2, 2), chunks: chunks)
        #expect(try site.bucket(.stored(batch: 0, first)).refusal == .bucketChanged)
        #expect(try site.bucketRows.isEmpty && site.bucketRecord.objects == 0)
        try site.checkGroupings(seed: 1)
    }

    @Test func `a dead list stays until its rows are forgotten, and a named chunk keeps its row`() throws {
        var site = try stored()
        try site.run(.deletion(Deletion("m", ["1"], to: .freed)))
        try site.replica.sweep()
        let found = try site.bucketRecord.unneeded(from: RowKey.chunkLists.from, in: site.replica.rows)
        #expect(found?.rows.map(\.object.chunk) == chunks)
        try site.run(.uploadBegin(UploadID(2, 2), name: "n", version: nil))
        try site.run(.uploadAdd(UploadID(2, 2), first: 0, ids: [chunks[1]]))
        try site.bucket(.forget(chunks))
        #expect(try site.bucketRows.map(\.object.chunk) == [chunks[1]])
        try site.replica.sweep()
        #expect(try site.bucketRecord.unneeded(from: RowKey.chunkLists.from, in: site.replica.rows) == nil)
    }

    @Test func `a doubt ends the mark of a version, and spares a newer object`() throws {
        var site = try stored()
        let (old, number) = (try site.bucketRows[0].object, try site.uploadNumber)
        try site.bucket(.whole(UploadID(1, 1), number: number, losses: 0))
        #expect(try site.bucketRecord.waitingUploads(open: [], in: site.replica.rows).isEmpty)
        try site.bucket(.doubt([old]))
        #expect(try site.bucketRecord.doubted == 1 && site.replica.output.hasDoubted)
        #expect(try site.bucket(.whole(UploadID(1, 1), number: number, losses: 0)).refusal == .bucketChanged)
        #expect(try site.bucketRecord.waitingUploads(open: [], in: site.replica.rows).count == 1)
        try site.bucket(.stored(batch: 1, try site.newRows(of: chunks, random: 2)))
        try site.bucket(.doubt([old]))
        #expect(try site.bucketRows.map(\.object.random) == [2, 1, 1])
        #expect(try site.bucketRecord.doubted == 0 && site.bucketRecord.objects == 3)
    }

    @Test(arguments: [true, false])
    func anInheritedObjectServesOnlyOlderVersions(isRestored: Bool) throws {
        var site = try stored()
        var batch = WriteBatch()
        if isRestored {
            try NewLineage.begin(Lineage(9, 9), member: 1, leaps: true, rows: site.replica.rows, into: &batch)
        } else {
            try Applier.refound(
                as: 1, at: "h:1", lineage: Lineage(9, 9), leaps: true, rows: site.replica.rows, into: &batch)
        }
        let last = site.replica.point.revision
        try site.replica.rows.write(batch)
        try site.replica.restart()
        #expect(try site.bucket(.raise).refusal == .bucketChanged)
        for _ in 0..<2 {
            let (record, row) = (try site.bucketRecord, try site.bucketRows[0])
            #expect([last, last + 1, nil].map { record.counts(row, since: $0) } == [true, false, false])
            try site.bucket(.set(url: "s3://b", secrets: .zero, claim: BucketClaim(era: 2, random: 8)))
        }
        try site.bucket(.stored(batch: 1, try site.newRows(of: chunks)))
        #expect(try site.bucketRecord.counts(site.bucketRows[0], since: nil))
    }

    @Test func `inherited objects get rows only until the cluster has settled`() throws {
        var site = try stored()
        let (old, later) = (try site.bucketRows, ChunkID(9, 0, 0, 0))
        let found = try site.newRows(of: [chunks[0], chunks[1], later], random: 2)
        try site.publish("n", upload: UploadID(2, 2), chunks: [later])
        #expect(try site.bucket(.adopt(losses: 0, found)).refusal == .bucketChanged)
        try site.bucket(.set(url: "s3://b", secrets: .zero, claim: BucketClaim(era: 2, random: 8)))
        try site.bucket(.doubt([old[1].object]))
        #expect(try site.bucket(.adopt(losses: 0, found)).refusal == .bucketChanged)
        #expect(try site.bucket(.adopt(losses: 1, try site.newRows(of: [later]))).refusal == .bucketChanged)
        try site.bucket(.adopt(losses: 1, found))
        #expect(try site.bucketRows.map(\.object.random) == [1, 2, 1, 2] && site.bucketRecord.doubted == 0)
        #expect(try !site.bucketRecord.counts(site.bucketRows[3], since: nil))
        for (era, losses) in [(1, 1), (2, 0)] as [(UInt64, UInt64)] {
            #expect(try site.bucket(.settle(era: era, losses: losses)).refusal == .bucketChanged)
        }
        try site.bucket(.settle(era: 2, losses: 1))
        #expect(try site.bucket(.adopt(losses: 1, found)).refusal == .bucketChanged)
        try site.checkGroupings(seed: 3)
    }

    @Test func `the cluster leaves when every member has everything, and the next bucket begins empty`() throws {
        var site = try stored()
        try site.bucket(.leave)
        let (record, row) = (try site.bucketRecord, try site.bucketRows[0])
        #expect(record.counts(row, since: 9) && !record.counts(row, since: nil))
        #expect(try site.bucket(.close(generation: record.generation, nodes: [1, 2])).refusal == .bucketChanged)
        #expect(try site.bucket(.close(generation: record.generation - 1, nodes: [1, 2, 3])).refusal == .bucketChanged)
        try site.bucket(.close(generation: record.generation, nodes: [1, 2, 3]))
        #expect(!site.replica.rows.rows.contains { $0.key[0] == UInt8(ascii: "b") })
        try site.bucket(.set(url: "s3://c", secrets: .zero, claim: BucketClaim(era: 1, random: 9)))
        #expect(try site.run(.bucket(record.number, .raise)).refusal == .bucketChanged)
        try site.bucket(.stored(batch: 0, try site.newRows(of: [chunks[0]])))
        #expect(try site.bucketRecord.objects == 1)
        try site.checkGroupings(seed: 2)
    }

    @Test func `the parts cover all chunks without a gap`() {
        #expect(BucketPart.all.first?.first == .zero && BucketPart.all.last?.last == .last)
        for (part, next) in zip(BucketPart.all, BucketPart.all.dropFirst()) {
            #expect(part.last.successor == next.first && BucketPart(of: part.last) == part)
        }
        #expect(ChunkID.last.successor == nil)
    }
}

extension TestSite {
    var bucketRecord: BucketRecord { get throws { try #require(replica.applier.bucket) } }
    var bucketRows: [BucketRow] {
        get throws { try bucketRecord.page(from: .zero, limit: .max, in: replica.rows) }
    }
    var uploadNumber: UInt64 {
        get throws {
            try #require(try ModelReader.list(at: replica.point, rows: replica.rows).first).record.uploadNumber
        }
    }

    @discardableResult
    mutating func bucket(_ command: BucketCommand) throws -> Outcome {
        try run(.bucket(replica.applier.bucket?.number ?? 0, command))
    }

    func newRows(of chunks: [ChunkID], random: UInt64 = 1) throws -> [BucketRow] {
        let generation = try bucketRecord.generation
        return chunks.map {
            BucketRow(BucketObject(chunk: $0, generation: generation, random: random), rawBytes: 5, storedBytes: 4)
        }
    }
}
