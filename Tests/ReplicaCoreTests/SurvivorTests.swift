import Testing

@testable import ReplicaCore

/// What a recovery makes of the entries that its survivor does not know to be committed.
@Suite struct SurvivorTests {
    /// Applies the whole log of a site anew, as a survivor does that knows only its first entries to be committed.
    private func recovered(_ site: TestSite, committed: Int) throws -> (TestReplica, Leaps.Gap?) {
        var replica = try TestReplica()
        var applier = replica.applier
        let gap = try applier.applySurvivingLog(
            committed: UInt64(committed), last: UInt64(site.log.count), lineage: Lineage(9, 9),
            read: { [site.log[Int($0.lowerBound) - 1]] },
            apply: { applier, entries in
                replica.applier = applier
                try replica.apply(entries: entries)
                applier = replica.applier
            })
        try replica.restart()
        return (replica, gap)
    }

    private func put(_ key: String, if operand: Compare.Operand, of other: String, reading: UInt64 = 0) -> Command {
        .transaction(
            Transaction(
                compares: [Compare(key: other.asBytes, .equal, operand)],
                then: [
                    .range(RangeQuery(.key(other.asBytes), revision: reading)),
                    .put(key: key.asBytes, value: [1], lease: 0),
                ]))
    }

    @Test func `an unconfirmed write does not take the revision of a lost one`() throws {
        var site = try TestSite(1)
        _ = try site.put("before", "1")
        let committed = site.log.count
        // The lost members gave the lock to somebody else, at revision 2, too.
        #expect(try site.put("lock", "unconfirmed") == .done(revision: 2))
        var (replica, gap) = try recovered(site, committed: committed)
        let lock = try #require(try replica.get("lock"))
        #expect(lock.value == "unconfirmed".asBytes && gap?.withoutLeap(lock.modRevision) == 2)
        #expect(try replica.get("before")?.modRevision == 1)
        try replica.run(put("renewed", if: .modRevision(2), of: "lock"))
        #expect(try replica.get("renewed") == nil)
        #expect(try Leaps.refusal(of: 2, at: replica.point, rows: replica.rows)?.earliestRevision == 2)
    }

    @Test func `unconfirmed transactions decide as they did, wherever the confirmed entries end`() throws {
        var site = try TestSite(1)
        _ = try site.put("a", "1")
        try site.run(put("b", if: .modRevision(1), of: "a"))
        try site.run(put("c", if: .createRevision(2), of: "b", reading: 2))
        try site.run(put("d", if: .lastChange(3), of: "c"))
        try site.run(put("e", if: .modRevision(0), of: "none"))
        try site.run(put("stale", if: .modRevision(3), of: "d"))
        try site.run(put("huge", if: .modRevision(.max), of: "d"))
        try site.run(.compact(revision: 4))
        try site.run(put("compacted", if: .version(1), of: "a", reading: 2))
        for committed in 1...site.log.count {
            let keys = try recovered(site, committed: committed).0.range(RangeQuery(.prefix([]))).kvs.map(\.key)
            #expect(keys == ["a", "b", "c", "d", "e"].map(\.asBytes), "committed through \(committed)")
        }
    }

    @Test func `an unconfirmed version keeps its name`() throws {
        var site = try TestSite(1)
        for number in UInt64(1)...2 {
            try site.publish("m", upload: UploadID(number, 1), chunks: [Digest(number, 1, 1, 1)])
        }
        for committed in 1...site.log.count {
            let replica = try recovered(site, committed: committed).0
            #expect(try ModelReader.list(at: replica.point, rows: replica.rows).map(\.version) == ["1", "2"])
        }
    }

    @Test func `a standby keeps the revisions of its primary`() throws {
        var pair = try SitePair()
        #expect(try pair.sites[1].put("refused", "1").refusal?.code == .fenced)
        _ = try pair.sites[0].put("a", "1")
        try pair.settle()
        let (replica, gap) = try recovered(pair.sites[1], committed: 1)
        #expect(gap == nil && replica.applier.position == pair.sites[0].position)
    }
}
