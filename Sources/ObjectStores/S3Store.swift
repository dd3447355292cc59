internal import Primitives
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
    /// False once it has said that it does not know `x-amz-checksum-sha256`.
    private let knowsSHA256 = Atomic(true)
    private let hasSeenVersion = Atomic(false)
    /// The last object for which the server has announced an expiry. `isNew` until `expiringRule` has seen it.
    private let announced = Mutex<(name: String, rule: String, isNew: Bool)?>(nil)
    private let rulesDue = Mutex(ContinuousClock.now + StoreLimits.rulesPause)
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

    /// Whether the answer to the last upload has named a version. Some servers do so and keep none.
    package var namesVersions: Bool { hasSeenVersion.load(ordering: .relaxed) }

    /// Whether deleted objects may remain, also from before versioning was suspended. If the credentials or the server do
    /// not allow the question, this is `namesVersions`.
    package func mayHaveOldVersions() async throws(Refusal) -> Bool {
        guard let settings = try await optional(["versioning": ""])?["VersioningConfiguration"] else {
            return namesVersions
        }
        return ["Enabled", "Suspended"].contains(settings["Status"]?.text)
    }

    /// Whether `as-of` can list and read a version of this object with these bytes.
    package func givesVersion(of name: String, with bytes: ByteBuffer) async throws(Refusal) -> Bool {
        let versions = try await optional(["versions": "", "prefix": address.key(name)])?.all("Version") ?? []
        for version in versions.suffix(StoreLimits.attemptsMax) {
            guard let id = version["VersionId"]?.text, version["Size"]?.text == String(bytes.readableBytes),
                version["LastModified"].flatMap({ UTCTime(rfc3339: $0.text) }) != nil
            else { continue }
            let request = S3Session.Request(method: .GET, name: name, query: ["versionId": id])
            let answer = try await session.send(request) { status, _ in Self.optionalStatuses.contains(status) }
            if answer.head.status == .ok, answer.body == bytes { return true }
        }
        return false
    }

    /// The ID, in quotes, of a lifecycle rule that deletes current objects here. Unless `isSuspected`, this asks the server
    /// only after it has announced an expiry with an object, and otherwise seldom, because some servers announce none.
    package func expiringRule(isSuspected: Bool) async throws(Refusal) -> String? {
        let last = announced.withLock { last in
            defer { last?.isNew = false }
            return last
        }
        guard isSuspected || last != nil || rulesDue.withLock({ $0 < .now }) else { return nil }
        rulesDue.withLock { $0 = .now + StoreLimits.rulesPause }
        if let last, !last.isNew {
            // The rule may be gone. If it is not, this read renews the announcement.
            _ = try await examine(last.name, onlyByte: 0, bytesMax: StoreLimits.agePlainBytesMax)
            announced.withLock { if $0?.isNew == false { $0 = nil } }
        }
        let rules = try await optional(["lifecycle": ""]).map(S3Lifecycle.init)
        let named = announced.withLock { $0?.rule }.flatMap { rules?.spares($0) == true ? nil : $0 }
        return (named ?? rules?.rule(expiring: address)).map { session.quoted($0.isEmpty ? "without an ID" : $0) }
    }

    /// The answer to a question about the bucket; nil if the credentials or the server do not allow it.
    private func optional(_ query: [String: String]) async throws(Refusal) -> S3Document? {
        let answer = try await session.send(S3Session.Request(method: .GET, query: query)) { status, _ in
            Self.optionalStatuses.contains(status)
        }
        return answer.head.status == .ok ? S3Document(answer.body) : nil
    }

    private static let optionalStatuses: [UInt] = [200, 400, 403, 404, 405, 501]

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
        return try await read(name, request) {
            $0 == 200 || ($0 == 404 && ($1 == "NoSuchKey" || $1 == "NoSuchVersion"))
        }?.body
    }

    /// Throws unless the server answers a read. A listing would not do, because it may be slow while reads work.
    ///
    /// - Parameter folder: has small objects. One is read if the server denies names that do not exist.
    package func ping(orRead folder: String) async throws(Refusal) {
        let request = S3Session.Request(method: .GET, name: "probes/none")
        func isAnswer(_ status: UInt, _ code: String) -> Bool { status == 200 || status == 404 && code == "NoSuchKey" }
        let answer = try await session.send(request) { isAnswer($0, $1) || Self.isDenial($0, $1) }
        guard answer.head.status == .forbidden else { return }
        // The owner may replace an object between the listing and the read.
        for _ in 0..<2 {
            guard let object = try await list(folder).last else { break }
            if try await get(object.name, bytesMax: StoreLimits.smallBytesMax) != nil { return }
        }
        _ = try await session.send(request, isFinal: isAnswer)
    }

    /// Nil if there is no such object. Some servers deny a name that does not exist, so a listing decides then.
    private func read(_ name: String, _ request: S3Session.Request, isFinal: (UInt, String) -> Bool)
        async throws(Refusal) -> HTTPAnswer?
    {
        var answer = try await session.send(request) { isFinal($0, $1) || Self.isDenial($0, $1) }
        if answer.head.status == .forbidden {
            if let listed = try? await list(name), !listed.contains(where: { $0.name == name }) { return nil }
            // The object may have come meanwhile. Otherwise this throws the denial.
            answer = try await session.send(request, isFinal: isFinal)
        }
        noteExpiry(of: name, in: answer)
        return answer.head.status == .notFound ? nil : answer
    }

    private static func isDenial(_ status: UInt, _ code: String) -> Bool {
        status == 403 && (code == "AccessDenied" || code.isEmpty)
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
        let answer = try await read(name, request) {
            $0 == 200 || ($0 == 404 && $1 == "NoSuchKey") || (offset != nil && ($0 == 206 || $0 == 416))
        }
        guard let answer else { return nil }
        if answer.head.status == .ok { return (answer.body, UInt64(answer.body.readableBytes)) }
        let size = answer.head.headers.first(name: "content-range")?.split(separator: "/").last
        return (answer.body, size.flatMap { UInt64($0) })
    }

    package func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) async throws(Refusal) {
        try ObjectName.check(name)
        let hash = try await threads.perform { bytes.withUnsafeReadableBytes { SHA256.digest(of: $0).bytes } }
        var isConditional = !replacing && knowsConditions.load(ordering: .relaxed)
        var sendsSHA256 = knowsSHA256.load(ordering: .relaxed)
        // If the server refuses a header, the upload goes without it. What then succeeds is remembered.
        var learn = {}
        while true {
            var request = S3Session.Request(method: .PUT, name: name, body: bytes, bodyHash: hash)
            if sendsSHA256 {
                // A bucket with an object lock takes no upload without the second header, or MD5.
                request.headers = ["x-amz-checksum-sha256": hash.base64, "x-amz-sdk-checksum-algorithm": "SHA256"]
            } else {
                request.headers["content-md5"] = try await threads.perform { Self.md5(Array(buffer: bytes)) }
            }
            if isConditional { request.headers["if-none-match"] = "*" }
            let answer = try await session.send(request) { [isConditional, sendsSHA256] status, code in
                status == 200 && code.isEmpty || isConditional && (status == 412 || status == 501)
                    || sendsSHA256 && S3Trouble(status: status, code: code, at: address).mayBlameHeaders
            }
            switch answer.head.status {
            case .ok:
                learn()
                noteVersion(in: answer)
                return noteExpiry(of: name, in: answer)
            case .preconditionFailed: throw .taken(name, in: address.description)
            default: break
            }
            let isNamed = sendsSHA256 && String(buffer: answer.body).lowercased().contains("checksum")
            if isConditional, answer.head.status == .notImplemented, !isNamed {
                isConditional = false
                learn = { self.knowsConditions.store(false, ordering: .relaxed) }
            } else {
                sendsSHA256 = false
                // Any other 400 may pass.
                let isLasting = isNamed || answer.head.status == .notImplemented
                learn = { if isLasting { self.knowsSHA256.store(false, ordering: .relaxed) } }
            }
        }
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

    /// The header is `expiry-date="…", rule-id="…"`, with the ID in percent encoding.
    private func noteExpiry(of name: String, in answer: HTTPAnswer) {
        guard let header = answer.head.headers.first(name: "x-amz-expiration"), header.contains("expiry-date") else {
            return
        }
        let id = header.firstRange(of: "rule-id=\"").map { header[$0.upperBound...].prefix { $0 != "\"" } } ?? ""
        let rule = Percent.decode(id.utf8).map { String(decoding: $0, as: UTF8.self) } ?? String(id)
        announced.withLock { $0 = (name, rule, isNew: true) }
    }

    /// In base64; nil for a libcrypto in FIPS mode.
    private static func md5(_ bytes: [UInt8]) -> String? {
        var md5 = [UInt8](repeating: 0, count: 16)
        return cage_md5(bytes, bytes.count, &md5) == 1 ? md5.base64 : nil
    }

    private func delete(batch names: ArraySlice<String>) async throws(Refusal) {
        let request = try await threads.perform { [address] in
            let objects = names.map { "<Object><Key>\(address.key($0))</Key></Object>" }.joined()
            let body = Array("<Delete><Quiet>true</Quiet>\(objects)</Delete>".utf8)
            // Older servers take only MD5 here.
            return S3Session.Request(
                method: .POST, query: ["delete": ""],
                headers: Self.md5(body).map { ["content-md5": $0] } ?? ["x-amz-checksum-sha256": body.sha256.base64],
                body: ByteBuffer(bytes: body), bodyHash: body.sha256)
        }
        let document = S3Document(try await session.send(request) { status, _ in status == 200 }.body)
        for error in document.all("Error") {
            let code = error["Code"]?.text ?? ""
            if code == "NoSuchKey" { continue }
            let reason = session.quoted(error["Message"]?.text ?? "")
            let refusal = S3Trouble(status: 200, code: code, reason: reason, at: address).refusal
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
