import Foundation
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    @Suite struct HousekeepingTests {
        @Test func oldValuesGoByThemselvesButNotBeforeAWatchHasThem() async throws {
            try await withCluster(configure: { $0.historyMilliseconds = 100 }) { cluster in
                let client = try await cluster.client()
                let member = try #require(try cluster.node(try await cluster.follower()).member)
                try await eventually("the time is stored") { member.state.now.keptTimes.history == 100 }
                let request = WatchRequest(keys: KeyScope.key("quiet").selector, space: .user, from: 2)
                let held = try #require(
                    await member.replica.loop.run {
                        try? member.watches.begin(request, sink: .local { _ in }, isHeld: true)
                    })
                for value in 1...4 { try await client.put("k", "\(value)") }
                try await eventually("history is compacted") { member.state.now.applied.compactRevision >= 2 }
                #expect(member.state.now.applied.compactRevision == 2)
                await member.replica.loop.run { member.watches.release(held, refusal: nil) }
                for value in 5...6 { try await client.put("k", "\(value)") }
                try await eventually("the quiet watch holds nothing up") {
                    member.state.now.applied.compactRevision == 6
                }
            }
        }

        @Test func keepingSomeVersionsSparesAliasesAndLaterVersions() async throws {
            let scratch = try ScratchDirectory()
            let node = try HoldfastNode(NodeConfiguration(.local(directory: scratch("store"))), logger: quiet)
            try await node.start()
            let source = try scratch.model("m", seed: 1, tensors: 1)
            var pushed: [ModelVersion] = []
            for version in ["9", "1", "2", "3", "4", "5"] {
                pushed.append(try await node.store.push(source, as: "m", options: PushOptions(version: version)).model)
            }
            try await node.store.setAlias("prod", of: "m", to: "1")
            let deletion = try await node.store.deleteVersions(before: pushed[4], keeping: 2)
            #expect(deletion?.versions == ["9", "2"] && deletion?.bytes == 0)
            #expect(try await node.store.models().map(\.version) == ["1", "3", "4", "5"])
            #expect(try await node.store.status().nodes[0].usedBytes ?? 0 > pushed[0].bytes)

            // Version 5 was bad, so a rollback of the next push returns to 4.
            try await node.store.rollBack("latest", of: "m")
            let next = try await node.store.push(source, as: "m", options: PushOptions(version: "6")).model
            #expect(try await node.store.deleteVersions(before: next, keeping: 2)?.versions == ["3"])
            #expect(try await node.store.deleteVersions(before: next, keeping: 1)?.versions == ["4", "5"])
            await node.stop()
        }
    }
}
