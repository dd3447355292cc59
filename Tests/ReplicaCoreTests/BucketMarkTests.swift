import TestRows
import Testing

@testable import ReplicaCore

@Suite struct BucketMarkTests {
    private let chunks = (1...3).map { ChunkID($0, 0, 0, 0) }

    /// Version 1 of "m", whose puts have begun.
    private func begun() throws -> (TestSite, [BucketRow]) {
        var site = try TestSite(1)
        try site.run(.raiseFeatures(to: FeatureVersion.fourth))
        try site.bucket(.set(url: "s3://b", secrets: .zero, claim: BucketClaim(era: 1, random: 7)))
        try site.publish("m", upload: UploadID(1, 1), chunks: chunks)
        let rows = try site.newRows(of: chunks)
        #expect(try site.bucket(.intend(rows.map(\.object))).refusal?.code == .preconditionFailed)
        try site.run(.raiseFeatures(to: FeatureVersion.fifth))
        try site.bucket(.intend(rows.map(\.object)))
        return (site, rows)
    }

    @Test func anAbandonedPutGetsNoRow() throws {
        var (site, rows) = try begun()
        try site.bucket(.abandon([rows[0].object]))
        try site.bucket(.keep(rows))
        #expect(try site.bucketRows == Array(rows[1...]))
        #expect(try site.marks.map(\.object) == [rows[0].object])
        try site.checkGroupings(seed: 1)
    }

    @Test func aFreedObjectIsMarkedAndNeverComesBack() throws {
        var (site, rows) = try begun()
        try site.bucket(.keep(rows))
        try site.bucket(.hold(clock: 500, HoldRenewal()))
        try site.run(.deletion(Deletion("m", ["1"], to: .freed)))
        try site.bucket(.forget(chunks))
        #expect(try site.marks.map(\.since) == [500, 500, 500])
        #expect(try site.bucketRecord.ledger(in: site.replica.rows).markedBytes == 12)
        try site.publish("m", upload: UploadID(2, 2), chunks: chunks)
        for command in [BucketCommand.keep(rows), .found(rows), .unmark(rows.map(\.object)), .keep(rows), .found(rows)]
        {
            try site.bucket(command)
            #expect(try site.bucketRows.isEmpty)
        }
        #expect(try site.bucketRecord.ledger(in: site.replica.rows).markedObjects == 0)
        try site.checkGroupings(seed: 2)
    }

    @Test func aSuccessorHasNoMarksAndMarksNothingThatItReplaces() throws {
        var (site, rows) = try begun()
        try site.bucket(.keep([rows[0]]))
        try site.bucket(.set(url: "s3://b", secrets: .zero, claim: BucketClaim(era: 2, random: 8)))
        try site.bucket(.found(rows))
        #expect(try site.bucketRows == rows)
        let new = try site.newRows(of: chunks, random: 2)
        try site.bucket(.intend(new.map(\.object)))
        try site.bucket(.keep(new))
        #expect(try site.bucketRows == new)
        #expect(try site.marks.isEmpty)
        try site.checkGroupings(seed: 3)
    }

    @Test func aListingAnswersNoLaterCall() throws {
        var (site, rows) = try begun()
        try site.bucket(.keep(rows))
        try site.bucket(.doubt([]))
        try site.bucket(.doubt([rows[0].object]))
        #expect(try site.bucket(.answer(listingCalls: 1)).refusal == .bucketChanged)
        #expect(try site.bucketRecord.listedAt == 0)
        #expect(try site.bucket(.answer(listingCalls: 2)).refusal == nil)
        try site.checkGroupings(seed: 4)
    }

    @Test func onlyDeleteNowAsksForErasure() throws {
        for isNow in [true, false] {
            var (site, _) = try begun()
            try site.run(.deletion(Deletion("m", ["1"], to: isNow ? .freed : .deleted)))
            try site.run(.free(name: "m", version: "1", deletedAt: site.replica.point.revision))
            let version = try #require(try ModelReader.list(at: site.replica.point, rows: site.replica.rows).first)
            #expect(try version.recordedState(in: site.replica.rows) == (isNow ? .erased : .freed))
        }
    }

    @Test func noWrongClockShortensTheGracePeriod() {
        func counted(uptime: UInt64, server: UInt64?) -> UInt64 {
            var clock = GraceClock()
            return (0...10).reduce(0) { (sum, turn: UInt64) in
                sum
                    + clock.step(
                        uptime: turn * uptime, server: server.map { turn * $0 / 1_000 * 1_000 }, stepMax: 20_000)
            }
        }
        #expect(counted(uptime: 10_000, server: 10_000) == 100_000)
        #expect(counted(uptime: 10_000, server: 100) == 1_000)
        #expect(counted(uptime: 10_000, server: 86_400_000) == 100_000)
        #expect(counted(uptime: 86_400_000, server: nil) == 200_000)
    }

    /// The last record may be far ahead of the revisions, if the cluster runs on an old copy of its disk.
    @Test(arguments: [UInt64(300), 90_000])
    func aLaterChangeOutranksAPutThatHasNotArrived(sequence: UInt64) {
        typealias Entry = RecordedVersion.Entry
        let last = Entry(key: 1, era: 2, sequence: sequence, state: .deleted)
        let late = Entry(key: 1, era: 2, revision: 4, state: .listed, after: last, recorded: 3)
        let later = Entry(key: 1, era: 2, revision: 5, state: .deleted, after: last, recorded: 3)
        #expect(last < late && late < later)
        let heirs = Entry(key: 1, era: 3, revision: 1, state: .deleted, after: later, recorded: 5)
        #expect(later < heirs && heirs.isFirst(at: 1))
        let highest = Entry(key: 1, era: 2, revision: .max, state: .listed, after: last, recorded: 3)
        #expect(Entry(name: highest.name) == highest)
    }

    @Test func onlyExactNamesAreRecords() {
        let entry = RecordedVersion.Entry(key: 0xAB, era: 2, sequence: 10, state: .deleted)
        #expect(entry.name == "versions/00000000000000ab.2.10.deleted")
        #expect(RecordedVersion.Entry(name: entry.name) == entry)
        for name in ["versions/ab.2.10.deleted", entry.name + ".bak", "versions/"] {
            #expect(RecordedVersion.Entry(name: name) == nil)
        }
    }
}

extension TestSite {
    fileprivate var marks: [BucketMark] {
        get throws { try bucketRecord.marks(from: .zero, limit: .max, in: replica.rows) }
    }
}
