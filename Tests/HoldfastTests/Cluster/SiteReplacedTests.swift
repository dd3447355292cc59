import Foundation
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests.SiteTests {
    /// The standby was promoted by force and is lost again; the old primary is back and has heard of nothing. `both` is a client that has seen
    /// the other one's epoch, and `watcher` a watch of it that has seen the other one's writes.
    private func withLostSite(
        _ body: (_ old: TestCluster, _ lost: TestCluster, _ here: Store, _ both: Store, _ watcher: Watcher)
            async throws -> Void
    ) async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "both")
            try await caughtUp(here, there)
            try await primary.stop(1)
            try await there.promoteSite(acceptingLossOf: nil)
            let both = try await TestCluster.client(
                of: Array(standby.members.values) + Array(primary.members.values),
                tokens: primary.tokens + standby.tokens)
            let watcher = Watcher(both.store.watch(.prefix(""), from: 1))
            try await both.store.put("only", "lost site")
            try await eventually("the watch has seen it") { watcher.changes.count == 2 }
            try await eventually("the client has seen the epoch") {
                _ = try await both.store.status()
                return both.store.router.state.withLock { $0.word?.epoch ?? 0 } > 1
            }
            try await standby.stop(1)
            try await primary.start(1)
            _ = try await primary.leader()
            try await here.put("on", "old primary")
            do {
                try await body(primary, standby, here, both.store, watcher)
            } catch {
                await both.stop()
                throw error
            }
            await both.stop()
        }
    }

    @Test func `a client that has seen a higher epoch takes nothing from a primary that cannot ask the other site`()
        async throws
    {
        try await withLostSite { _, lost, here, both, _ in
            let refused = await refusal { try await both.withTimeout(milliseconds: 3_000).put("late", "1") }
            #expect(refused?.code == .unavailable && refused?.message.contains("site promote --force") == true)
            let read = await refusal { _ = try await both.withTimeout(milliseconds: 3_000).get("a") }
            #expect(read != nil, "it may be old")
            #expect(try await here.siteStatus().role == .primary, "anybody may claim an epoch")
            try await here.put("others", "1")
            // Once the other site has confirmed the epoch, this site is no longer a primary.
            try await lost.start(1)
            try await eventually("it is fenced") { try await here.siteStatus().role == .fenced }
        }
    }

    @Test func `a primary that is promoted by force goes on, for the clients of the other site, too`() async throws {
        try await withLostSite { _, lost, here, both, watcher in
            try await here.promoteSite(acceptingLossOf: 0)
            #expect(try await here.siteStatus().epoch > 1 << 50, "it contains the time")
            try await both.withTimeout(milliseconds: 15_000).put("on", "again")
            #expect(try await here.text("on") == "again")
            try await eventually("the watch ends") { watcher.isOver }
            #expect(watcher.error?.code == .compacted && watcher.changes.count == 2, "it misses nothing silently")
            // The other one hears that it is over, and what was written here stays.
            try await lost.start(1)
            _ = try await lost.leader()
            let member = try lost.store(1)
            try await eventually("the other site is fenced") { try await member.siteStatus().role == .fenced }
            try await member.rejoinSite()
            try await eventually("it follows") {
                let (left, right) = (try await here.siteStatus(), try await member.siteStatus())
                return right.role == .standby && left.revision == right.revision
            }
            #expect(try await here.siteStatus().role == .primary)
            #expect(try await member.text("on", consistency: .stale) == "again")
            #expect(try await member.siteOrphans().contains { $0.changes == [.put("only", Array("lost site".utf8))] })
        }
    }

    @Test func `a site that comes back after another cluster took its place takes no writes`() async throws {
        try await withLostSite { old, lost, here, both, _ in
            let other = try TestCluster(1, name: "other")
            do {
                try await other.start()
                let new = try await other.client()
                let token = try await here.enrollSite()
                try await new.followSite(at: old.members.values.sorted(), token: token)
                try await caughtUp(here, new)
                try await here.withTimeout(milliseconds: 15_000).switchOverSite()
                let member = try other.store(1)
                try await eventually("the new site is the primary") {
                    try await member.siteStatus().role == .primary
                }
                try await member.put("on", "new site")
                try await lost.start(1)
                _ = try await lost.leader()
                let replaced = try lost.store(1)
                try await eventually("the lost site is fenced") { try await replaced.siteStatus().role == .fenced }
                try await eventually("it says why") { try await replaced.siteStatus().isReplaced }
                #expect(await refusal { try await replaced.put("late", "1") }?.code == .fenced)
                #expect(try await replaced.siteStatus().epoch != member.siteStatus().epoch)
                // What only it has can be exported.
                let rejoined = await refusal { try await replaced.rejoinSite() }
                #expect(rejoined?.message.contains("site orphans") == true)
                let kept = try await replaced.siteOrphans()
                #expect(kept.contains { $0.changes == [.put("only", Array("lost site".utf8))] })
                #expect(try await replaced.siteStatus().role == .fenced)
                // Its clients go on where the operator says.
                try await member.promoteSite(acceptingLossOf: 0)
                try await both.withTimeout(milliseconds: 20_000).put("clients", "go on")
                #expect(try await member.text("clients") == "go on")
                #expect(try await member.text("on") == "new site")
            } catch {
                await other.stop()
                throw error
            }
            await other.stop()
        }
    }

    @Test func `a fenced site serves no watch, and no read that names a revision`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            try await standby.stop(1)
            let lost = try await here.put("a", "lost").revision
            let watcher = Watcher(here.watch(.key("a"), from: 1))
            try await eventually("the watch has seen the lost write") { watcher.changes.count == 2 }
            try await primary.stop(1)
            try await standby.start(1)
            _ = try await standby.leader()
            try await there.promoteSite(acceptingLossOf: nil)
            try await primary.start(1)
            _ = try await primary.leader()
            let old = try primary.store(1)
            try await eventually("the old primary is fenced") { try await old.siteStatus().role == .fenced }
            #expect(await refusal { _ = try await old.get("a", consistency: .atLeast(lost)) }?.code == .fenced)
            #expect(try await old.text("a", consistency: .stale) == "lost", "whoever asks for old rows gets them")
            // A client is led to the primary, which knows the revision as a lost one.
            #expect(await refusal { _ = try await here.get("a", consistency: .atLeast(lost)) }?.code == .compacted)
            #expect(try await here.text("a", consistency: .atLeast(lost - 1)) == "1")
            try await eventually("the watch is told") { watcher.isOver }
            #expect(watcher.error?.code == .compacted)
            #expect(watcher.changes.count == 2)
        }
    }
}

extension ClusterTests.SiteTests {
    @Test func `a primary that was recovered goes on, though its old standby runs`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            try await primary.stop(1)
            _ = try await HoldfastNode.recover(directory: primary.directory(1), logger: quiet)
            try await primary.start(1)
            _ = try await primary.leader()
            let recovered = try primary.store(1)
            try await eventually("it has heard of its old standby") {
                try await recovered.siteStatus().peerRevision != nil
            }
            try await recovered.put("a", "2")
            #expect(try await recovered.siteStatus().role == .primary)
            #expect(try await !recovered.enrollSite().isEmpty)
            // The old standby can still be promoted. Then the recovered site gives way.
            try await there.promoteSite(acceptingLossOf: nil)
            try await eventually("it gives way") { try await recovered.siteStatus().role == .fenced }
            try await there.put("a", "3")
        }
    }

    @Test func `a backup has every acknowledged write, also if a standby is asked for it`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            try await pause(there)
            let newest = try await here.put("a", "2").revision
            let scratch = try ScratchDirectory()
            let stale = try await standby.client().saveSnapshot(to: scratch("stale"), consistency: .stale)
            #expect(stale.revision < newest)
            #expect(try await standby.client().saveSnapshot(to: scratch("whole")).revision >= newest)
            try await primary.stop(1)
            let client = try await standby.client(timeoutMilliseconds: 2_000)
            #expect(await refusal { _ = try await client.saveSnapshot(to: scratch("refused")) } != nil)
            #expect(!FileManager.default.fileExists(atPath: scratch("refused")))
        }
    }
}
