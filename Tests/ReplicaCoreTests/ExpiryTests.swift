import TestRows
import Testing

@testable import ReplicaCore

@Suite struct ExpiryTests {
    private func clocks(up: UInt64, day: UInt64) -> ClockReading {
        ClockReading(uptime: up * 1_000_000, timeOfDay: day * 1_000_000)
    }

    @Test func `a node that has just started goes by the time of day`() {
        let expiry = Expiry(span: 100, revision: 5, clocks: clocks(up: 0, day: 1_000))
        #expect(expiry.isOld(5, time: 900) && !expiry.isOld(5, time: 901) && !expiry.isOld(5, time: .max))
    }

    @Test func `a clock that jumps forward makes nothing old`() {
        var expiry = Expiry(span: 100, revision: 5, clocks: clocks(up: 0, day: 1_000))
        expiry.advance(to: 6, clocks: clocks(up: 10, day: 900_000))
        #expect(!expiry.isOld(5, time: 950) && !expiry.isOld(6, time: 1_005))
        expiry.advance(to: 6, clocks: clocks(up: 50, day: 900_040))
        #expect(expiry.isOld(5, time: 950))
    }

    @Test func `a revision with a wrong time gets its whole span, and no more`() {
        var expiry = Expiry(span: 100, revision: 5, clocks: clocks(up: 0, day: 1_000))
        expiry.advance(to: 6, clocks: clocks(up: 10, day: 1_010))
        expiry.advance(to: 7, clocks: clocks(up: 109, day: 1_109))
        #expect(!expiry.isOld(6, time: 0))
        expiry.advance(to: 7, clocks: clocks(up: 110, day: 1_110))
        #expect(expiry.isOld(6, time: .max) && !expiry.isOld(7, time: 0))
    }

    @Test func `a leader that started with a wrong clock needs a quorum that agrees`() {
        let expiry = Expiry(span: 100, revision: 5, clocks: clocks(up: 0, day: 9_000))
        func isOld(_ times: [UInt64: UInt64]) -> Bool {
            expiry.confirmed(by: times, of: Members(voters: [1, 2, 3])).isOld(5, time: 950)
        }
        #expect(!isOld([1: 9_000]) && !isOld([1: 9_000, 2: 1_000, 3: 1_000, 4: 9_000]))
        #expect(isOld([1: 9_000, 2: 1_050, 3: 1_000]))
    }

    @Test func `history is compacted at the newest old revision, never inside a leap or past a watch`() throws {
        var pair = try SitePair()
        for key in ["a", "b"] { _ = try pair.sites[0].put(key, "1") }
        try pair.settle()
        var site = pair.sites[1]
        site.replica.time = 2_000
        try site.run(.force(seen: 1))
        let leap = site.position.revision
        site.replica.time = 3_000
        _ = try site.put("a", "2")
        func target(at day: UInt64, watched: UInt64 = .max) throws -> UInt64? {
            try Expiry(span: 100, revision: leap + 1, clocks: clocks(up: 0, day: day))
                .compaction(through: watched, rows: site.replica.rows)
        }
        #expect(try [1_099, 1_100, 2_100, 3_100].map { try target(at: $0) } == [nil, 2, leap, leap + 1])
        #expect(try target(at: 9_000, watched: 77) == 2)
        try site.run(.compact(revision: leap))
        #expect(try target(at: 2_100) == nil)
    }
}
