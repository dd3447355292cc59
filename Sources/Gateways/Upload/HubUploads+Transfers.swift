internal import FoundationEssentials
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

// How files get to the spool. The requests that carry bytes have no token. They have the key of a session instead.
extension HubUploads {
    /// Says for each file how to send it, and what the branch has under its path.
    func preupload(_ visit: Visit, to target: (branch: Branch, head: Branch.Head)) async throws -> WebResponse {
        struct Question: Decodable {
            struct File: Decodable {
                var path: String
                var size: UInt64?
            }
            var files: [File]
            var gitIgnore: String?
        }
        struct Answer: Encodable {
            var path, uploadMode: String
            var shouldIgnore: Bool
            var oid: String?
        }
        let asked = try await visit.json(Question.self)
        let base = try await target.branch.open(target.head)
        var patterns = asked.gitIgnore.map { Array($0.utf8) }
        if patterns == nil, let base, let stored = base.files.file(at: ".gitignore") {
            guard stored.bytes <= Limits.ignoreBytesMax else { throw IgnoreRules.tooLarge }
            patterns = try await base.data(of: stored.path)
        }
        let repeats = asked.files.contains { base?.files.file(at: $0.path) != nil }
        let maySkip = repeats ? try await target.branch.vouches(for: target.head) : false
        // A client asks once for each 256 files, so the branch may go between two questions.
        // No commit follows if the client finds nothing to change.
        try await premises.requireCurrentReads(before: target.branch)
        try await premises.requireBase(of: target.branch, at: target.head.version)
        premises.noteAnnounced(
            asked.files.map(\.path), skipping: maySkip ? target.head.version : nil, on: target.branch)
        let (files, newBytes) = try await offThePool { [patterns] in
            var (rules, newBytes) = (try IgnoreRules(patterns ?? []), UInt64(0))
            let files = try asked.files.map { file in
                try Commit.check(newPath: file.path)
                let old = base?.files.file(at: file.path)
                let isRecordOfPull = ModelPath.parts(of: file.path).last == ModelPath.recordName
                // As in git, the patterns do not count for a file that the branch has.
                let isIgnored = try old == nil && (isRecordOfPull || rules.ignores(file.path))
                if !isIgnored, old?.bytes != file.size { newBytes += try Self.checked(size: file.size ?? 0) }
                // Clients know an `lfs` file by its SHA-256. They send an empty one in the commit, and know it as git does.
                let oid = old.map { $0.bytes == 0 ? "e69de29bb2d1d6434b8b29ae775ad8c2e48c5391" : $0.sha256 }
                return Answer(
                    path: file.path, uploadMode: file.size == 0 ? "regular" : "lfs", shouldIgnore: isIgnored,
                    oid: maySkip ? oid : nil)
            }
            return (files, newBytes)
        }
        // Only here does a refusal reach the user of a Xet client in words.
        _ = try await target.branch.author.quota(for: newBytes)
        try await spool.requireRoom(for: newBytes)
        return try .json(["files": files])
    }

    // MARK: Git LFS

    /// Gives an address for each object that neither the branch nor the spool has.
    func batch(_ visit: Visit, of name: String) async throws -> WebResponse {
        struct Object: Codable {
            var oid: String
            var size: UInt64
        }
        struct Question: Decodable {
            var operation: String
            var objects: [Object]
            var ref: [String: String]?
        }
        struct Answer: Encodable {
            struct Entry: Encodable {
                var oid: String
                var size: UInt64
                var actions: [String: [String: String]]?
            }
            let transfer = "basic"
            var objects: [Entry]
        }
        _ = try await Author(of: visit, to: name, in: self)
        let asked = try await visit.json(Question.self)
        guard asked.operation == "upload", asked.objects.allSatisfy(\.oid.isHash) else {
            throw Refusal(.unprocessableEntity, "Git LFS is only for uploads here, and each oid must be a SHA-256.")
        }
        let (branch, head) = try await branch(asked.ref?["name"] ?? Branch.main, of: name, visit)
        var wanted: [String: UInt64] = [:]
        for object in asked.objects { wanted[object.oid] = try Self.checked(size: object.size) }
        let present = try await branch.open(head)?.files.filter { wanted[$0.sha256] == $0.bytes } ?? []
        if !present.isEmpty, try await branch.vouches(for: head) { for file in present { wanted[file.sha256] = nil } }
        for (sha256, file) in await spool.files(Set(wanted.keys), of: branch.author) where wanted[sha256] == file.bytes
        {
            if case .plain = file.content { wanted[sha256] = nil }
        }
        let key = wanted.isEmpty ? "" : try await begin(on: branch, objects: wanted)
        let objects = asked.objects.map { object in
            let upload = ["href": "\(visit.origin)/api/lfs/\(key)/\(object.oid)"]
            return Answer.Entry(
                oid: object.oid, size: object.size, actions: wanted[object.oid] == nil ? nil : ["upload": upload])
        }
        return try .json(Answer(objects: objects), headers: ["Content-Type": "application/vnd.git-lfs+json"])
    }

    func receiveObject(_ sha256: String, in key: String, _ visit: Visit) async throws -> WebResponse {
        guard let bytes = try await admit(visit, to: key).objects?[sha256] else { throw Refusal.noSession }
        if let stated = visit.headers.first(name: "Content-Length"), UInt64(stated) != bytes {
            throw Refusal(.badRequest, "The object should have \(bytes) bytes, but the body has \(stated).")
        }
        try await spool.receive(object: sha256, bytes: bytes, visit.request.body, in: key)
        return WebResponse(.ok)
    }

    // MARK: Xet

    func beginXet(_ visit: Visit, to target: (branch: Branch, head: Branch.Head)) async throws -> WebResponse {
        struct Answer: Encodable {
            var casUrl, accessToken: String
            var exp: Int
        }
        // A client remembers the xorbs that it has sent to an address, so each session has its own. A client that renewed
        // its key would get another session. So the key is said to last a month, and ends with the session.
        let answer = Answer(
            casUrl: "\(visit.origin)/api/xet/\(String.randomKey())",
            accessToken: try await begin(on: target.branch, objects: nil),
            exp: Int(Date().timeIntervalSince1970) + 30 * 86_400)
        return try .json(
            answer,
            headers: [
                "X-Xet-Cas-Url": answer.casUrl, "X-Xet-Access-Token": answer.accessToken,
                "X-Xet-Token-Expiration": "\(answer.exp)", "Cache-Control": "no-store",
            ])
    }

    /// `path` is what follows the session's address.
    func answerXet(_ path: [String], _ visit: Visit) async throws -> WebResponse {
        let key = visit.headers.first(name: "Authorization")?.split(separator: " ").last.map(String.init) ?? ""
        let grant = try await admit(visit, to: key)
        guard grant.objects == nil else { throw Refusal.noSession }
        if visit.method == .POST, path.dropLast() == ["v1", "xorbs", "default"], let hash = path.last, hash.isHash {
            try await spool.receive(xorb: hash, visit.request.body, in: key)
            return try .json(["was_inserted": true])
        }
        // Clients then send every chunk, and the shard of version 1.
        guard visit.method == .POST, path == ["v1", "shards"] || path == ["shards"] else {
            throw Refusal(.notFound, "Holdfast takes xorbs and shards of Xet, and has none of its other routes.")
        }
        let files = try await visit.request.body.read(upTo: Limits.shardBytesMax, into: ShardReader()).intake.finish()
        // Clients send unchanged files too, and then leave them out of the commit, or make none.
        let branch = try Branch(grant.branch, of: grant.author, in: catalog)
        let head = try await branch.head()
        let present = try await branch.vouches(for: head) ? branch.open(head)?.files.map(\.sha256) ?? [] : []
        try await spool.add(shard: files, to: key)
        await spool.release(Set(present), of: grant.author, now: false)
        return try .json(["result": 1])
    }

    // MARK: Sessions

    private func begin(on branch: Branch, objects: [String: UInt64]?) async throws -> String {
        let bytes = objects?.values.reduce(0, +) ?? 0
        let quota = try await branch.author.quota(for: bytes)
        try await spool.requireRoom(for: bytes)
        return try await spool.begin(.init(author: branch.author, branch: branch.name, objects: objects, quota: quota))
    }

    /// Throws unless the session is open and its token still works.
    private func admit(_ visit: Visit, to key: String) async throws -> Spool.Grant {
        let grant = try await spool.grant(of: key)
        _ = try await visit.inTime { try await grant.author.store.ownToken() }
        try await visit.request.admit(as: grant.author.id.token)
        return grant
    }

    private static func checked(size: UInt64) throws -> UInt64 {
        guard size <= Limits.uploadedFileBytesMax else {
            throw Refusal(
                .payloadTooLarge,
                "An uploaded file may have 1 TiB. Push a larger one with: holdfast model push NAME PATH")
        }
        return size
    }
}
