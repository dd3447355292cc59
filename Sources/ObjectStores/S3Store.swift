internal import CAge
package import NIOCore
internal import NIOHTTP1
package import NIOPosix
package import ReplicaCore
internal import Synchronization

/// Keeps objects in an S3 bucket.
///
/// Each upload is one PUT with a checksum. It is never a multipart upload, because some servers let several writers
/// win the same one.
package final class S3Store: ObjectStore {
    private let address: S3Address
    private let threads: NIOThreadPool
    private let session: S3Session
    /// False once the server has said that it does not know `If-None-Match`.
    private let knowsConditions = Atomic(true)

    /// Makes a store without asking the server. Hashing and parsing run on `threads`.
    package convenience init(_ address: S3Address, credentials: S3Credentials, threads: NIOThreadPool) {
        self.init(address, credentials: credentials, threads: threads, patience: S3Patience())
    }

    init(_ address: S3Address, credentials: S3Credentials, threads: NIOThreadPool, patience: S3Patience) {
        self.address = address
        self.threads = threads
        session = S3Session(address, credentials: credentials, threads: threads, patience: patience)
    }

    package func list(_ prefix: String) async throws(Refusal) -> [StoredObject] {
        try ObjectName.check(prefix: prefix)
        var request = S3Session.Request(method: .GET, query: ["list-type": "2", "prefix": address.key(prefix)])
        var found: [StoredObject] = []
        var nameBytes = 0
        var tokens: Set<[UInt8]> = []
        while true {
            let answer = try await session.send(request) { status, _ in status == 200 }
            let (objects, token) = try await threads.perform { try self.page(S3Document(answer.body), prefix: prefix) }
            found += objects
            nameBytes += objects.reduce(0) { $0 + $1.name.utf8.count }
            guard found.count <= StoreLimits.listedNamesMax, nameBytes <= StoreLimits.listedBytesMax else { break }
            guard let token else {
                return try await threads.perform { [found] in
                    found.sorted { $0.name < $1.name }.reduce(into: []) {
                        if $0.last?.name != $1.name { $0.append($1) }
                    }
                }
            }
            guard tokens.insert(Array(token.utf8).sha256).inserted, tokens.count < StoreLimits.listedPagesMax else {
                break
            }
            request.query["continuation-token"] = token
        }
        throw .tooManyObjects(in: address.description)
    }

    package func get(_ name: String, bytesMax: Int) async throws(Refusal) -> ByteBuffer? {
        try ObjectName.check(name)
        // Any other 404 comes from a missing bucket or from a wrong server, and says nothing about the object.
        let answer = try await session.send(S3Session.Request(method: .GET, name: name, answerBytesMax: bytesMax)) {
            $0 == 200 || ($0 == 404 && $1 == "NoSuchKey")
        }
        return answer.head.status == .ok ? answer.body : nil
    }

    package func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) async throws(Refusal) {
        try ObjectName.check(name)
        let hash = try await threads.perform { bytes.withUnsafeReadableBytes { $0.sha256 } }
        var request = S3Session.Request(
            method: .PUT, name: name, headers: ["x-amz-checksum-sha256": hash.base64], body: bytes, bodyHash: hash)
        let isConditional = !replacing && knowsConditions.load(ordering: .relaxed)
        if isConditional {
            request.headers["if-none-match"] = "*"
            let answer = try await session.send(request) { ($0 == 200 && $1.isEmpty) || $0 == 412 || $0 == 501 }
            if answer.head.status == .ok { return }
            if answer.head.status == .preconditionFailed { throw .taken(name, in: address.description) }
            request.headers["if-none-match"] = nil
        }
        _ = try await session.send(request) { $0 == 200 && $1.isEmpty }
        if isConditional { knowsConditions.store(false, ordering: .relaxed) }
    }

    package func delete(_ names: [String]) async throws(Refusal) {
        for name in names { try ObjectName.check(name) }
        for start in stride(from: 0, to: names.count, by: StoreLimits.deletionsPerRequest) {
            do {
                try await delete(batch: names[start...].prefix(StoreLimits.deletionsPerRequest))
            } catch {
                throw start > 0 && error.code == .unavailable ? Refusal(.outcomeUnknown, error.message) : error
            }
        }
    }

    package func close() async { session.close() }

    /// The objects of one page, without foreign names, and the token for the next page.
    private func page(_ document: S3Document, prefix: String) throws(Refusal) -> ([StoredObject], token: String?) {
        // A listing that silently lacks names would make its reader delete what is still needed.
        guard let result = document["ListBucketResult"], let more = result["IsTruncated"]?.text else {
            throw nonsense(.unavailable)
        }
        let (wanted, rootBytes) = (address.key(prefix), address.key("").utf8.count)
        var objects: [StoredObject] = []
        for entry in result.all("Contents") {
            guard let key = entry["Key"]?.text, let bytes = entry["Size"].flatMap({ UInt64($0.text) }) else {
                throw nonsense(.unavailable)
            }
            let name = String(decoding: key.utf8.dropFirst(rootBytes), as: UTF8.self)
            if key.hasPrefix(wanted) && ObjectName.isValid(name) {
                objects.append(StoredObject(name: name, bytes: bytes))
            }
        }
        if more == "false" { return (objects, nil) }
        guard let token = result["NextContinuationToken"]?.text, (1...4096).contains(token.utf8.count) else {
            throw nonsense(.unavailable)
        }
        return (objects, token)
    }

    private func delete(batch names: ArraySlice<String>) async throws(Refusal) {
        let request = try await threads.perform { [address] in
            let objects = names.map { "<Object><Key>\(address.key($0))</Key></Object>" }.joined()
            let body = Array("<Delete><Quiet>true</Quiet>\(objects)</Delete>".utf8)
            // Older servers take only MD5 here, and a libcrypto in FIPS mode has none.
            var md5 = [UInt8](repeating: 0, count: 16)
            let hasMD5 = cage_md5(body, body.count, &md5) == 1
            return S3Session.Request(
                method: .POST, query: ["delete": ""],
                headers: hasMD5 ? ["content-md5": md5.base64] : ["x-amz-checksum-sha256": body.sha256.base64],
                body: ByteBuffer(bytes: body), bodyHash: body.sha256)
        }
        let document = S3Document(try await session.send(request) { status, _ in status == 200 }.body)
        for error in document.all("Error") {
            let code = error["Code"]?.text ?? ""
            if code == "NoSuchKey" { continue }
            let refusal = S3Trouble(status: 200, code: code, at: address).refusal
            let key = error["Key"]?.text
            let name = names.first { address.key($0) == key } ?? "An object"
            throw Refusal(
                refusal.code == .unavailable ? .outcomeUnknown : refusal.code,
                "\(name) was not deleted. " + refusal.message)
        }
        guard document["DeleteResult"] != nil else { throw nonsense(.outcomeUnknown) }
    }

    private func nonsense(_ code: ErrorCode) -> Refusal {
        Refusal(code, "The answer of \(address.origin) is not what an S3 server sends. Check the endpoint.")
    }
}
