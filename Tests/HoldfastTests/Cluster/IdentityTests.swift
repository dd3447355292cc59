import Primitives
import Certificates
import Foundation
import NIOPosix
import ReplicaCore
import Storage
import TestSupport
import Testing
import Transport

@testable import Holdfast
@testable import HoldfastBase

extension ClusterTests {
    @Suite struct Identities {
        private func dial(_ hello: Hello, at endpoint: String, as keys: NodeKeys) async throws -> RequestChannel {
            try await RequestChannel.dial(
                try #require(Endpoint(endpoint)), purpose: hello.purpose, greeting: { _ in .success(hello) },
                on: MultiThreadedEventLoopGroup.singleton.next(), settings: try keys.settings, deadline: .seconds(20))
        }

        private func isOpen(_ channel: RequestChannel) async throws -> Bool {
            try await channel.connection.eventLoop.submit { channel.connection.isOpen }.get()
        }

        @Test
        func `nobody but a member speaks in its name (CockroachDB A30821), nor after its removal (CVE-2026-59818)`()
            async throws
        {
            try await withCluster { cluster in
                let client = try await cluster.client()
                try await eventually("the secret is out of use") {
                    try cluster.ids.allSatisfy { try !cluster.keys($0).trust.isShared }
                }
                let (endpoint, keys) = (try #require(cluster.members[1]), try cluster.keys(3))
                let identity = try #require(try cluster.node(3).member).identity
                let token = cluster.secret.administratorToken.text
                let hellos = Purpose.allCases.map { Hello(purpose: $0, identity: identity, token: token) }
                var open: [RequestChannel] = []
                for hello in hellos {
                    #expect(try await refusedHello(hello, at: endpoint) == .unauthenticated)
                    #expect(try await refusedHello(hello, at: endpoint, as: .stranger(3)) == .unauthenticated)
                    #expect(try await refusedHello(hello, at: endpoint, as: cluster.keys(2)) == .otherIncarnation)
                    #expect(
                        try await refusedHello(hello, at: endpoint, as: cluster.secret.keys(3)) == .otherIncarnation)
                    open.append(try await dial(hello, at: endpoint, as: keys))
                }
                var invented = identity
                (invented.nodeID, invented.configurationIndex) = (77, 1 << 40)
                let honest = try #require(try cluster.node(2).member).identity
                var kept: [RequestChannel] = []
                defer { for channel in kept { channel.close() } }
                for purpose in Purpose.allCases {
                    let hello = Hello(purpose: purpose, identity: invented)
                    open.append(try await dial(hello, at: endpoint, as: keys.inventing(77)))
                    guard purpose != .consensus else { continue }
                    kept.append(
                        try await dial(Hello(purpose: purpose, identity: honest), at: endpoint, as: cluster.keys(2)))
                }
                try await client.removeMember(3)
                #expect(try await !keys.authorities.contains(client.createJoinToken().authority))
                for channel in open { try await eventually("its connection is closed") { try await !isOpen(channel) } }
                for channel in kept { #expect(try await isOpen(channel)) }
                try await cluster.stop(1)
                try await cluster.start(1)
                for hello in hellos { #expect(try await refusedHello(hello, at: endpoint, as: keys) == .removed) }
                try await cluster.client([1, 2]).put("k", "the first token still works")
            }
        }

        @Test
        func
            `a join token certifies one key for one ID (CVE-2022-40716), and no answer has a private key (CVE-2020-28053)`()
            async throws
        {
            try await withCluster(1) { cluster in
                let client = try await cluster.client()
                let joining = try await cluster.client(as: try await client.createJoinToken())
                let key = Base64(PrivateKey().publicKey.der)
                func ask(_ store: Store, _ node: UInt64, _ key: Base64) async -> HoldfastError.Code? {
                    await refusal { _ = try await store.carryOut(JoinRequests.certify, NodeKey(node: node, key: key)) }?
                        .code
                }
                #expect(await ask(joining, 1, key) == .alreadyExists)
                let answer = try await joining.carryOut(JoinRequests.certify, NodeKey(node: 2, key: key))
                #expect(answer.trust.bytes.contains(key.bytes))
                #expect(try !answer.trust.bytes.contains(cluster.keys(1).key.secret))
                // The answer may have been lost.
                #expect(try await joining.carryOut(JoinRequests.certify, NodeKey(node: 2, key: key)).node == 2)
                #expect(await ask(joining, 3, key) == .unauthenticated)
                #expect(await ask(joining, 2, Base64(PrivateKey().publicKey.der)) == .unauthenticated)
                #expect(await refusal { _ = try await joining.get("k") }?.code == .permissionDenied)
                let late = try await cluster.client(as: try await client.createJoinToken(validMilliseconds: 0))
                #expect(await ask(late, 3, Base64(PrivateKey().publicKey.der)) == .unauthenticated)
                #expect(try await client.put("k", "v").revision == 1)
            }
        }

        @Test func `a key that was certified and never added ends when its ID is added and removed`() async throws {
            try await withCluster(1) { cluster in
                let (client, key) = (try await cluster.client(), PrivateKey())
                let joining = try await cluster.client(as: try await client.createJoinToken())
                _ = try await joining.carryOut(JoinRequests.certify, NodeKey(node: 2, key: Base64(key.publicKey.der)))
                let keys = try NodeKeys(node: 2, key: key, trust: cluster.keys(1).trust)
                var identity = try #require(try cluster.node(1).member).identity
                (identity.nodeID, identity.configurationIndex) = (2, 1 << 40)
                let hello = Hello(purpose: .request, identity: identity)
                let endpoint = try #require(cluster.members[1])
                _ = try await client.addLearner(2, endpoint: "127.0.0.1:1")
                try await client.removeMember(2)
                #expect(try await refusedHello(hello, at: endpoint, as: keys) == .removed)
            }
        }

        @Test func `a node renews its certificate under open connections, and says when it cannot`() async throws {
            let cluster = try TestCluster(1) { $0.certificateMilliseconds = 1_000 }
            await #expect(throws: Never.self) {
                try await cluster.start()
                try await eventually("the secret is out of use") { try !cluster.keys(1).trust.isShared }
                let token = cluster.secret.administratorToken.text
                let hello = Hello(purpose: .request, identity: PeerIdentity(role: .client), token: token)
                let (endpoint, keys) = (try #require(cluster.members[1]), try NodeKeys.stranger())
                let early = try await dial(hello, at: endpoint, as: keys)
                defer { early.close() }
                let old = try #require(CertificateChain(early.connection.peerChain)).first
                try await eventually("the node shows a later certificate") {
                    let later = try await dial(hello, at: endpoint, as: keys)
                    defer { later.close() }
                    let new = try #require(CertificateChain(later.connection.peerChain)).first
                    return new.validity.upperBound > old.validity.upperBound && new.key != old.key
                }
                #expect(try await isOpen(early))

                func hasFailed() async throws -> Bool {
                    try await cluster.store(1).status().conditions.contains { $0.id == "renewal-failed" }
                }
                let path = KeyFiles(DataLayout(cluster.directory(1))).key
                try FileManager.default.moveItem(atPath: path, toPath: path + ".away")
                try await eventually("the status shows the failure") { try await hasFailed() }
                try FileManager.default.moveItem(atPath: path + ".away", toPath: path)
                try await eventually("the node renews again") { try await !hasFailed() }
            }
            await cluster.stop()
        }

        @Test func `only the owner can read keys and tokens, and no file has the secret (CVE-2023-45145)`() throws {
            let cluster = try TestCluster(1)
            for name in ["node.key", "admin.token", "trust", "identity"] {
                let path = "\(cluster.directory(1))/\(name)"
                #expect(try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int == 0o600)
                let text = try String(contentsOfFile: path, encoding: .utf8)
                #expect(
                    !text.contains(cluster.secret.text) && !text.contains(Hex.encode(cluster.secret.authority.secret)))
            }
        }
    }
}
