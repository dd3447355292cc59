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
                var last: KeyValue?
                for number in 0..<revisions { last = try await client.put("a", "\(number)") }
                // The node's own commands may change the rows at any moment. A get in that moment reads them.
                let before = try await cluster.sum(of: "holdfast_reads_from_memory_total")
                let first = try await client.get("a")
                #expect(first?.revision == last?.revision && first?.value == last?.value)
                for _ in 0..<19 { #expect(try await client.get("a", consistency: .stale) == first) }
                #expect(try await cluster.sum(of: "holdfast_reads_from_memory_total") >= before + 18)
                _ = try await client.transaction(Transaction(then: [.delete(.prefix("a"))]))
                #expect(try await client.get("a") == nil)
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
                let before = try await cluster.sum(of: "holdfast_watch_reads_total")
                for number in 0..<50 { try await client.put("other", "\(number)") }
                let revision = try await client.put("w/1/a", "1").revision
                try await eventually("the watch has its change") { watchers[1].revisions == [revision] }
                // Each watch may have been in its first read when the puts began, and then read once more.
                #expect(try await cluster.sum(of: "holdfast_watch_reads_total") <= before + UInt64(watches) + 10)
                #expect(watchers.count { !$0.changes.isEmpty } == 1)
            }
        }
    }
}
