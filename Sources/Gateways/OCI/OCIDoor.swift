internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// A registry for pulling (OCI distribution specification). A model is a repository; its versions and aliases are tags.
struct OCIDoor: Sendable {
    private let catalog: Catalog
    private let images: OCIImages

    init(catalog: Catalog, directory: String) {
        (self.catalog, images) = (catalog, OCIImages(catalog: catalog, directory: directory + "/layers"))
    }

    /// Whether the path is below `/v2/`. Git LFS of a model in the organisation `v2` is the Hub's.
    static func takes(_ visit: Visit) -> Bool { visit.path.first == "v2" && !visit.isGitLFS }

    func answer(_ visit: Visit) async -> WebResponse {
        do {
            var response = try await route(visit)
            response.headers.add(contentsOf: Self.commonHeaders)
            return response
        } catch {
            return Self.response(Refusal(reading: error))
        }
    }

    /// A refusal as a registry writes it.
    private static func response(_ refusal: Refusal) -> WebResponse {
        let codes: [UInt: String] = [401: "UNAUTHORIZED", 403: "DENIED"]
        let code =
            refusal.code ?? codes[refusal.status.code] ?? (refusal.status.code < 500 ? "UNSUPPORTED" : "UNAVAILABLE")
        var headers = refusal.headers
        headers.add(contentsOf: commonHeaders)
        if refusal.status == .unauthorized { headers.add(name: "WWW-Authenticate", value: #"Basic realm="holdfast""#) }
        let body = ["errors": [["code": code, "message": refusal.message]]]
        // Texts can always be written as JSON.
        return (try? .json(body, status: refusal.status, headers: headers))
            ?? WebResponse(refusal.status, headers: headers)
    }

    private static let commonHeaders: HTTPHeaders = ["Docker-Distribution-API-Version": "registry/2.0"]

    private func route(_ visit: Visit) async throws -> WebResponse {
        let caller = try await visit.inTime { try await visit.reader() }
        guard visit.method == .GET || visit.method == .HEAD else {
            throw Refusal(
                .methodNotAllowed, code: "UNSUPPORTED",
                "Holdfast's registry is only for pulling. Publish a model with 'holdfast model push' or 'hf upload'.",
                headers: ["Allow": "GET, HEAD"])
        }
        let path = Array(visit.path.dropFirst())
        if path.isEmpty || path == [""] { return try .json([String: String]()) }
        if path == ["_catalog"] {
            let names = try await visit.inTime { try await catalog.versions(as: caller).map { $0.name.lowercased() } }
            let page = try Self.page(of: Set(names), for: visit)
            return try .json(["repositories": page.words], headers: page.headers)
        }
        guard path.count > 2,
            ["manifests", "blobs"].contains(path[path.count - 2]) || path.suffix(2) == ["tags", "list"]
        else {
            throw Refusal(
                .notFound, code: "UNSUPPORTED",
                "Below /v2/NAME/, Holdfast has manifests/REF, blobs/DIGEST and tags/list.")
        }
        let (name, kind, word) = (path.dropLast(2).joined(separator: "/"), path[path.count - 2], path[path.count - 1])
        let versions = try await visit.inTime { try await self.versions(of: name, as: caller) }
        if kind == "tags" {
            struct Tags: Encodable {
                var name: String
                var tags: [String]
            }
            let page = try Self.page(of: versions.byWord.keys, for: visit)
            return try .json(Tags(name: name, tags: page.words), headers: page.headers)
        }
        let isManifest = kind == "manifests"
        let found =
            isManifest && !word.contains(":")
            ? try await manifest(tagged: word, in: versions, as: caller, for: visit)
            : try await images.find(Self.digest(word), isManifest: isManifest, in: versions, as: caller, for: visit)
        guard let found else {
            throw Refusal(
                .notFound, code: isManifest ? "MANIFEST_UNKNOWN" : "BLOB_UNKNOWN",
                "The model '\(name)' has no \(isManifest ? "image" : "blob") '\(word)'.")
        }
        return try await Self.send(found.part, of: found.model, isManifest: isManifest, for: visit.renewed())
    }

    /// The versions of the model that a repository stands for.
    ///
    /// References have no capitals. And ollama needs an organisation, so `library/NAME` may stand for `NAME`.
    private func versions(of name: String, as caller: Store) async throws -> [ModelVersion] {
        var all: [ModelVersion]?
        for name in name.hasPrefix("library/") ? [name, String(name.drop { $0 != "/" }.dropFirst())] : [name]
        where Names.isModel(name) {
            let exact = try await catalog.versions(of: name, as: caller)
            if !exact.isEmpty { return exact }
            if all == nil { all = try await catalog.versions(as: caller) }
            let alike = all?.filter { $0.name.lowercased() == name.lowercased() } ?? []
            let names = Set(alike.map(\.name)).sorted()
            guard names.count < 2 else {
                throw Refusal(
                    .conflict, code: "NAME_INVALID",
                    "'\(name)' could mean \(names.joined(separator: " or ")). Copy the one that you want to a name "
                        + "without capitals, with 'holdfast model copy'.")
            }
            if !alike.isEmpty { return alike }
        }
        throw Refusal(.notFound, code: "NAME_UNKNOWN", "There is no model '\(name)', or your token may not read it.")
    }

    /// For ollama, a tag that names no version may name a quantisation of the latest one.
    private func manifest(tagged tag: String, in versions: [ModelVersion], as caller: Store, for visit: Visit)
        async throws -> (part: OCIImage.Part, model: Model)?
    {
        let isOllama = visit.headers.first(name: "user-agent")?.hasPrefix("ollama/") == true
        let named = versions.byWord[tag]
        guard let version = named ?? (isOllama ? versions.newest : nil) else { return nil }
        let model = try await visit.inTime { try await catalog.open(version, as: caller) }
        guard isOllama else { return (try await images.image(of: model, logger: visit.logger).manifest, model) }
        let files = OllamaFiles(model.files)
        let weights = named == nil ? files.weights(quantised: tag) : try files.usualWeights()
        return weights.map { (files.image(of: $0).manifest, model) }
    }

    private static func digest(_ text: String) throws -> String {
        guard text.hasPrefix("sha256:"), Hex.isDigits(String(text.dropFirst(7)), count: 64) else {
            throw Refusal(.badRequest, code: "DIGEST_INVALID", "A digest is 'sha256:' and 64 small hex digits.")
        }
        return text
    }

    private static func send(_ part: OCIImage.Part, of model: Model, isManifest: Bool, for visit: Visit) async throws
        -> WebResponse
    {
        var headers: HTTPHeaders = [
            "Content-Type": isManifest ? part.mediaType : "application/octet-stream",
            "Docker-Content-Digest": part.digest, "ETag": "\"\(part.digest)\"",
        ]
        // ollama fetches a blob from where this header points, whatever the status.
        if !isManifest { headers.add(name: "Location", value: visit.origin + visit.rawPath) }
        return try await .file(bytes: part.bytes, headers: headers, for: visit) { range in
            switch part.content {
            case .text(let text):
                var piece = text.getSlice(at: Int(range.lowerBound), length: range.count)
                return ByteSource(next: { piece.take() })
            case .file(let file): return ByteSource(try model.bytes(of: file.path, in: range))
            case .layer(let layer):
                return ByteSource(layer.bytes(in: range) { ByteSource(try model.bytes(of: $0.path, in: $1)) })
            }
        }
    }

    /// The part of a list that `n` and `last` ask for, with a link to the rest.
    private static func page(of all: some Sequence<String>, for visit: Visit) throws -> (
        words: [String], headers: HTTPHeaders
    ) {
        guard let count = visit.query["n"].map({ Int($0) }) ?? Int.max, count >= 0 else {
            throw Refusal(
                .badRequest, code: "PAGINATION_NUMBER_INVALID", "n must be a whole number that is not negative.")
        }
        let after = visit.query["last"] ?? ""
        let rest = all.filter { $0 > after }.sorted()
        let words = Array(rest.prefix(count))
        guard rest.count > count, let last = words.last else { return (words, [:]) }
        return (words, ["Link": "<\(visit.rawPath)?n=\(count)&last=\(last.percentEncoded())>; rel=\"next\""])
    }
}
