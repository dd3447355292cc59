import TestRows
import TestSupport
import Testing

@testable import ReplicaCore

/// The rows of a backup, with the archive on top, are the rows that the cluster had.
@Suite struct ReplayTests {
    private static func digest(_ bytes: UnsafeRawBufferPointer) -> Digest {
        var hash = QuickHash()
        hash.update(bytes)
        return hash.finish()
    }

    private func write(_ count: Int, at site: inout TestSite, _ traffic: inout ModelTraffic) throws {
        for _ in 0..<count {
            site.replica.time += 1
            let key = "key-\(traffic.random.below(3))\(traffic.random.below(3))"
            switch traffic.random.below(10) {
            case 0, 1: _ = try site.put(key, "\(traffic.random.below(99))")
            case 2: try site.run(.delete(.prefix(key.asBytes.dropLast())))
            case 3:
                try site.publish(
                    traffic.name(), upload: traffic.random.identifier(), chunks: [traffic.chunk(), traffic.chunk()])
            case 4:
                let step: AliasChange.Step = [.set("1"), .set("2"), .rollBack, .delete][traffic.random.below(4)]
                try site.run(.alias(AliasChange(name: traffic.name(), alias: "prod", step)))
            default: try site.run(traffic.command())
            }
        }
    }

    private func segment(after revision: UInt64, of site: TestSite, bytesMax: Int = 1 << 20) throws -> FeedSegment {
        let (state, rows) = (site.replica.applier.state, site.replica.rows)
        let segment = try FeedSegment(after: revision, bytesMax: bytesMax, at: state, rows: rows)
        return try FeedSegment(decoding: try #require(segment).encoded())
    }

    private func restore(_ base: TestSite, _ segments: [FeedSegment], through last: UInt64 = .max) throws -> TestSite {
        var site = base
        var applier = try Applier(loading: site.replica.rows)
        try site.replica.rows.write(try applier.beginRestore(replays: true, rows: site.replica.rows, Self.digest))
        for segment in segments where applier.state.revision < last {
            let batch = try applier.replay(segment, rows: site.replica.rows, Self.digest) { next, _ in next <= last }
            try site.replica.rows.write(batch)
        }
        try site.replica.restart()
        return site
    }

    /// Compares keys with their history, the feed, the versions, and their chunks.
    private func expectSame(_ restored: TestSite, _ site: TestSite, _ seed: UInt64) throws {
        let isSame = restored.position == site.position && restored.shared == site.shared
        #expect(isSame, "seed \(seed)")
        let (rows, point) = (restored.replica.rows, restored.replica.point)
        for model in try ModelReader.list(at: site.replica.point, rows: site.replica.rows)
        where model.record.state != .freed {
            let chunks = try ModelReader.chunks(of: model.record, rows: site.replica.rows)
            #expect(try ModelReader.chunks(of: model.record, rows: rows) == chunks, "seed \(seed)")
            #expect(try chunks.allSatisfy { try Pins.isPinned($0, at: point, rows: rows) }, "seed \(seed)")
        }
    }

    @Test func `a backup and the segments after it give the rows and the hash of every later moment`() throws {
        var (leaps, openUploads, stages) = (0, 0, 0)
        for seed in UInt64(0)..<30 {
            var (site, traffic) = (try TestSite(1), ModelTraffic(random: SeededRandom(seed: seed)))
            try write(20, at: &site, &traffic)
            var (moments, segments) = ([site], [FeedSegment]())
            for round in 0..<3 {
                if seed % 3 == 0, round == 1 {
                    var batch = WriteBatch()
                    batch.put(RowKey.leapDue, [1])
                    try site.replica.rows.write(batch)
                    try site.replica.restart()
                }
                try write(20, at: &site, &traffic)
                moments.append(site)
                // The first segment begins before the backup, and the archive may be a round behind.
                guard round == 2 || traffic.random.chance(1, in: 2) else { continue }
                while segments.last?.through.revision ?? 0 < site.position.revision {
                    let after = segments.last?.through.revision ?? 0
                    segments.append(try segment(after: after, of: site, bytesMax: 1 + traffic.random.below(900)))
                    // Two leaders may archive the same revisions.
                    if traffic.random.chance(1, in: 4) { segments += segments.suffix(1) }
                }
            }
            try expectSame(try restore(moments[0], segments), site, seed)
            let middle = try restore(moments[0], segments, through: moments[2].position.revision)
            #expect(middle.position == moments[2].position && middle.shared == moments[2].shared, "seed \(seed)")
            leaps += site.position.revision > Leaps.least ? 1 : 0
            openUploads += moments[0].replica.applier.uploads.count
            stages += segments.flatMap(\.stages).count
        }
        #expect(leaps == 10 && openUploads > 10 && stages > 100)
    }

    @Test func `a changed entry, a missing entry, a gap and another history are refused`() throws {
        var site = try TestSite(1)
        _ = try site.put("a", "1")
        var (base, other) = (site, try TestSite(1))
        _ = try other.put("a", "other")
        for value in ["2", "3", "4"] { _ = try site.put("a", value) }
        let whole = try segment(after: 1, of: site)
        try expectSame(try restore(base, [whole]), site, 0)
        var wrong = [whole, try segment(after: 2, of: site)]
        wrong[0].entries.remove(at: 1)
        for place in whole.entries[1].bytes.indices {
            wrong.append(whole)
            wrong[wrong.count - 1].entries[1].bytes[place] ^= 1
        }
        for (place, segment) in wrong.enumerated() {
            #expect(#expect(throws: RowError.self, "\(place)") { try restore(base, [segment]) }?.isCorruption == true)
        }
        _ = try base.put("a", "parted")
        for start in [base, other] { #expect(throws: RowError.self) { try restore(start, [whole]) } }
    }
}
