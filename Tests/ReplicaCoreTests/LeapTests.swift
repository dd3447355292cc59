import Testing

@testable import ReplicaCore

/// If a history goes on without writes that another one had, nobody may confuse the two. So revisions leap where the
/// histories part.
@Suite struct LeapTests {
    /// A command had another result than the test needs.
    private struct Unexpected: Error {}

    /// Two sites at revision 5. The primary goes on alone to revision 9, and the standby is promoted by force.
    private func parted() throws -> SitePair {
        var pair = try SitePair()
        for number in 1...5 { _ = try pair.sites[0].put("key-\(number)", "both") }
        try pair.settle()
        #expect(pair.sites[1].position == pair.sites[0].position)
        for number in 4...7 { _ = try pair.sites[0].put("key-\(number)", "lost") }
        #expect(try pair.sites[1].run(.force(seen: 1)).refusal == nil)
        return pair
    }

    private func refusal(of revision: UInt64, at site: TestSite) throws -> Refusal? {
        try Leaps.refusal(of: revision, at: site.replica.point, rows: site.replica.rows)
    }

    @Test func `a promotion by force goes on above every revision that the lost history can have`() throws {
        var pair = try parted()
        let begun = pair.sites[1].position.revision
        #expect(begun > 5 + Leaps.least && begun < 1 << 53)
        guard case .done(let next) = try pair.sites[1].put("key-4", "new") else { throw Unexpected() }
        #expect(next == begun + 1)
        try pair.sites[1].checkGroupings(seed: 1)
    }

    @Test func `a planned switchover loses nothing, and revisions go on without a gap`() throws {
        var pair = try SitePair()
        _ = try pair.sites[0].put("key", "1")
        try pair.settle()
        #expect(try pair.sites[0].run(.freeze(Identifier(1, 1))).refusal == nil)
        try pair.settle()
        #expect(pair.sites[1].record.role == .primary)
        guard case .done(let next) = try pair.sites[1].put("key", "2") else { throw Unexpected() }
        #expect(next == 2)
    }

    @Test func `a compare with a revision of the lost history fails`() throws {
        var pair = try parted()
        // The lost history changed the key at revision 6. A client that still has this number must not count as the
        // key's owner here.
        for number in 1...4 { _ = try pair.sites[1].put("key-\(number)", "new") }
        for lost in UInt64(6)...9 {
            for number in 1...7 {
                let transaction = Transaction(
                    compares: [Compare(key: "key-\(number)".asBytes, .equal, .modRevision(lost))],
                    then: [.put(key: "key-\(number)".asBytes, value: "wrong".asBytes, lease: 0)], otherwise: [])
                guard case .transaction(let result) = try pair.sites[1].run(.transaction(transaction)) else {
                    return #expect(Bool(false))
                }
                #expect(!result.succeeded)
            }
        }
    }

    @Test func `whoever names a revision of the lost history is told where the two parted`() throws {
        let pair = try parted()
        for lost in UInt64(6)...9 {
            let refusal = try #require(try refusal(of: lost, at: pair.sites[1]))
            #expect(refusal.code == .compacted && refusal.earliestRevision == 6)
            #expect(throws: QueryError.refused(refusal)) {
                try History.range(
                    RangeQuery(.key("key-4".asBytes), revision: lost), at: pair.sites[1].replica.point,
                    rows: pair.sites[1].replica.rows)
            }
        }
        for kept in [UInt64(1), 5, pair.sites[1].position.revision] {
            #expect(try refusal(of: kept, at: pair.sites[1]) == nil)
        }
        var site = pair.sites[1]
        #expect(try site.run(.compact(revision: 7)).refusal?.code == .compacted)
        #expect(try site.run(.compact(revision: 5)).refusal == nil)
        // The feed is compacted, and the gap is still known.
        #expect(try site.run(.compact(revision: site.position.revision)).refusal == nil)
        try site.replica.sweep()
        #expect(try refusal(of: 7, at: site) != nil)
    }

    @Test func `a watch that is refused names the revision that it was to begin with`() throws {
        let pair = try parted()
        let (point, rows) = (pair.sites[1].replica.point, pair.sites[1].replica.rows)
        for first in UInt64(7)...9 {
            let refusal = try #require(try Leaps.refusal(ofWatchFrom: first, at: point, rows: rows))
            #expect(refusal.message.hasPrefix("Revision \(first) ") && refusal.earliestRevision == 6)
        }
        // Whoever has seen what both have goes on there.
        for first in [1, 6, point.revision, point.revision + 1] {
            #expect(try Leaps.refusal(ofWatchFrom: first, at: point, rows: rows) == nil)
        }
    }

    @Test func `a lost revision above the newest one is refused, and one that comes soon is not made yet`() throws {
        var pair = try parted()
        // Both sites leap: one of the two histories has the higher numbers.
        try pair.settle()
        #expect(try pair.sites[0].run(.force(seen: pair.sites[0].record.seen)).refusal == nil)
        let revisions = pair.sites.map(\.position.revision)
        let here = revisions[0] < revisions[1] ? 0 : 1
        let (newest, lost) = (revisions[here], revisions[1 - here])
        #expect(lost - newest > Leaps.least, "as these two sites are drawn")
        let point = pair.sites[here].replica.point
        #expect(point.revision == newest)
        let refusal = try #require(Leaps.refusal(ofUnmade: lost, at: point))
        #expect(refusal.code == .compacted && refusal.earliestRevision == newest + 1)
        for (revision, code) in [(lost, ErrorCode.compacted), (newest + 1_000, .invalidArgument)] {
            #expect(Leaps.isFar(revision, above: newest) == (code == .compacted))
            let query = RangeQuery(.key("key-1".asBytes), revision: revision)
            do throws(QueryError) {
                _ = try History.range(query, at: point, rows: pair.sites[here].replica.rows)
                Issue.record("revision \(revision) was read")
            } catch {
                guard case .refused(let refusal) = error else { throw error }
                #expect(refusal.code == code)
            }
            let read = try pair.sites[here].run(
                .transaction(Transaction(compares: [], then: [.range(query)], otherwise: [])))
            #expect(read.refusal?.code == code)
        }
        // Whether a key has changed since then cannot be said; that it is not at that revision can.
        func compare(_ relation: Compare.Relation, _ revision: UInt64) throws -> Outcome {
            try pair.sites[here].run(
                .transaction(
                    Transaction(
                        compares: [Compare(key: "key-1".asBytes, relation, .modRevision(revision))],
                        then: [], otherwise: [])))
        }
        #expect(try compare(.less, lost).refusal?.code == .compacted)
        #expect(try compare(.greater, lost).refusal?.code == .compacted)
        #expect(try compare(.less, newest + 1).refusal == nil)
        guard case .transaction(let result) = try compare(.equal, lost) else { throw Unexpected() }
        #expect(!result.succeeded)
    }

    @Test func `a site that comes back takes the leap over, and knows its own lost revisions as such`() throws {
        var pair = try parted()
        _ = try pair.sites[1].put("key-1", "new")
        try pair.settle()
        #expect(pair.sites[0].record.role == .fenced)
        let common = try pair.common()
        #expect(common == 5)
        let rewind = SiteRewind(from: pair.sites[0].position, revision: common)
        #expect(try pair.sites[0].run(.rewind(rewind)).refusal == nil)
        try pair.settle()
        #expect(pair.sites[0].position == pair.sites[1].position)
        #expect(pair.sites[0].shared == pair.sites[1].shared)
        for lost in UInt64(6)...9 { #expect(try refusal(of: lost, at: pair.sites[0]) != nil) }
        try pair.sites[0].checkGroupings(seed: 2)
        // Then the other way round: both sites are promoted by force in turn, and no two histories share a number.
        _ = try pair.sites[1].put("key-1", "lost again")
        let before = pair.sites[1].position.revision
        #expect(try pair.sites[0].run(.force(seen: pair.sites[0].record.seen)).refusal == nil)
        #expect(try refusal(of: before, at: pair.sites[0]) != nil)
    }

    @Test func `a watch reads on over a leap`() throws {
        var pair = try parted()
        _ = try pair.sites[1].put("key-1", "new")
        let site = pair.sites[1].replica
        var next: UInt64 = 1
        var seen: [String] = []
        while next <= site.point.revision {
            let page = try FeedReader.events(
                from: next, keys: .prefix([]), eventsMax: 2, at: site.point, rows: site.rows)
            seen += page.events.map { String(decoding: $0.kv.value, as: UTF8.self) }
            #expect(page.next > next)
            next = page.next
        }
        #expect(seen == ["both", "both", "both", "both", "both", "new"])
        let page = try FeedProof.check(1...site.point.revision, bytesMax: .max, hash: QuickHash.self, rows: site.rows)
        #expect(page.wrong == nil && page.checked == 7 && page.next == site.point.revision + 1)
    }

    @Test func `the first version of a new history takes no number that the lost one may have given away`() throws {
        var pair = try parted()
        let chunks = (1...2).map { Digest($0, 0, 0, 0) }
        guard case .model(let lost) = try pair.sites[0].publish("m", upload: UploadID(1, 1), chunks: chunks),
            case .model(let first) = try pair.sites[1].publish("m", upload: UploadID(1, 2), chunks: chunks),
            case .model(let second) = try pair.sites[1].publish("m", upload: UploadID(1, 3), chunks: chunks.reversed())
        else { throw Unexpected() }
        #expect(lost.version == "1")
        #expect(first.version == String(first.publishedRevision))
        #expect(second.version == String(first.publishedRevision + 1))
    }

    @Test func `a recovered or restored cluster begins a new history with its first command`() throws {
        var site = try TestSite(1)
        for number in 1...5 { _ = try site.put("key-\(number)", "kept") }
        for isRestored in [false, true] {
            var replica = site.replica
            var batch = WriteBatch()
            if isRestored {
                try NewLineage.begin(Lineage(9, 9), member: 1, leaps: true, rows: replica.rows, into: &batch)
            } else {
                try Applier.refound(
                    as: 1, at: "host:1", lineage: Lineage(9, 9), leaps: true, rows: replica.rows, into: &batch)
            }
            try replica.rows.write(batch)
            try replica.restart()
            try replica.apply([Envelope(time: 1, command: .put(key: "key-1".asBytes, value: [], lease: 0))])
            #expect(replica.point.revision > 5 + Leaps.least)
            #expect(try Leaps.refusal(of: 6, at: replica.point, rows: replica.rows) != nil)
        }
    }

    @Test func `a revision that the other site names leaves room to write on for ever`() throws {
        let leap = FeedEntry.Effect.put(.system, key: Leaps.key(after: 5), value: [], lease: 0)
        #expect(Leaps.follows(Leaps.revisionMax - 1, [leap], after: 5))
        #expect(!Leaps.follows(Leaps.revisionMax, [leap], after: 5))
        // After a million more leaps the state can still be read.
        var state = AppliedState()
        state.revision = Leaps.revisionMax + (1 << 20) * (Leaps.least + 1 << Leaps.spreadBits)
        var writer = ByteWriter()
        state.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try AppliedState.decode(from: &reader) == state)
    }
}
