import Certificates
import Foundation
import NIOCore
import ReplicaCore
import Storage
import Testing

@testable import ChunkReplication
@testable import Holdfast
@testable import HoldfastBase
@testable import ModelFiles

/// Signs files as `model_signing` does.
private struct Author {
    let key = PrivateKey()

    func signer(_ name: String) throws -> ModelSigner {
        let body = Data(key.publicKey.der).base64EncodedString()
        return try ModelSigner(name: name, pem: "-----BEGIN PUBLIC KEY-----\n\(body)\n-----END PUBLIC KEY-----\n")
    }

    /// With `shardBytes`, the names are those of shards.
    func signature(of files: [String: String], shardBytes: Int? = nil, hash: String = "sha256") -> String {
        let digests = files.map { (name: $0, digest: SHA256.digest(of: Array($1.utf8))) }
        let list = digests.map { #"{"name":"\#($0.name)","algorithm":"\#(hash)","digest":"\#($0.digest.hex)"}"# }
        let method = shardBytes.map { #""shards","shard_size":\#($0).0"# } ?? #""files""#
        let payload = """
            {"subject":[{"digest":{"sha256":"\(SHA256.digest(of: digests.flatMap(\.digest.bytes)).hex)"}}],
            "predicateType":"https://model_signing/signature/v1.0",
            "predicate":{"serialization":{"method":\(method)},"resources":[\(list.joined(separator: ","))]}}
            """
        let signature = key.sign(Array("DSSEv1 28 application/vnd.in-toto+json \(payload.utf8.count) \(payload)".utf8))
        return """
            {"dsseEnvelope":{"payload":"\(Data(payload.utf8).base64EncodedString())",
            "payloadType":"application/vnd.in-toto+json","signatures":[{"sig":"\(Data(signature).base64EncodedString())"}]}}
            """
    }

    func signed(_ files: [String: String]) -> [String: String] {
        files.merging(["model.sig": signature(of: files)]) { $1 }
    }
}

extension TestCluster {
    @discardableResult
    fileprivate func push(_ files: [String: String], as name: String, _ store: Store) async throws -> PushResult {
        let directory = scratch(UUID().uuidString)
        for (path, text) in files {
            let file = URL(fileURLWithPath: "\(directory)/\(path)")
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(text.utf8).write(to: file)
        }
        var options = PushOptions()
        if files[".git/config"] != nil { options.include = ["*", ".git"] }
        return try await store.push(directory, as: name, options: options)
    }
}

extension ClusterTests {
    @Suite(.timeLimit(.minutes(3))) struct SignedModels {
        private let pickle = "cos\ngetpid\n)R."
        private let author = Author()

        private func expectRefusal(
            _ words: String, sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws -> some Any
        ) async {
            let error = await #expect(throws: HoldfastError.self, sourceLocation: sourceLocation) {
                _ = try await body()
            }
            let message = error?.message ?? ""
            #expect(message.contains(words), sourceLocation: sourceLocation)
        }

        @Test func `only exactly what a trusted key has signed is published`() async throws {
            try await withCluster(1) { cluster in
                let (store, signer) = (try await cluster.client(), try author.signer("ci"))
                try await store.updatePolicy(for: "a/*") { ($0.signers, $0.requiresSignature) = ([signer], true) }
                let files = ["one": "12345", "two": "2"]
                let shards = author.signature(of: ["one:0:3": "123", "one:3:5": "45", "two:0:1": "2"], shardBytes: 3)
                let changes: [([String: String?], String)] = [
                    (["model.sig": nil], "has no file"), (["model.sig": "{"], "damaged"),
                    (["model.sig": Author().signature(of: files)], "trusted key"),
                    (["model.sig": author.signature(of: files, hash: "blake2b")], "blake2b"),
                    (["one": "other"], "'one' was changed"), (["two": nil], "'two' is missing"),
                    (["more": ""], "cover 'more'"), ([".gitignore": pickle], "cover '.gitignore'"),
                    ([".git/config": "[core]\nfsmonitor = id\n"], "cover '.git/config'"),
                    (["model.sig": shards, "one": "12346"], "'one' was changed"),
                    ([".gitignore": "*.tmp"], ""), (["model.sig": shards], ""),
                ]
                for (change, words) in changes {
                    var changed = author.signed(files)
                    for (path, text) in change { changed[path] = text }
                    let push = { try await cluster.push(changed, as: "a/m", store) }
                    if words.isEmpty { _ = try await push() } else { await expectRefusal(words, push) }
                }
                var reasons: [String] = []
                _ = try await store.audit(AuditFilter(kind: .refusal)) { event in
                    reasons.append(event.detail)
                    return true
                }
                #expect(reasons.contains { $0.contains("'one' was changed") })
                let signed = ModelReference(name: "a/m")
                #expect(try await store.resolve(signed).signers == ["ci"])
                #expect(try await store.verifySignature(of: signed).model.signers == ["ci"])
                await expectRefusal("trusted key") {
                    try await store.verifySignature(of: signed, signers: [Author().signer("x")])
                }
                let unsigned = try await cluster.push(files, as: "b", store).model.reference
                await expectRefusal("has no file") { try await store.copy(unsigned, to: signed) }
                #expect(try await store.uploads().isEmpty)

                // A signer that comes after the push.
                try await cluster.push(author.signed(files), as: "b", store)
                try await store.updatePolicy(for: "b") { ($0.signers, $0.signedAliases) = ([signer], ["prod"]) }
                await expectRefusal("policy check b@2") { try await store.setAlias("prod", of: "b", to: "2") }
                await expectRefusal("has no file") { try await store.checkSignature(of: unsigned) }
                try await store.checkSignature(of: ModelReference(name: "b"))
                try await store.setAlias("prod", of: "b", to: "2")
            }
        }

        @Test func `a manifest that names one chunk for terabytes is not hashed to its end`() throws {
            var repeats = Repeats()
            let chunk = Manifest.Chunk(id: .zero, bytes: 4 << 20)
            for _ in 0..<2_000 { try repeats.count(chunk) }
            #expect(throws: SignatureFault.self) { for _ in 0..<100 { try repeats.count(chunk) } }
        }

        @Test func `loaders see marks, and a policy allows or refuses code`() async throws {
            try await withCluster(1) { cluster in
                let store = try await cluster.client()
                let model = try await cluster.push(["a.txt": pickle, "b.pkl": "{}"], as: "m", store).model.reference
                #expect(try await store.model(model).files.map(\.content) == [.pickle, .json])
                #expect(
                    try await store.pull(model, into: cluster.scratch("out")).files.map(\.isMarked) == [true, false])
                try await store.updatePolicy(for: "m") { $0.code = .allow }
                #expect(try await store.model(model).files.map(\.isMarked) == [false, false])
                try await store.updatePolicy(for: "n*") { $0.code = .refuse }
                await expectRefusal("'a.txt' (pickle)") { try await store.copy(model, to: ModelReference(name: "n")) }
                let small = try await cluster.client(as: store.createToken("ci", role: "publisher", models: ["n"]))
                #expect(try await small.policies().map(\.models) == ["n*"])
                await expectRefusal("permission") { try await small.deletePolicy(for: "n*") }
                try await store.deletePolicy(for: "n*")
                try await cluster.push(["a.txt": pickle], as: "n", small)
            }
        }

        @Test func `the leader believes no hash and no chunk that a manifest names`() async throws {
            try await withCluster(1) { cluster in
                let (store, signer) = (try await cluster.client(), try author.signer("ci"))
                try await store.updatePolicy(for: "m") { ($0.signers, $0.requiresSignature) = ([signer], true) }
                let signature = author.signature(of: ["a": "good"])
                func publish(_ pieces: [String], sending sent: [String], extraBytes: UInt64 = 0) async throws {
                    func chunk(_ text: String) -> Manifest.Chunk {
                        Manifest.Chunk(id: SHA256.digest(of: Array(text.utf8)), bytes: UInt32(text.utf8.count))
                    }
                    let files = [("a", "good", 0, 2), ("model.sig", signature, 2, 1)].map { path, text, first, count in
                        Manifest.File(
                            path: path, bytes: UInt64(text.utf8.count), sha256: chunk(text).id, kind: .plain,
                            firstChunk: first, chunkCount: count, notes: [])
                    }
                    let manifest = Manifest(files: files, tensors: [], chunks: (pieces + [signature]).map(chunk))
                    let tail = ManifestChunks(manifest.encoded())
                    let all =
                        tail.parts + [tail.root] + (sent + [signature]).map { (chunk($0).id, ByteBuffer(string: $0)) }
                    let (plane, upload) = (RoutedUploads(store: store), UploadID(1, .random(in: 0 ... .max)))
                    try await plane.begin(upload, name: "m", version: nil)
                    try await plane.add(upload, firstOrdinal: 0, ids: all.map(\.0))
                    for (place, (id, bytes)) in all.enumerated() {
                        try await plane.send(upload, ordinal: place, id: id, bytes: bytes)
                    }
                    _ = try await plane.publish(
                        upload, name: "m", version: nil, root: tail.root.id,
                        totals: UploadTotals(bytes: manifest.totalBytes + extraBytes, files: 2, chunks: all.count))
                }
                try await publish(["go", "od"], sending: ["go", "od"])
                // An upload that has more chunks than the leader has checked the rights to.
                let (id, inspector) = (UploadID(2, 2), try #require(cluster.node(1).member).chunks.inspector)
                var model = try await store.resolve(ModelReference(name: "m"))
                let plane = RoutedUploads(store: store)
                guard case .open(let number, _) = try await plane.begin(id, name: "m", version: nil) else {
                    throw Inspection.lie("its upload")
                }
                try await plane.add(id, firstOrdinal: 0, ids: [.zero, #require(ChunkID(hex: model.root))])
                model.chunks = 1
                let subject = Inspector.Subject(uploadNumber: number, openUpload: id, model: model, signers: [])
                await expectRefusal("upload changed") {
                    // Without time, the first answer is always "ask again".
                    try await Inspector.patiently { () async throws(HoldfastError) in
                        try await inspector.findings(
                            of: subject, atMilliseconds: 0, holders: [], for: .stranger, deadline: .now())
                    }
                }
                await expectRefusal("the SHA-256 of 'a'") { try await publish(["ev", "il"], sending: ["ev", "il"]) }
                await expectRefusal("the chunks that were sent") { try await publish(["go", "od"], sending: ["go"]) }
                await expectRefusal("files and bytes") {
                    try await publish(["go", "od"], sending: ["go", "od"], extraBytes: 1)
                }
            }
        }
    }
}
