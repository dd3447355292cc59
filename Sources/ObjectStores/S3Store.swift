internal import Dialling
internal import Storage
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
    private let hasSeenVersion = Atomic(false)
    /// With `as-of`: the version that each listed object had at that time.
    private let versions = Mutex<[String: String]>([:])
    /// Whether the credentials will expire, with no way to renew them.
    package let hasPassingCredentials: Bool
    /// Whether this process gets the credentials by itself.
    package let renewsCredentials: Bool

    /// Makes a store without asking the server. Hashing and parsing run on `threads`.
    ///
    /// - Parameter isAwaited: a reader of a model waits for the answers, so a request is repeated only for seconds.
    package convenience init(
        _ address: S3Address, credentials: any S3CredentialSource, threads: NIOThreadPool, isAwaited: Bool = false
    ) {
        self.init(address, credentials: credentials, threads: threads, patience: isAwaited ? .short : S3Patience())
    }

    init(_ address: S3Address, credentials: any S3CredentialSource, threads: NIOThreadPool, patience: S3Patience) {
        self.address = address
        self.threads = threads
        hasPassingCredentials = (credentials as? S3Credentials)?.sessionToken?.isEmpty == false
        renewsCredentials = !(credentials is S3Credentials)
        session = S3Session(address, credentials: credentials, threads: threads, patience: patience)
    }

    /// Whether the answer to an upload has shown that the bucket keeps what is deleted or overwritten.
    package var keepsVersions: Bool { hasSeenVersion.load(ordering: .relaxed) }

    /// Whether deleted objects may remain, also from before versioning was suspended. If the credentials or the server do
    /// not allow the question, this is `keepsVersions`.
    package func mayHaveOldVersions() async throws(Refusal) -> Bool {
        let answer = try await session.send(S3Session.Request(method: .GET, query: ["versioning": ""])) { status, _ in
            [200, 400, 403, 404, 405, 501].contains(status)
        }
        return keepsVersions || ["Enabled", "Suspended"].contains(S3Document(answer.body)["Status"]?.text)
    }

    /// The time in the server's newest answer, in seconds since 1970.
    package var serverSeconds: Int? { session.news.withLock { $0.serverSeconds } }

    /// Whether the newest attempt that failed got a status that often passes, such as 503 or 500.
    package var wasBusy: Bool { session.news.withLock { $0.isBusy } }

    /// For how long this store has been asking without success.
    package var unansweredTime: Duration { session.news.withLock { $0.unansweredSince }.map { .now - $0 } ?? .zero }

    package func list(_ prefix: String) async throws(Refusal) -> [StoredObject] {
        var found: [S3Listing.Entry] = []
        try await pages(of: prefix) { (entries) throws(Refusal) in found += entries }
        return try await threads.perform { [found] in self.objects(in: found) }
    }

    package func list(_ prefix: String, each: @escaping @Sendable (StoredObject) -> Void) async throws(Refusal) {
        // The versions of one object may stand on several pages.
        guard address.isPresent else {
            for object in try await list(prefix) { each(object) }
            return
        }
        try await pages(of: prefix) { (entries) throws(Refusal) in
            try await threads.perform { for entry in entries { each(entry.object) } }
        }
    }

    private func pages(of prefix: String, _ take: ([S3Listing.Entry]) async throws(Refusal) -> Void)
        async throws(Refusal)
    {
        try ObjectName.check(prefix: prefix)
        let query = S3Listing.query(prefix: prefix, at: address)
        var request = S3Session.Request(method: .GET, query: query)
        var (names, nameBytes) = (0, 0)
        var tokens: Set<[UInt8]> = []
        while true {
            let answer = try await session.send(request) { status, _ in status == 200 }
            let page = try await threads.perform { [address] in
                S3Listing(S3Document(answer.body), prefix: prefix, at: address)
            }
            guard let page else { throw nonsense(.unavailable) }
            names += page.entries.count
            nameBytes += page.entries.reduce(0) { $0 + $1.object.name.utf8.count + ($1.version?.utf8.count ?? 0) }
            guard names <= StoreLimits.listedNamesMax, nameBytes <= StoreLimits.listedBytesMax else { break }
            try await take(page.entries)
            guard let next = page.next else { return }
            guard tokens.insert(Array(S3Signer.query(next).utf8).sha256).inserted,
                tokens.count < StoreLimits.listedPagesMax
            else { break }
            request.query = query.merging(next) { $1 }
        }
        throw .tooManyObjects(in: address.description)
    }

    package func get(_ name: String, bytesMax: Int) async throws(Refusal) -> ByteBuffer? {
        try ObjectName.check(name)
        var request = S3Session.Request(method: .GET, name: name, answerBytesMax: bytesMax)
        if address.asOf != nil {
            if versions.withLock({ $0[name] }) == nil { _ = try await list(name) }
            guard let version = versions.withLock({ $0[name] }) else { return nil }
            request.query["versionId"] = version
        }
        // Any other 404 comes from a missing bucket or from a wrong server, and says nothing about the object.
        let answer = try await session.send(request) {
            $0 == 200 || ($0 == 404 && ($1 == "NoSuchKey" || $1 == "NoSuchVersion"))
        }
        return answer.head.status == .ok ? answer.body : nil
    }

    /// Reads the present state of an object, or only one byte, and gives its whole size; nil if there is none.
    ///
    /// - Throws: as `get`, and `corrupted` if this object keeps failing while the server answers other requests.
    package func examine(_ name: String, onlyByte offset: UInt64? = nil, bytesMax: Int) async throws(Refusal)
        -> (bytes: ByteBuffer, size: UInt64?)?
    {
        try ObjectName.check(name)
        var request = S3Session.Request(method: .GET, name: name, answerBytesMax: bytesMax, judgesObject: true)
        request.headers["range"] = offset.map { "bytes=\($0)-\($0)" }
        let answer = try await session.send(request) {
            $0 == 200 || ($0 == 404 && $1 == "NoSuchKey") || (offset != nil && ($0 == 206 || $0 == 416))
        }
        switch answer.head.status {
        case .notFound: return nil
        case .ok: return (answer.body, UInt64(answer.body.readableBytes))
        default:
            let size = answer.head.headers.first(name: "content-range")?.split(separator: "/").last
            return (answer.body, size.flatMap { UInt64($0) })
        }
    }

    package func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) async throws(Refusal) {
        try ObjectName.check(name)
        let hash = try await threads.perform { bytes.withUnsafeReadableBytes { SHA256.digest(of: $0).bytes } }
        var request = S3Session.Request(
            method: .PUT, name: name, headers: ["x-amz-checksum-sha256": hash.base64], body: bytes, bodyHash: hash)
        // A bucket with an object lock takes no upload without it.
        request.headers["x-amz-sdk-checksum-algorithm"] = "SHA256"
        let isConditional = !replacing && knowsConditions.load(ordering: .relaxed)
        if isConditional {
            request.headers["if-none-match"] = "*"
            let answer = try await session.send(request) { ($0 == 200 && $1.isEmpty) || $0 == 412 || $0 == 501 }
            if answer.head.status == .ok { return noteVersion(in: answer) }
            if answer.head.status == .preconditionFailed { throw .taken(name, in: address.description) }
            request.headers["if-none-match"] = nil
        }
        noteVersion(in: try await session.send(request) { $0 == 200 && $1.isEmpty })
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

    /// The objects of a whole listing. It remembers their versions.
    private func objects(in entries: [S3Listing.Entry]) -> [StoredObject] {
        let present = S3Listing.newest(of: entries).filter { !$0.isDeletion }
        if address.asOf != nil { versions.withLock { for entry in present { $0[entry.object.name] = entry.version } } }
        return present.map(\.object)
    }

    private func noteVersion(in answer: HTTPAnswer) {
        let version = answer.head.headers.first(name: "x-amz-version-id") ?? ""
        hasSeenVersion.store(!version.isEmpty && version != "null", ordering: .relaxed)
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
