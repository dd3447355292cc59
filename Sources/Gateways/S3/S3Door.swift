internal import Primitives
internal import Holdfast
internal import NIOHTTP1

/// S3 for reading. Its one bucket has a key `NAME@VERSION/PATH` for each file.
///
/// It serves no alias and no `latest`. A client asks for each file by itself, so it would mix versions if the name moved.
struct S3Door: Sendable {
    static let bucket = "models"
    var catalog: Catalog
    private let downloads = OpenDownloads(refusesResumes: false)

    /// Parameters that ask for something else than a listing or the bytes of an object.
    private static let missingFeatures: Set = [
        "accelerate", "acl", "analytics", "attributes", "cors", "encryption", "intelligent-tiering", "inventory",
        "legal-hold", "lifecycle", "logging", "metrics", "notification", "object-lock", "ownershipControls", "policy",
        "policyStatus", "publicAccessBlock", "replication", "requestPayment", "retention", "session", "tagging",
        "torrent", "uploadId", "uploads", "versionId", "versioning", "versions", "website",
    ]

    /// Whether the request is signed or names the bucket. Git LFS of a model in the organisation `models` is the Hub's.
    static func takes(_ visit: Visit) -> Bool {
        S3Claim(headers: visit.headers, query: visit.query) != nil || visit.path.first == bucket && !visit.isGitLFS
    }

    func answer(_ visit: Visit) async -> WebResponse {
        let claim = S3Claim(headers: visit.headers, query: visit.query)
        do {
            return try await visit.inTime { try await route(visit, for: try await Caller(of: visit, claiming: claim)) }
        } catch {
            var refusal = Refusal(error)
            if refusal.status == .unauthorized, let claim, !S3Keys.isAccessKey(claim.accessKey) {
                refusal.code = "InvalidAccessKeyId"
                refusal.message = "The access key is not one of Holdfast. " + refusal.message
            }
            return Self.response(refusal)
        }
    }

    /// A refusal as S3 writes it.
    private static func response(_ refusal: Refusal) -> WebResponse {
        let codes: [UInt: String] = [
            400: "InvalidArgument", 401: "AccessDenied", 403: "AccessDenied", 404: "NoSuchKey",
            412: "PreconditionFailed", 416: "InvalidRange", 500: "InternalError",
        ]
        let other = refusal.status.code >= 500 ? "ServiceUnavailable" : "InvalidRequest"
        var document = S3Document("Error")
        document.add("Code", refusal.code ?? codes[refusal.status.code] ?? other)
        document.add("Message", refusal.message)
        return document.response(
            refusal.status == .unauthorized ? .forbidden : refusal.status, headers: refusal.headers)
    }

    private func route(_ visit: Visit, for caller: Caller) async throws -> WebResponse {
        guard visit.method == .GET || visit.method == .HEAD else {
            throw Refusal(
                .forbidden, code: "AccessDenied",
                "Holdfast's S3 is only for reading. Publish a model with 'holdfast model push' or 'hf upload'.")
        }
        if visit.path == [""] { return Self.buckets }
        guard visit.path.first == Self.bucket else {
            throw Refusal(
                .notFound, code: "NoSuchBucket",
                "The only bucket is '\(Self.bucket)'. Put it in the path of the address, and not in the host name.")
        }
        if let asked = visit.query.items.first(where: { Self.missingFeatures.contains($0.name) }) {
            throw Refusal(
                .notImplemented, code: "NotImplemented",
                "Holdfast's S3 has no '\(asked.name)'. It only lists keys and reads objects.")
        }
        let key = visit.path.dropFirst().joined(separator: "/")
        guard key.isEmpty else { return try await door(for: key, caller).object(key, for: visit, of: caller) }
        if visit.method == .HEAD { return WebResponse(.ok, headers: ["x-amz-bucket-region": "us-east-1"]) }
        // An empty location means us-east-1.
        if visit.query["location"] != nil { return S3Document("LocationConstraint").response() }
        do {
            let catalog = try await door(for: (visit.query["prefix"] ?? "") + "/", caller).catalog
            return try await S3Listing(visit.query).answer(from: catalog, for: caller)
        } catch var refusal as Refusal where refusal.status == .notFound {
            // S3 has no other 404 for a listing. `s5cmd sync` takes any other code for an empty folder, and succeeds.
            refusal.code = "NoSuchBucket"
            throw refusal
        }
    }

    /// This door, or one with a stale catalog if the cluster has no quorum and the key names a version.
    private func door(for text: String, _ asking: Caller) async throws -> S3Door {
        guard let key = S3Key(text), !key.word.isEmpty else { return self }
        var door = self
        let stale: Catalog? = try await catalog.withoutQuorum(for: key.name, as: asking.lister) { stale in
            try await key.version(in: stale, as: asking.reader(of: key.name, in: stale)) == nil ? nil : stale
        }
        door.catalog = stale ?? catalog
        return door
    }

    private static var buckets: WebResponse {
        var document = S3Document("ListAllMyBucketsResult")
        document.group("Owner") { $0.add("ID", "holdfast") }
        document.group("Buckets") {
            $0.group("Bucket") {
                $0.add("Name", bucket)
                $0.add("CreationDate", "2000-01-01T00:00:00.000Z")
            }
        }
        return document.response()
    }

    private func object(_ text: String, for visit: Visit, of asking: Caller) async throws -> WebResponse {
        let missing = Refusal(
            .notFound, code: "NoSuchKey",
            "There is no such key, or your token may not read it. Keys are NAME@VERSION/PATH.")
        guard let key = S3Key(text) else { throw missing }
        let caller = try await asking.reader(of: key.name, in: catalog)
        let standbyReads = catalog.standbyReads
        guard let version = try await key.version(in: catalog, as: caller) else { throw missing }
        let mayBeFromStandby = catalog.isStale || catalog.standbyReads != standbyReads
        var snapshot = try await catalog.snapshot(of: version, as: caller)
        snapshot.mayBeFromStandby = mayBeFromStandby
        guard let file = snapshot.files.file(at: key.path) else { throw missing }
        let modified = Int(version.publishedMilliseconds / 1_000)
        var headers: HTTPHeaders = ["ETag": "\"\(file.etag)\"", "Last-Modified": UTCTime(seconds: modified).httpDate]
        // A wrong If-Match comes first, and `WebResponse.file` refuses it.
        if visit.headers.first(name: "if-match").map({ $0 == "*" || $0.contains(file.etag) }) != false,
            try Self.isUnchanged(visit.headers, since: modified)
        {
            return WebResponse(.notModified, headers: headers)
        }
        // A link may name its download, but not its type: a file that a browser runs as a page could read other models.
        if let value = visit.query["response-content-disposition"] {
            headers.add(name: "Content-Disposition", value: value)
        }
        guard visit.query["partNumber"] ?? "1" == "1" else {
            throw Refusal(.rangeNotSatisfiable, code: "InvalidPartNumber", "Every object has one part. Ask for part 1.")
        }
        var answer: OpenDownloads.Answer?
        // Every GET is checked. After a failover, the same version name or timestamp can belong to other bytes.
        if visit.method == .GET {
            answer = try await downloads.admit(
                visit.headers, to: file, of: snapshot, at: key.name, key.word, advice: "send If-Match", in: catalog,
                as: caller)
        }
        var response = try await WebResponse.file(bytes: file.bytes, headers: headers, for: visit) {
            [snapshot, answer] range in
            let source = try await snapshot.open(file, range)
            return answer.map { downloads.noting(source, range, of: $0) } ?? source
        }
        if visit.query["partNumber"] != nil, response.status == .ok, file.bytes > 0 {
            response.status = .partialContent
            response.headers.add(name: "Content-Range", value: "bytes 0-\(file.bytes - 1)/\(file.bytes)")
        }
        return response
    }

    /// Applies the conditions on times. Each counts only without its condition on the ETag (RFC 9110, section 13.2.2).
    private static func isUnchanged(_ headers: HTTPHeaders, since modified: Int) throws -> Bool {
        func time(_ name: String, unless stronger: String) -> Int? {
            headers.contains(name: stronger) ? nil : headers.first(name: name).flatMap(UTCTime.init(httpDate:))?.seconds
        }
        if let limit = time("if-unmodified-since", unless: "if-match"), modified > limit {
            throw Refusal(.preconditionFailed, "The object has changed since the time in If-Unmodified-Since.")
        }
        guard let known = time("if-modified-since", unless: "if-none-match") else { return false }
        return modified <= known
    }
}

extension Visit {
    /// Whether the path is `/NAME.git/info/lfs/…`, whatever the name.
    var isGitLFS: Bool {
        guard let end = path.prefix(2).firstIndex(where: { $0.hasSuffix(".git") }) else { return false }
        return !path[end].contains("@") && path[(end + 1)...].starts(with: ["info", "lfs"])
    }
}
