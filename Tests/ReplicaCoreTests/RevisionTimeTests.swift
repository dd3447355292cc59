import TestRows
import Testing

@testable import ReplicaCore

@Suite struct RevisionTimeTests {
    @Test func `a revision has the time of its command at both sites, also after a compaction`() throws {
        var pair = try SitePair()
        pair.sites[0].replica.time = 2_000
        _ = try pair.sites[0].put("a", "1")
        _ = try pair.sites[0].put("b", "1")
        pair.sites[0].replica.time = 3_000
        try pair.sites[0].run(.delete(.key("a".asBytes)))
        pair.sites[1].replica.time = 9_000
        try pair.settle()
        for site in pair.sites.map(\.replica) {
            let history = try History.versions(of: "a".asBytes, limit: 9, at: site.point, rows: site.rows)
            #expect(history.changes.map(\.kv.time) == [3_000, 2_000])
            #expect(try site.events(after: 0).map(\.kv.time) == [2_000, 2_000, 3_000])
            #expect(try FeedReader.time(of: 3, rows: site.rows) == 3_000)
        }
        try pair.sites[0].run(.compact(revision: 3))
        try pair.sites[0].replica.sweep()
        #expect(try FeedReader.time(of: 2, rows: pair.sites[0].replica.rows) == 2_000)
        #expect(try pair.sites[0].replica.get("b")?.time == 2_000)
    }
}
