import Foundation
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    @Suite struct SharedDirectories {
        private func start(_ kind: NodeConfiguration.Kind) async throws -> HoldfastNode {
            var configuration = NodeConfiguration(kind)
            configuration.listen = "127.0.0.1:0"
            configuration.timeoutMilliseconds = 60_000
            let node = try HoldfastNode(configuration, logger: quiet)
            try await node.start()
            return node
        }

        private func bytes(below path: String) throws -> Int {
            try FileManager.default.subpathsOfDirectory(atPath: path).reduce(0) { sum, name in
                let attributes = try FileManager.default.attributesOfItem(atPath: "\(path)/\(name)")
                return attributes[.type] as? FileAttributeType == .typeRegular
                    ? sum + (attributes[.size] as? Int ?? 0) : sum
            }
        }

        @Test func aGuestPushesThroughAPrivateSocketAtALongPath() async throws {
            let scratch = try ScratchDirectory()
            let directory = scratch(String(repeating: "long", count: 40))
            let host = try await start(.local(directory: directory))
            let guest = try await start(.local(directory: directory))
            let isGuest = guest.member == nil
            #expect(isGuest)
            let socket = try FileManager.default.attributesOfItem(atPath: directory + "/socket")
            #expect(socket[.posixPermissions] as? Int == 0o600)
            _ = try await guest.store.push(try scratch.model("m", seed: 5), as: "m")
            #expect(try await host.store.models().map(\.name) == ["m"])
            await guest.stop()
            await host.stop()
            #expect(!FileManager.default.fileExists(atPath: directory + "/socket"))
        }

        @Test func manyAtOnceMakeOneSmallStoreAndEachWriteCountsOnce() async throws {
            let scratch = try ScratchDirectory()
            let directory = scratch("store")
            let revisions = try await withThrowingTaskGroup(of: [Revision].self) { group in
                for number in 1...6 {
                    group.addTask {
                        let node = try await start(.local(directory: directory))
                        var revisions: [Revision] = []
                        for _ in 0..<5 * number { revisions.append(try await node.store.put("k", "v").revision) }
                        await node.stop()
                        return revisions
                    }
                }
                return try await group.reduce(into: [Revision]()) { $0 += $1 }
            }
            #expect(revisions.sorted() == Array(1...105))
            #expect(try bytes(below: scratch("store")) < 7 << 20)
        }

        @Test func aServerTakesTheDirectoryOverAndGivesItBackUnderAWatch() async throws {
            let scratch = try ScratchDirectory()
            let local = try await start(.local(directory: scratch("store")))
            var changes = local.store.watch(.key("k"), from: 1).makeAsyncIterator()
            try await local.store.put("k", "1")
            #expect(try await changes.next()?.keyValue.value == Array("1".utf8))
            let server = try await start(.member(directory: scratch("store")))
            try await server.store.put("k", "2")
            #expect(try await changes.next()?.keyValue.value == Array("2".utf8))
            await server.stop()
            try await local.store.put("k", "3")
            #expect(try await changes.next()?.keyValue.value == Array("3".utf8))
            await local.stop()
        }

        @Test func aNodeThatLivesOnlyToDeleteFreesTheSpace() async throws {
            let scratch = try ScratchDirectory()
            let pusher = try await start(.local(directory: scratch("store")))
            let pushed = try await pusher.store.push(try scratch.model("m", seed: 5), as: "m")
            await pusher.stop()
            #expect(try bytes(below: scratch("store/chunks")) > 0)
            let deleter = try await start(.local(directory: scratch("store")))
            _ = try await deleter.store.deleteModel(pushed.model.reference, now: true)
            await deleter.stop()
            #expect(try bytes(below: scratch("store/chunks")) == 0)
        }

        @Test func theDirectoryOfAFollowerLeadsToTheLeader() async throws {
            try await withCluster(3) { cluster in
                let guest = try await start(.local(directory: cluster.directory(try await cluster.follower())))
                try await guest.store.put("k", "v")
                await guest.stop()
                #expect(try await cluster.store(1).text("k") == "v")
            }
        }

        @Test func aGuestWritesNothingIntoAStoreThatReplacedItsOwn() async throws {
            let scratch = try ScratchDirectory()
            let host = try await start(.local(directory: scratch("store")))
            let guest = try await start(.local(directory: scratch("store")))
            await host.stop()
            try FileManager.default.removeItem(atPath: scratch("store"))
            let other = try await start(.local(directory: scratch("store")))
            #expect(await refusal { try await guest.store.put("k", "v") } != nil)
            await other.stop()
            #expect(await refusal { try await guest.store.put("k", "v") }?.code == .incompatible)
            await guest.stop()
        }
    }
}
