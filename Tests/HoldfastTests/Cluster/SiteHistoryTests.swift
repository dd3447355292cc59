import Foundation
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests.SiteTests {
    @Test func `after a failover nobody takes the new history for the one that was lost`() async throws {
        try await withSites { primary, standby, here, there in
            let both = try await TestCluster.client(
                of: primary.members.values.sorted() + standby.members.values.sorted(),
                tokens: primary.tokens + standby.tokens)
            let client = both.store.withTimeout(milliseconds: 20_000)
            let shared = try await client.put("lock", "a").revision
            try await caughtUp(here, there)
            try await standby.stop(1)
            let watcher = Watcher(client.watch(.prefix(""), from: 1))
            // A renews its lock and writes other keys. None of these writes reaches the standby.
            let held = try await client.put("lock", "a", ifRevision: shared).revision
            for number in 0..<20 { try await client.put("lost", "\(number)") }
            try await eventually("the watch has seen all of it") { watcher.changes.count == 22 }
            try await primary.stop(1)
            try await standby.start(1)
            _ = try await standby.leader()
            let member = try standby.store(1)
            try await member.promoteSite(acceptingLossOf: nil)
            // B takes the lock at the other site, and many others write there.
            let taken = try await member.put("lock", "b", ifRevision: shared).revision
            #expect(taken > held + Leaps.least)
            for number in 0..<20 { try await member.put("new", "\(number)") }
            let renewal = await refusal { try await client.put("lock", "a", ifRevision: held) }
            #expect(renewal?.code == .preconditionFailed)
            #expect(try await client.text("lock") == "b")
            try await eventually("the watch ends") { watcher.isOver }
            #expect(watcher.error?.code == .compacted)
            #expect(watcher.error?.details["earliest"] == String(shared + 1))
            #expect(watcher.changes.count == 22, "nothing of the new history was taken for the old one")
            for consistency in [ReadConsistency.linearizable, .atLeast(held)] {
                let old = consistency == .linearizable ? held : nil
                let read = await refusal { _ = try await client.get("lock", at: old, consistency: consistency) }
                #expect(read?.code == .compacted)
            }
            // A watch that begins where the error says misses nothing.
            let again = Watcher(client.watch(.prefix(""), from: shared + 1))
            try await eventually("all changes of the new history come") { again.changes.count == 21 }
            #expect(again.revisions.first == taken)
            await both.stop()
        }
    }

    @Test func `the first version after a failover has another name than the one that was lost`() async throws {
        try await withSites { primary, standby, here, there in
            let scratch = try ScratchDirectory()
            try await here.put("both", "1")
            try await caughtUp(here, there)
            try await standby.stop(1)
            let lost = try await here.push(try scratch.model("lost", seed: 3), as: "m").model
            try await primary.stop(1)
            try await standby.start(1)
            _ = try await standby.leader()
            let member = try standby.store(1)
            try await member.promoteSite(acceptingLossOf: nil)
            let new = try await member.push(try scratch.model("new", seed: 4), as: "m").model
            #expect(lost.version == "1" && new.version != "1")
        }
    }
}
