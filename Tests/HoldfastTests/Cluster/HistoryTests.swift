import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

extension TestCluster {
    /// Ends a member, and starts a restored snapshot of its cluster at the member's address and under the cluster's
    /// name.
    func replaceByCopy(_ id: UInt64) async throws -> HoldfastNode {
        let file = scratch("saved")
        _ = try await store(id).saveSnapshot(to: file)
        try await stop(id)
        _ = try await HoldfastNode.restoreSnapshot(
            at: file, directory: scratch("copy"), id: id, endpoint: try #require(members[id]), cluster: name)
        let copy = try HoldfastNode(NodeConfiguration(.member(directory: scratch("copy"))), logger: quiet)
        try await copy.start()
        return copy
    }
}

extension ClusterTests.SiteTests {
    @Test func `a standby passes a restored copy at the address of a dead member of its primary`() async throws {
        try await withSites(3) { primary, _, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            let copy = try await primary.replaceByCopy(1)
            do {
                // Each time a node stops, the standby asks the next address.
                for id in [2, 3, 2] as [UInt64] {
                    try await primary.stop(id)
                    try await primary.start(id)
                    try await here.put("a", "\(id)")
                    try await caughtUp(here, there)
                }
            } catch {
                await copy.stop()
                throw error
            }
            await copy.stop()
        }
    }
}

extension ClusterTests {
    /// A client stays with the history that it began with, or gets an error that says otherwise.
    @Suite struct Histories {
        @Test func `a watch passes a restored copy at a dead member's address, and misses nothing of its own cluster`()
            async throws
        {
            try await withCluster { cluster in
                let client = try await cluster.client()
                var expected = [try await client.put("w/0", "own").revision]
                let watcher = Watcher(client.watch(.prefix("w/"), from: 1))
                try await eventually("the watch has begun") { watcher.changes.count == 1 }
                let copy = try await cluster.replaceByCopy(1)
                do {
                    for number in 1...50 { try await copy.store.put(Key("w/\(number)"), "copy") }
                    let writer = try await cluster.client([2, 3])
                    // Each time a node stops, the watch goes on at the next address.
                    for id in [2, 3, 2] as [UInt64] {
                        try await cluster.stop(id)
                        try await cluster.start(id)
                        expected.append(try await writer.put(Key("w/\(id)"), "own").revision)
                    }
                    try await eventually("the watch has caught up") {
                        watcher.changes.count >= expected.count || watcher.isOver
                    }
                    #expect(watcher.error == nil)
                    #expect(
                        watcher.changes.map { String(decoding: $0.keyValue.value, as: UTF8.self) }.allSatisfy {
                            $0 == "own"
                        })
                    #expect(watcher.revisions == expected)
                    for _ in 0..<3 {
                        client.router.rotate()
                        #expect(try await client.text("w/3") == "own")
                    }
                } catch {
                    await copy.stop()
                    throw error
                }
                await copy.stop()
            }
        }

        @Test func `a lost revision above the newest one is refused at every node, wherever it is named`() async throws
        {
            try await withCluster { cluster in
                let client = try await cluster.client()
                let newest = try await client.put("k", "1").revision
                let lost = newest + Leaps.least
                for id in cluster.ids {
                    for store in [try cluster.store(id), try await cluster.client([id])] {
                        let watcher = Watcher(store.watch(.prefix(""), from: lost))
                        try await eventually("the watch ends") { watcher.isOver }
                        #expect(watcher.error?.code == .compacted)
                        #expect(watcher.error?.details["earliest"] == String(newest + 1))
                        for consistency in [ReadConsistency.linearizable, .stale, .atLeast(lost)] {
                            let old = consistency == .atLeast(lost) ? nil : lost
                            let read = await refusal { _ = try await store.get("k", at: old, consistency: consistency) }
                            #expect(read?.code == .compacted, "\(consistency)")
                        }
                        let lock = await refusal { try await store.put("k", "2", ifRevision: lost) }
                        #expect(lock?.code == .preconditionFailed)
                    }
                }
                // What comes soon is waited for.
                let next = Watcher(client.watch(.prefix(""), from: newest + 2))
                for number in 0..<3 { try await client.put("k", "\(number)") }
                try await eventually("it begins there") { next.revisions == [newest + 2, newest + 3] }
            }
        }

        @Test func `a client goes on after a recovery, once it was told`() async throws {
            try await withCluster(1) { cluster in
                let client = try await cluster.client()
                try await client.put("k", "before")
                let watcher = Watcher(client.watch(.key("k"), from: 1))
                try await eventually("the watch has begun") { watcher.changes.count == 1 }
                let upload = RoutedUploads(store: client)
                try await cluster.stop(1)
                _ = try await HoldfastNode.recover(directory: cluster.directory(1), logger: quiet)
                try await cluster.start(1)
                let told = await refusal { try await client.put("k", "unaware") }
                #expect(told?.code == .incompatible && told?.message.contains("recovered") == true)
                #expect(try await client.text("k") == "before")
                try await client.put("k", "after")
                try await eventually("the watch ends") { watcher.isOver }
                #expect(watcher.error?.code == .compacted && watcher.changes.count == 1)
                let half = await refusal {
                    try await upload.begin(Material(seed: 1, count: 1).upload, name: "m", version: nil)
                }
                #expect(half?.code == .incompatible, "a push is one thing")
            }
        }
    }
}
