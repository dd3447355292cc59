import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    /// What one operation costs on a small and on a large store. These tests count, and read no clock.
    @Suite struct KeyCosts {
        @Test(arguments: [1, 200])
        func `a get of a key that was read before reads no row, however many revisions it has`(revisions: Int)
            async throws
        {
            try await withCluster(1) { cluster in
                let client = try await cluster.client()
                try await client.put("a", "first")
                try await eventually("the node remembers the key") {
                    _ = try await client.get("a")
                    return try await cluster.sum(of: "holdfast_reads_from_memory_total") > 0
                }
                var last: Holdfast.KeyValue?
                for number in 0..<revisions { last = try await client.put("a", "\(number)") }
                // The node's own commands may change the rows at any moment. A get in that moment reads them.
                let before = try await cluster.sum(of: "holdfast_reads_from_memory_total")
                let first = try await client.get("a")
                #expect(first?.revision == last?.revision && first?.value == last?.value)
                for _ in 0..<19 { #expect(try await client.get("a", consistency: .stale) == first) }
                #expect(try await cluster.sum(of: "holdfast_reads_from_memory_total") >= before + 18)
                _ = try await client.transaction(.init(then: [.delete(.prefix("a"))]))
                #expect(try await client.get("a") == nil)
            }
        }

        @Test func `a value in memory is not for a caller without the right, nor for a quarantined node`() async throws
        {
            try await withCluster(1) { cluster in
                let member = try #require(try cluster.node(1).member)
                func isFromMemory(for who: Sender.Who) async throws -> Bool {
                    let get = PlainGet(key: [0x61], sender: Sender(who, address: ""), isLinearizable: true)
                    let answer: ByteBuffer? = try? await completed { complete in
                        let job = ReadJob(reply: .local(complete), deadline: .distantFuture, get: get) { _ in
                            ByteBuffer()
                        }
                        member.replica.loop.execute { member.replica.read(job, consistency: .stale) }
                    }
                    return answer?.readableBytes ?? 0 > 0
                }
                try await cluster.store(1).put("a", "1")
                try await eventually("the node remembers the key") {
                    _ = try await cluster.store(1).get("a")
                    return try await isFromMemory(for: .owner)
                }
                #expect(try await !isFromMemory(for: .stranger))
                member.state.update { $0.quarantine = "a test says so" }
                #expect(try await !isFromMemory(for: .owner))
            }
        }

        @Test(arguments: [2, 300])
        func `a put costs the watches of other keys nothing`(watches: Int) async throws {
            try await withCluster(1) { cluster in
                let client = try await cluster.client()
                let first = try await client.put("start", "").revision + 1
                let watchers = (0..<watches).map { Watcher(client.watch(.prefix(Key("w/\($0)/")), from: first)) }
                try await eventually("all watches have begun") {
                    try await cluster.sum(of: "holdfast_watch_reads_total") >= watches
                }
                // Reads of one thread end in order. So the first reads of all watches are over after this one.
                _ = try await client.get("none")
                let before = try await cluster.sum(of: "holdfast_watch_reads_total")
                for number in 0..<50 { try await client.put("other", "\(number)") }
                let revision = try await client.put("w/1/a", "1").revision
                try await eventually("the watch has its change") { watchers[1].revisions == [revision] }
                #expect(try await cluster.sum(of: "holdfast_watch_reads_total") <= before + 10)
                #expect(watchers.count { !$0.changes.isEmpty } == 1)
            }
        }
    }
}
