import Foundation
import NIOCore
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    @Suite struct OwnerTests {
        @Test func `the owner of a follower gets back in without a token, and no token may use that way`() async throws
        {
            try await withCluster { cluster in
                var relayed = ByteBuffer(integer: FrameKind.call.rawValue)
                relayed.writeImmutableBuffer(try NodeRequests.status.body(Nothing(), .stale))
                let follower = try await cluster.follower()
                let admin = try await cluster.client([follower])
                let refused = await refusal {
                    _ = try await admin.router.send(.relay, relayed, to: .any, deadline: admin.deadline)
                }
                #expect(refused?.code == .permissionDenied)

                let guest = try HoldfastNode(
                    NodeConfiguration(.local(directory: cluster.directory(follower))), logger: quiet)
                try await guest.start()
                try await guest.store.revokeToken("admin")
                let token = try await guest.store.createToken("rescue", role: "administrator")
                try Data("{}".utf8).write(to: URL(fileURLWithPath: cluster.scratch("config.json")))
                _ = try await guest.store.push(cluster.scratch("config.json"), as: "m")
                await guest.stop()
                let client = try await cluster.client([cluster.leader()], as: token)
                #expect(try await client.tokens().map(\.state) == [.revoked, .active])
            }
        }

        @Test func `a login learns the members, and stops trusting one that was removed`() async throws {
            try await withCluster { cluster in
                let (leader, removed) = (try await cluster.leader(), try await cluster.follower())
                let client = try await cluster.client([leader])
                let before = try await client.refreshed(Login(name: "l", endpoints: [], token: cluster.tokens[0]))
                #expect(Set(before.members) == Set(cluster.members.values))
                try await cluster.stop(removed)
                let known = try String(contentsOfFile: cluster.directory(removed) + "/ca.pem", encoding: .utf8)
                _ = try await client.removeMember(removed)
                try await eventually("there is a new authority") { try await client.authorityCertificate() != known }
                let after = try await client.refreshed(before)
                #expect(after.members.count == 2 && after.token.authority != before.token.authority)
                #expect(try await cluster.client([leader], as: after.token).ownToken()?.name == "admin")
            }
        }
    }
}
