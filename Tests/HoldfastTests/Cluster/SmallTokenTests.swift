import Foundation
import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import ChunkReplication
@testable import Holdfast
@testable import HoldfastBase
@testable import ModelFiles

extension Store {
    /// Every chunk of a version, the root last.
    fileprivate func material(of model: ModelVersion) async throws -> Material {
        let (manifest, root, parts) = try await VerifiedChunks(chunkSource).manifestAndChunks(of: model)
        var material = Material(seed: model.revision, count: 0)
        material.ids = manifest.chunks.map(\.id) + parts + [root]
        for id in material.ids { material.chunks.append(try await chunkSource.readChunk(id)) }
        return material
    }

    fileprivate func chunk(_ id: ChunkID, of model: String) async throws {
        _ = try await router.send(.getChunk, ByteBuffer(bytes: id.bytes + model.utf8), to: .any, deadline: deadline)
    }

    fileprivate func error(reading id: ChunkID, of model: String) async -> HoldfastError? {
        await refusal { try await chunk(id, of: model) }
    }

    fileprivate func ask(_ request: ChunkRequest) async throws -> ChunkAnswer {
        try .decode(
            try await router.send(.chunkMessage, ByteBuffer(bytes: request.encoded()), to: .any, deadline: deadline))
    }
}

extension ClusterTests {
    /// What a token for `a/*` can do with chunks, quotas and its own client.
    @Suite struct SmallTokenTests {
        @Test func `CVE-2026-52812, CVE-2026-25921, CVE-2026-35172, CVE-2024-37032: a hash opens nothing`() async throws
        {
            try await withCluster(1) { cluster in
                let admin = try await cluster.client()
                let token = try await admin.createToken("a", role: "publisher", models: ["a/*"])
                let thief = try await cluster.client(as: token)
                let path = try cluster.scratch.model("secret", seed: 1, tensors: 2)
                let secret = try await admin.push(path, as: "b/secret").model
                _ = try await thief.push(try cluster.scratch.model("own", seed: 2, tensors: 1), as: "a/own")
                let hidden = try await admin.material(of: secret)
                let (upload, count) = (hidden.upload, hidden.ids.count)

                let plane = RoutedUploads(store: thief)
                try await plane.begin(upload, name: "a/loot", version: nil)
                try await plane.add(upload, firstOrdinal: 0, ids: hidden.ids)
                let absent = await thief.error(reading: .zero, of: "a/own@1")
                #expect(absent?.code == .notFound)
                for name in ["", "b/secret@1", "b/none@1", "a/own@1", "a/loot"] {
                    #expect(await thief.error(reading: hidden.root, of: name)?.message == absent?.message)
                }
                for name in ["a/../b/secret@1", "a/own@../../b/secret/1"] {
                    #expect(await thief.error(reading: hidden.root, of: name)?.code == .invalidArgument)
                }
                let forged = await refusal {
                    try await plane.send(upload, ordinal: 0, id: hidden.ids[0], bytes: ByteBuffer(string: "other"))
                }
                #expect(forged?.code == .invalidArgument)
                #expect(try await !plane.have(upload, firstOrdinal: 0, count: count).contains(true))
                #expect(try await thief.ask(.locate(hidden.ids)) == .bitmap(ChunkBitmap(count: count)))
                #expect(try await admin.ask(.locate(hidden.ids)) != .bitmap(ChunkBitmap(count: count)))
                #expect(try await plane.newChunks(upload, count: count).count == count)
                let totals = UploadTotals(bytes: secret.bytes, files: secret.files, chunks: count)
                let stolen = await refusal {
                    _ = try await plane.publish(upload, name: "a/loot", version: nil, root: hidden.root, totals: totals)
                }
                #expect(stolen?.code == .notFound)

                // The thief has the manifest, and uploads only that.
                let short = UploadID(7, 7)
                try await plane.begin(short, name: "a/loot", version: nil)
                try await plane.add(short, firstOrdinal: 0, ids: hidden.ids.suffix(2))
                for (ordinal, place) in (count - 2..<count).enumerated() {
                    try await plane.send(short, ordinal: ordinal, id: hidden.ids[place], bytes: hidden.chunks[place])
                }
                let hollow = await refusal {
                    let totals = UploadTotals(bytes: secret.bytes, files: secret.files, chunks: 2)
                    _ = try await plane.publish(short, name: "a/loot", version: nil, root: hidden.root, totals: totals)
                }
                #expect(hollow?.code == .preconditionFailed)
                for id in [upload, short] { try await plane.abort(id) }

                // Whoever has the bytes sends them all, and does not learn that they were there.
                let same = try await thief.push(path, as: "a/same")
                #expect(same.newBytes == secret.bytes && same.model.newBytes == secret.bytes)
                #expect(try await thief.ownBytes(of: [same.model])[0] ?? 0 >= secret.bytes)
                try await thief.chunk(hidden.root, of: "a/same@1")
                _ = try await thief.deleteModel(same.model.reference)
                try await thief.chunk(hidden.ids[0], of: "a/same@1")
                let later = try await cluster.client(as: token)
                #expect(await later.error(reading: hidden.root, of: "a/same@1")?.code == .notFound)
                _ = try await admin.deleteModel(same.model.reference, now: true)
                #expect(await thief.error(reading: hidden.root, of: "a/same@1")?.code == .notFound)
                _ = try await admin.verify(secret.reference)

                // A reader cannot avoid the log by taking the chunks into a model of its own.
                _ = try await admin.updatePolicy(for: "b/*") { (policy) in policy.isProtected = true }
                let wide = try await cluster.client(as: try await admin.createToken("wide", role: "publisher"))
                _ = try await wide.push(path, as: "a/taken")
                try await cluster.client(as: try await admin.createToken("reader", role: "reader")).chunk(
                    hidden.root, of: "b/secret@1")
                try await cluster.client(as: try await admin.createToken("backup", role: "backup")).chunk(
                    hidden.root, of: "a/own@1")
                var readers: Set<String> = []
                _ = try await admin.audit(AuditFilter(model: "b/secret", kind: .read)) {
                    readers.insert($0.by).inserted
                }
                #expect(readers == ["wide", "reader", "backup"])

                // The node does not look at a hidden chunk for the thief, however damaged it is.
                let file = try #require(try cluster.store(1).chunkSource.localFile(of: hidden.ids[0]))
                try Data(count: hidden.chunks[0].readableBytes).write(to: URL(fileURLWithPath: file), options: .atomic)
                _ = try await admin.deleteModel(ModelReference(name: "a/taken"), all: true)
                #expect(try await thief.ask(.suspect(hidden.ids[0])) == .done)
                #expect(FileManager.default.fileExists(atPath: file))
                #expect(try await wide.ask(.suspect(hidden.ids[0])) == .done)
                #expect(!FileManager.default.fileExists(atPath: file))
            }
        }

        @Test func `a push resumes at another node and leader, and CVE-2022-3867: a pull ends with its token`()
            async throws
        {
            try await withCluster { cluster in
                let admin = try await cluster.client()
                let token = try await admin.createToken("a", role: "publisher", models: ["a/*"])
                let path = try cluster.scratch.model("m", seed: 3, tensors: 2)
                let hidden = try await admin.push(path, as: "b/m").model
                let material = try await admin.material(of: hidden)
                try await admin.setQuota(hidden.bytes * 3, for: "a/*")
                try await eventually("every node is complete") { try await admin.status().nodes.allSatisfy(\.complete) }
                let leader = try await cluster.leader()
                let plane = RoutedUploads(store: try await cluster.client([leader], as: token))
                try await plane.begin(material.upload, name: "a/m", version: nil, bytes: hidden.bytes)
                try await plane.add(material.upload, firstOrdinal: 0, ids: [material.ids[0]])
                try await plane.send(material.upload, ordinal: 0, id: material.ids[0], bytes: material.chunks[0])
                let other = try await cluster.client(as: try await admin.createToken("other", role: "publisher"))
                #expect(try await other.uploads().isEmpty)
                try await cluster.stop(leader)

                let client = try await cluster.client([try await cluster.follower()], as: token)
                let first = try await client.push(path, as: "a/m", options: PushOptions(upload: material.upload.hex))
                #expect(first.newBytes == hidden.bytes - UInt64(material.chunks[0].readableBytes))
                #expect(try await client.push(path, as: "a/again").newBytes == 0)
                _ = try await client.copy(first.model.reference, to: ModelReference(name: "a/copy"))

                let large = try cluster.scratch.model("n", seed: 4, tensors: 1)
                let full = await refusal {
                    _ = try await client.push(large, as: "a/n", progress: { #expect($0.doneBytes == 0) })
                }
                #expect(full?.code == .resourceExhausted)
                #expect(try await client.uploads().isEmpty)
                #expect(try await client.quotas().map(\.usedBytes) == [hidden.bytes * 3])

                let (liar, more) = (RoutedUploads(store: client), Material(seed: 99, count: 1))
                try await liar.begin(more.upload, name: "a/n", version: nil, bytes: 0)
                try await liar.add(more.upload, firstOrdinal: 0, ids: more.ids)
                let lie = await refusal {
                    try await liar.send(more.upload, ordinal: 0, id: more.root, bytes: more.chunks[0])
                }
                #expect(lie?.code == .resourceExhausted)
                for node in cluster.running {
                    #expect(try cluster.store(node).chunkSource.localFile(of: more.root) == nil)
                }

                let model = try await client.model(first.model.reference)
                _ = try await model.tensor("t0")
                _ = try await admin.revokeToken("a")
                try await cluster.agree()
                let ended = await refusal { _ = try await model.tensor("t1") }
                #expect(ended?.code == .unauthenticated)
                // The same for a request that the connection had let in just before.
                let gate = ChunkGate(
                    parts: try #require(cluster.node(cluster.running[0]).member).service.parts,
                    sender: Sender(.token(try #require(TokenID(token.id)))))
                let get = ChunkGet(id: material.root, model: first.model.reference)
                let late = await refusal { _ = try await gate.allow(get, running: [], deadline: admin.deadline) }
                #expect(late?.code == .unauthenticated)
            }
        }

        @Test func `three kinds of abuse are conditions and suspend their tokens, but not the last administrator`()
            async throws
        {
            try await withCluster(1, configure: { $0.autoSuspend = true }) { cluster in
                let admin = try await cluster.client()
                let first = try await admin.push(
                    try cluster.scratch.model("m", seed: 5, tensors: 1, bytes: 9_000), as: "b/m"
                ).model
                let models = (0..<AbuseTally.versionsMin).map { ModelReference(name: "a/m\($0)") }
                for model in models { _ = try await admin.copy(first.reference, to: model) }
                let client = try await cluster.client(
                    as: try await admin.createToken("a", role: "publisher", models: ["a/*"]))

                func condition(_ id: String) async throws -> Condition? {
                    try await admin.status().conditions.first { $0.id == id }
                }
                func expectSuspension(_ id: String, _ deed: () async throws -> Void) async throws {
                    #expect(try await condition(id) == nil)
                    do {
                        try await deed()
                    } catch let error as HoldfastError {
                        #expect([.unauthenticated, .outcomeUnknown].contains(error.code))
                    }
                    try await eventually("\(id) suspends") {
                        try await condition(id)?.command?.contains("resume") == true
                    }
                    let suspended = await refusal { _ = try await client.models() }
                    #expect(suspended?.code == .unauthenticated)
                    _ = try await admin.resumeToken("a")
                    try await eventually("\(id) ends") { try await condition(id) == nil }
                    _ = try await client.models()
                }
                try await expectSuspension("many-refusals") {
                    for _ in 0..<AbuseTally.refusalsMin {
                        _ = await refusal { _ = try await client.resolve(first.reference) }
                    }
                }
                try await expectSuspension("mass-download") {
                    for model in models { _ = try await client.verify(model) }
                }
                for model in models { _ = try await admin.verify(model) }
                try await eventually("the administrator is noticed") { try await condition("mass-download") != nil }
                try await expectSuspension("mass-deletion") {
                    for model in models { _ = try await client.deleteModel(model, all: true) }
                }
            }
        }
    }
}
