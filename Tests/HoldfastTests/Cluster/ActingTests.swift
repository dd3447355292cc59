import Primitives
import Foundation
import ObjectStores
import ReplicaCore
import Storage
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    @Suite struct Acting {
        @Test func `a kept store has its token's rights and session, until the token ends`() async throws {
            try await withCluster { cluster in
                let admin = try await cluster.client()
                let follower = try await cluster.follower()
                let file = cluster.scratch("weights")
                try Data("weights".utf8).write(to: URL(fileURLWithPath: file))
                try await admin.setRole(
                    AccessRole(
                        name: "team", grants: [.init(["get", "put", "push", "pull"], models: ["a/*"], keys: ["a/*"])]))
                let owner = try await cluster.guest(of: follower)
                for (number, base) in [try cluster.store(follower), owner.store, admin].enumerated() {
                    let token = try await admin.createToken("t\(number)", role: "team")
                    let store = try await base.acting(as: try Token(token.hubText), from: "192.0.2.1:5")
                    let revision = try await store.put("a/key", "1").revision
                    let again = try await base.acting(as: token)
                    #expect(
                        again.router.session === store.router.session && base.router.session !== store.router.session)
                    var event: AuditEvent?
                    _ = try await admin.audit(AuditFilter(by: token.id, kind: .change)) {
                        if $0.action == "key.put" { event = $0 }
                        return event == nil
                    }
                    #expect(try #require(event).address.hasPrefix(number < 2 ? "192.0.2.1" : "127.0.0.1"))
                    #expect(await refusal { _ = try await store.put("b", "1") }?.code == .permissionDenied)
                    #expect(await refusal { for try await _ in store.watch(.key("b")) {} }?.code == .permissionDenied)
                    let model = try await store.model(try await store.push(file, as: "a/m\(number)").model.reference)

                    let ended = await refusal {
                        for try await _ in store.watch(.key("a/key"), from: revision) {
                            try await admin.revokeToken(token.id)
                            try await admin.put("a/key", "2")
                        }
                    }
                    #expect(ended?.code == .unauthenticated)
                    try await eventually("the opened model is refused") {
                        await refusal { for try await _ in try model.bytes(of: "weights") {} }?.code == .unauthenticated
                    }
                }
                await owner.stop()
            }
        }

        @Test func `an administrator's signature only reads models`() async throws {
            try await withCluster(1) { cluster in
                let admin = try await cluster.client()
                let store = try await cluster.store(1).acting(signedWith: signature(of: admin))
                #expect(try await store.models().isEmpty)
                let refusals = [
                    await refusal { _ = try await store.get("a") }, await refusal { _ = try await store.put("a", "1") },
                    await refusal { _ = try await store.s3Keys() }, await refusal { _ = try await store.tokens() },
                ]
                #expect(refusals.allSatisfy { $0?.code == .permissionDenied })
                #expect(await refusal { _ = try await cluster.store(1).s3Keys() }?.code == .invalidArgument)
            }
        }

        @Test func `a signature gets no difference, because its signer may know a base that its holder may not`()
            async throws
        {
            try await withCluster(1) { cluster in
                let admin = try await cluster.client()
                var random = SeededRandom(seed: 1)
                let secret = random.noise(100_000)
                let tuned = [~secret[0]] + secret.dropFirst()
                _ = try await admin.push(try cluster.scratch.write("a", secret), as: "secret")
                let model = try await admin.push(try cluster.scratch.write("b", tuned), as: "tuned").model
                func wireBytes(of store: Store) async throws -> Int {
                    let (id, base) = (SHA256.digest(of: tuned), SHA256.digest(of: secret))
                    return try await store.chunkSource.source(for: model).transfer(id, base: base).wireBytes
                }
                #expect(try await wireBytes(of: admin) < 1_000)
                #expect(try await wireBytes(of: admin.acting(signedWith: signature(of: admin))) == tuned.count)
            }
        }

        private func signature(of store: Store) async throws -> S3Signature {
            let keys = try await store.s3Keys()
            let scope = [Date().ISO8601Format().prefix(10).filter(\.isNumber), "r", "s3", "aws4_request"]
            let made = (scope + ["text"]).reduce(Array("AWS4\(keys.secretKey)".utf8)) {
                HMAC.sha256(key: $0, Array($1.utf8)).bytes
            }
            return S3Signature(
                accessKey: keys.accessKey, scope: scope.joined(separator: "/"), stringToSign: "text",
                signature: Hex.encode(made))
        }
    }
}

extension TestCluster {
    /// The owner of a running member's directory.
    func guest(of id: UInt64) async throws -> HoldfastNode {
        let node = try HoldfastNode(NodeConfiguration(.local(directory: directory(id))), logger: quiet)
        try await node.start()
        return node
    }
}
