import Foundation
import Logging
import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    /// Standbys that the primary's feed does not reach.
    @Suite(.serialized) struct SeedTests {
        /// Lets a seed apply its first rows, and then holds it until the test lets it go on.
        private struct Brake {
            private let state = Shared((calls: 0, isReleased: false))

            var isHolding: Bool { state.withLock { $0.calls > 1 } }

            func release() { state.withLock { $0.isReleased = true } }

            func pass() async {
                guard
                    state.withLock({
                        $0.calls += 1; return $0.calls
                    }) > 1
                else { return }
                // It also ends when its node stops.
                _ = try? await becomesTrue(within: 90) { state.withLock { $0.isReleased } }
            }
        }

        /// Two clusters of so many members, not yet a pair.
        private func withClusters(
            _ members: Int, brake: Brake? = nil, _ body: (TestCluster, TestCluster) async throws -> Void
        ) async throws {
            let primary = try TestCluster(members, name: "primary")
            let standby = try TestCluster(members, name: "standby") { $0.beforeSeedRows = { await brake?.pass() } }
            do {
                for cluster in [primary, standby] { try await cluster.start() }
                try await body(primary, standby)
            } catch {
                await primary.stop()
                await standby.stop()
                throw error
            }
            await primary.stop()
            await standby.stop()
        }

        /// The standby follows, however it gets there.
        private func pair(_ primary: TestCluster, _ standby: TestCluster) async throws {
            let token = try await primary.client().enrollSite()
            try await standby.client().followSite(at: primary.members.values.sorted(), token: token)
        }

        private func caughtUp(_ primary: Store, _ standby: Store) async throws {
            try await eventually("the standby has everything", seconds: 90) {
                let (here, there) = (try await primary.siteStatus(), try await standby.siteStatus())
                guard there.revision == here.revision, there.seeding == nil, there.link == .connected else {
                    return false
                }
                return try await standby.everyNodeHas(here.revision)
            }
        }

        private func fill(_ store: Store, _ count: Int, _ text: String, from first: Int = 0) async throws {
            for start in stride(from: first, to: first + count, by: 100) {
                let puts = (start..<min(start + 100, first + count)).map { number in
                    Transaction.Operation.put(Key("key-\(number)"), Array("\(text) \(number)".utf8))
                }
                _ = try await store.transaction(Transaction(then: puts))
            }
        }

        /// The primary gives up its feed, and what it keeps for a standby.
        private func giveUpFeed(_ store: Store) async throws {
            try await store.limitSite(bytes: 1, seconds: 1)
            try await store.compact(through: try await store.siteStatus().revision)
            try await store.put("after", "1")
            try await store.limitSite(bytes: 1 << 30, seconds: 3_600)
        }

        @Test func `a new standby of a primary that was compacted gets everything, models included`() async throws {
            try await withClusters(3) { primary, standby in
                let here = try await primary.client()
                let scratch = try ScratchDirectory()
                let directory = try scratch.model("model", seed: 7)
                try await fill(here, 500, "old")
                try await fill(here, 300, "new")
                _ = try await here.push(directory, as: "m")
                _ = try await here.delete(Key("key-499"))
                try await here.compact(through: try await here.siteStatus().revision)
                try await here.put("last", "1")
                try await pair(primary, standby)
                let there = try await standby.client()
                try await caughtUp(here, there)
                #expect(try await there.text("key-1", consistency: .stale) == "new 1")
                #expect(try await there.text("key-498", consistency: .stale) == "old 498")
                #expect(try await there.text("key-499", consistency: .stale) == nil)
                try await standby.agree()
                #expect(
                    try await standby.statuses().first?.feedHash == (try await primary.statuses().first?.feedHash))
                try await standby.waitComplete()
                for id in primary.running { try await primary.stop(id) }
                try await there.promoteSite(acceptingLossOf: nil)
                let client = try await standby.client()
                _ = try await client.pull(ModelReference(parsing: "m"), into: scratch("pulled"))
                try expectSameFiles(directory, scratch("pulled"))
                try await client.put("mine", "1")
            }
        }

        @Test func `a seed goes on whoever leads, and only what differs crosses`() async throws {
            let brake = Brake()
            try await withClusters(3, brake: brake) { primary, standby in
                let here = try await primary.client()
                try await pair(primary, standby)
                let there = try await standby.client()
                let wide = String(repeating: "x", count: 1_000)
                try await fill(here, 4_000, wide)
                try await caughtUp(here, there)
                let before = try await there.siteStatus().revision
                for id in standby.ids { try await standby.stop(id) }
                try await fill(here, 2_000, "other " + wide, from: 2_000)
                try await giveUpFeed(here)
                for id in standby.ids { try await standby.start(id) }
                var seen: SiteStatus.Seeding?
                try await eventually("the seed is under way", seconds: 90) {
                    seen = try await there.siteStatus().seeding
                    return brake.isHolding && seen?.rows ?? 0 > 0
                }
                let (left, right) = (try await primary.leader(), try await standby.leader())
                try await primary.stop(left)
                try await standby.stop(right)
                try await primary.start(left)
                try await standby.start(right)
                #expect(try await there.siteStatus().revision == before, "the leaders were lost in the middle of it")
                brake.release()
                try await eventually("the standby is seeded", seconds: 90) {
                    let status = try await there.siteStatus()
                    if let seeding = status.seeding {
                        #expect(status.revision == before, "it is what it was")
                        seen = seeding
                    }
                    return status.revision > before && status.seeding == nil
                }
                let last = try #require(seen)
                #expect(last.rows <= 2_001 && last.sameRanges > 10, "\(last)")
                try await caughtUp(here, there)
                #expect(try await there.text("key-2999", consistency: .stale) == "other \(wide) 2999")
                #expect(try await there.text("key-1500", consistency: .stale) == "\(wide) 1500")
                try await standby.agree()
                #expect(
                    try await standby.statuses().first?.feedHash == (try await primary.statuses().first?.feedHash))
            }
        }

        @Test func `a standby that is promoted in the middle of a seed writes at once, and waits for no dead primary`()
            async throws
        {
            let brake = Brake()
            try await withClusters(1, brake: brake) { primary, standby in
                let here = try await primary.client()
                try await pair(primary, standby)
                let there = try await standby.client()
                let wide = String(repeating: "x", count: 1_000)
                try await fill(here, 6_000, wide)
                try await caughtUp(here, there)
                try await standby.stop(1)
                try await fill(here, 6_000, "other " + wide)
                try await giveUpFeed(here)
                try await standby.start(1)
                try await eventually("the seed is under way") { brake.isHolding }
                // The primary hangs. If it had ended, its connections would end as well, and nobody would wait for it.
                let mayGoOn = DispatchSemaphore(value: 0)
                defer { mayGoOn.signal() }
                try #require(try primary.node(1).replica).loop.execute {
                    brake.release()
                    mayGoOn.wait()
                }
                var rows: UInt64?
                try await eventually("the standby waits for the primary's answer") {
                    let before = rows
                    rows = try #require(try await there.siteStatus().seeding, "the seed is not over yet").rows
                    if rows != before { try await Task.sleep(for: .milliseconds(500)) }
                    return rows == before
                }
                try await there.promoteSite(acceptingLossOf: nil)
                // This is far less than the half minute for which a leader waits for the primary's answer.
                try await standby.store(1).withTimeout(milliseconds: 10_000).put("first", "1")
                #expect(try await there.siteStatus().seeding == nil)
            }
        }

        @Test func `an old primary that is below the new one's feed rejoins and is seeded`() async throws {
            try await withClusters(1) { primary, standby in
                let here = try await primary.client()
                try await pair(primary, standby)
                let there = try await standby.client()
                try await fill(here, 300, "both")
                try await caughtUp(here, there)
                try await standby.stop(1)
                try await here.put("orphan", "1")
                try await primary.stop(1)
                try await standby.start(1)
                _ = try await standby.leader()
                try await there.promoteSite(acceptingLossOf: nil)
                let member = try standby.store(1)
                try await fill(member, 100, "new")
                try await giveUpFeed(member)
                try await primary.start(1)
                _ = try await primary.leader()
                let old = try primary.store(1)
                try await eventually("the old primary hears of the new one") {
                    try await old.siteStatus().role == .fenced
                }
                try await old.rejoinSite()
                try await caughtUp(member, old)
                #expect(try await old.text("key-1", consistency: .stale) == "new 1")
                #expect(try await old.text("key-200", consistency: .stale) == "both 200")
                #expect(try await old.text("orphan", consistency: .stale) == nil)
                #expect(try await old.siteOrphans().map(\.changes) == [[.put("orphan", Array("1".utf8))]])
            }
        }
    }
}
