internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// Passes reads of public data sets on to the upstream, because `HF_ENDPOINT` turns a whole program to the gateway.
///
/// Invariants:
/// 1. No token goes upstream, and nothing is kept or hashed.
/// 2. The client gets no link to the upstream, which it may not reach.
struct DataSets: Sendable {
    /// It has no token.
    let upstream: Upstream
    let catalog: Catalog

    private static let reads = ["revision", "tree", "refs", "commits", "auth-check", "resolve"]
    private static let askedHeaders = ["Range", "If-None-Match", "Content-Type"]
    private static let answeredHeaders = [
        "X-Repo-Commit", "X-Error-Code", "X-Error-Message", "Accept-Ranges",
    ]

    /// Nil if the request is no read of a data set.
    func answer(_ visit: Visit) async throws -> WebResponse? {
        guard let address = HubAddress(dataSet: visit.path), Upstream.isRepository(address.name) else { return nil }
        let action = address.rest.first ?? "revision"
        guard
            action == "paths-info"
                ? visit.method == .POST : Self.reads.contains(action) && [.GET, .HEAD].contains(visit.method)
        else { return nil }
        // A model may belong to an organisation of this name.
        let model = HubAddress(download: visit.path)?.name
        let isModel = try await visit.inTime {
            let caller = try await Caller(of: visit)
            for view in caller.views {
                if let model, view.sees(model), try await catalog.home(of: model, as: view.lister)?.wasPushed == true {
                    return true
                }
            }
            _ = try await caller.reader(of: address.name, in: catalog)
            return false
        }
        if isModel { return nil }
        let body =
            visit.method == .POST ? try await visit.request.body.collect(upTo: Limits.jsonBytesMax) : ByteBuffer()
        return try await visit.inTime {
            do {
                try upstream.requireAllowed(address.name)
                try await requireNotPushed(address.name, visit)
                try await upstream.requireForeign(address.name, to: visit.store)
                return try await pass(address, body: body, visit)
            } catch {
                throw Refusal(fetching: error)
            }
        }
    }

    private func requireNotPushed(_ name: String, _ visit: Visit) async throws {
        guard Names.isModel(name) else { return }
        if let history = try await catalog.history(of: name, as: visit.store), !history.wasPushed {
            return try history.requireCurrent()
        }
        throw Refusal(
            .notFound, code: "RepoNotFound",
            "The name \(name) does not go upstream: somebody has pushed it, or the gateway's token may not pull it.")
    }

    private func pass(_ address: HubAddress, body: ByteBuffer, _ visit: Visit) async throws -> WebResponse {
        let isFile = address.rest.first == "resolve"
        let route = ([isFile ? "/datasets" : "/api/datasets", address.name] + address.rest.map { $0.percentEncoded() })
            .joined(separator: "/")
        let query = visit.query.items.map { "\($0.name.percentEncoded())=\($0.value.percentEncoded())" }.joined(
            separator: "&")
        var asked = HTTPHeaders(Self.askedHeaders.flatMap { name in visit.headers[name].map { (name, $0) } })
        // A server may ignore several ranges, and a model's download does so too.
        if !isFile || asked["Range"].joined(separator: ",").contains(",") { asked.remove(name: "Range") }
        if visit.method == .POST { asked.add(name: "Content-Length", value: "\(body.readableBytes)") }
        // The slashes of a file's path may have come encoded.
        let target =
            isFile
            ? "/datasets/\(address.name)/resolve/\(address.revision.percentEncoded())/\(address.path.percentEncoded(keeping: "/"))"
            : route
        let place = upstream.address(query.isEmpty ? target : "\(target)?\(query)")
        var answer = try await upstream.ask(visit.method, at: place, headers: asked, body: body)
        // Mirrors get ranges wrong in many ways. The range is then cut from the whole file.
        if asked.contains(name: "Range"), answer.isSuccess || answer.head.status == .rangeNotSatisfiable,
            !answer.isRange(askedIn: visit.headers)
        {
            asked.remove(name: "Range")
            answer = try await upstream.ask(visit.method, at: place, headers: asked, body: body)
        }
        // A client would take the file for empty. Only its bytes tell the size.
        let lacksSize = isFile && visit.method == .HEAD && answer.isSuccess && answer.length == nil
        if lacksSize, answer.listedSize == nil || answer.head.status != .ok {
            answer = try await upstream.ask(.GET, at: place, headers: asked, body: body)
        }
        for name in names(ofRedirectsTo: answer) { try upstream.requireAllowed(name) }
        let head = answer.head
        let isContent = isFile && (answer.isSuccess || head.status == .notModified)
        func said(_ name: String) -> String? { head.headers.first(name: name) ?? answer.redirects.first(name: name) }
        var headers = HTTPHeaders(Self.answeredHeaders.compactMap { name in said(name).map { (name, $0) } })
        headers.add(name: "Content-Type", value: isContent ? "application/octet-stream" : "application/json")
        // The Hub answers so for a missing data set, but clients know that only at an https:// address.
        if head.status == .unauthorized, said("X-Error-Code") == nil {
            headers.add(name: "X-Error-Code", value: "RepoNotFound")
        }
        headers.add(name: "X-Content-Type-Options", value: "nosniff")
        if let etag = answer.etag { headers.add(name: "ETag", value: etag) }
        if isContent { try visit.headers.requireMatch(answer.etag) }
        // As for a model: a client that resumes at the branch would mix two versions.
        if isContent, visit.method == .HEAD, visit.knowsOrigin, let commit = said("X-Repo-Commit"),
            Catalog.isCommit(commit), commit != address.revision
        {
            let path = address.path.percentEncoded(keeping: "/")
            headers.add(
                name: "Location", value: "\(visit.origin)/datasets/\(address.fullName)/resolve/\(commit)/\(path)")
        }
        if let next = UpstreamAddress.nextLink(in: head.headers["Link"]), !isFile {
            let cursor = String(next.drop { $0 != "?" }).percentEncoded(keeping: "?&=%+")
            headers.add(name: "Link", value: "<\(visit.origin)\(route)\(cursor)>; rel=\"next\"")
        }
        if isContent {
            return try await file(at: address.path, from: answer, isListed: lacksSize, headers: headers, visit)
        }
        if visit.method == .HEAD {
            return WebResponse(head.status, headers: headers, bytes: answer.length ?? 0) { _ in }
        }
        if answer.isSuccess, answer.encoding != nil { throw upstream.fault("compresses the answers of its API") }
        let whole = try await collect(answer)
        // With this field, a client would download by Xet, past the gateway.
        let json = try await offThePool {
            Array(buffer: whole).replacing(#""xetHash":"#.utf8, with: #""_xetHash":"#.utf8)
        }
        return WebResponse(head.status, headers: headers, body: ByteBuffer(bytes: json))
    }

    /// The data sets to which the upstream has redirected, as it does after a rename.
    private func names(ofRedirectsTo answer: UpstreamAnswer) -> [String] {
        answer.redirects["Location"].compactMap(upstream.base.following).compactMap { place in
            let path = place.target.prefix { $0 != "?" }.trimmingPrefix(upstream.base.target)
            return HubAddress(dataSet: path.split(separator: "/").map(String.init))?.name
        }
    }

    /// Passes a file on, unless the storage has a copy of another size than the upstream lists.
    ///
    /// - Parameter isListed: the listed size stands in for a missing length.
    private func file(
        at path: String, from answer: UpstreamAnswer, isListed: Bool, headers: HTTPHeaders, _ visit: Visit
    ) async throws -> WebResponse {
        guard answer.isSuccess else { return WebResponse(answer.head.status, headers: headers) }
        let encoding = answer.encoding
        // Compressed bytes cannot be cut to a range of the file.
        if encoding != nil, visit.headers.first(name: "Range") ?? "bytes=0-" != "bytes=0-" {
            throw upstream.fault("compresses '\(path)', so it gives no range of it")
        }
        if let encoding, visit.method == .GET, !visit.headers["Accept-Encoding"].joined().contains(encoding) {
            throw upstream.fault("compresses '\(path)', and this client does not accept that")
        }
        var headers = headers
        if let encoding { headers.add(name: "Content-Encoding", value: encoding) }
        // Clients check their file against this size.
        if let size = answer.listedSize { headers.add(name: "X-Linked-Size", value: "\(size)") }
        let isRange = answer.isRange(askedIn: visit.headers)
        let part = answer.head.status == .partialContent ? answer.part : nil
        guard isRange || answer.head.status == .ok || part.map({ $0.range == 0..<($0.total ?? 0) }) == true else {
            throw upstream.fault("sends the wrong range of '\(path)'")
        }
        let partBytes: UInt64? = part.map { $0.range.upperBound - $0.range.lowerBound }
        var length = answer.length ?? (isListed ? partBytes ?? answer.listedSize : nil)
        var source = ByteSource(next: answer.next)
        if length == nil {
            var whole: ByteBuffer? = try await collect(answer)
            (length, source) = (UInt64(whole?.readableBytes ?? 0), ByteSource(next: { whole.take() }))
        }
        let total = part == nil ? length : part?.total
        guard partBytes ?? length == length, encoding != nil || total == nil || answer.listedSize ?? total == total
        else { throw upstream.fault("sends '\(path)' with another size than it lists") }
        if !isRange, encoding == nil {
            return try await .file(bytes: length ?? 0, headers: headers, for: visit) { [source] in source.cut(to: $0) }
        }
        if isRange, let range = answer.head.headers.first(name: "Content-Range") {
            headers.add(name: "Content-Range", value: range)
        }
        return WebResponse(isRange ? .partialContent : .ok, headers: headers, bytes: length ?? 0) { [source] write in
            while let piece = try await source.next() { try await write(piece) }
        }
    }

    private func collect(_ answer: UpstreamAnswer) async throws -> ByteBuffer {
        guard let whole = try await answer.collect(upTo: Limits.listingBytesMax) else {
            throw upstream.fault("sends more than \(Limits.listingBytesMax >> 20) MiB without saying the length")
        }
        return whole
    }
}

extension UpstreamAnswer {
    fileprivate var isSuccess: Bool { (200..<300).contains(head.status.code) }

    /// Whether this answer matches the client's `Range`, `If-Range` and `If-Match`. The storage cannot
    /// judge the conditions, because it has other ETags than the client has seen.
    fileprivate func isRange(askedIn headers: HTTPHeaders) -> Bool {
        guard head.status == .partialContent, encoding == nil, let part, let asked = headers.first(name: "Range"),
            headers.first(name: "If-Range") ?? etag == etag, headers.lists(etag, in: "If-Match") != false
        else { return false }
        // If the range starts past the end, `WebResponse.file` answers 416 later.
        return part.range == (try? WebResponse.range(asked, of: part.total ?? listedSize ?? .max))
    }

    fileprivate var etag: String? {
        head.headers.first(name: "X-Linked-Etag") ?? redirects.first(name: "X-Linked-Etag")
            ?? head.headers.first(name: "ETag")
    }

    /// The size of a file in Git LFS, which the Hub says when it redirects to the storage.
    fileprivate var listedSize: UInt64? {
        (head.headers.first(name: "X-Linked-Size") ?? redirects.first(name: "X-Linked-Size")).flatMap { UInt64($0) }
    }
}
