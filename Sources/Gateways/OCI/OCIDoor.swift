internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// A registry for pulling (OCI distribution specification). A model is a repository; its versions and refs are tags.
struct OCIDoor: Sendable {
    private var catalog: Catalog
    private let images = OCIImages()
    /// Whether a GGUF file is a model, by the model's name and the file's hash.
    private let kinds = SharedWork<ModelReference, Bool>()

    init(catalog: Catalog) { self.catalog = catalog }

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
        let asking = try await visit.inTime { try await Caller(of: visit) }
        guard visit.method == .GET || visit.method == .HEAD else {
            throw Refusal(
                .methodNotAllowed, code: "UNSUPPORTED",
                "Holdfast's registry is only for pulling. Publish a model with 'holdfast model push' or 'hf upload'.",
                headers: ["Allow": "GET, HEAD"])
        }
        let path = Array(visit.path.dropFirst())
        if path.isEmpty || path == [""] {
            // Clients send their credentials only if this route asks for them. Those without any go on without.
            _ = try asking.own()
            return try .json([String: String]())
        }
        if path == ["_catalog"] {
            var all: Set<String> = []
            for view in asking.views {
                all.formUnion(try await visit.inTime { try await repositories(for: visit, of: view) })
            }
            let page = try Self.page(of: all, for: visit)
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
        if kind == "tags" {
            let (caller, model, _) = try await visit.inTime { try await self.model(named: name, for: asking) }
            struct Tags: Encodable {
                var name: String
                var tags: [String]
            }
            let page = try Self.page(
                of: try await visit.inTime { try await tags(of: model, for: visit, as: caller) }, for: visit)
            return try .json(Tags(name: name, tags: page.words), headers: page.headers)
        }
        let isManifest = kind == "manifests"
        var found: (part: OCIImage.Part, model: Model)?
        if word != "latest" {
            found = try await catalog.withoutQuorum(for: name, as: asking.lister) { stale in
                var door = self
                door.catalog = stale
                return try await door.find(word, isManifest: isManifest, of: name, for: asking, visit)
            }
        }
        if found == nil { found = try await find(word, isManifest: isManifest, of: name, for: asking, visit) }
        guard let found else {
            throw Refusal(
                .notFound, code: isManifest ? "MANIFEST_UNKNOWN" : "BLOB_UNKNOWN",
                "The model '\(name)' has no \(isManifest ? "image" : "blob") '\(word)'.")
        }
        return try await Self.send(found.part, of: found.model, isManifest: isManifest, for: visit.renewed())
    }

    /// The manifest or the blob that a tag or a digest names.
    private func find(_ word: String, isManifest: Bool, of name: String, for asking: Caller, _ visit: Visit)
        async throws
        -> (part: OCIImage.Part, model: Model)?
    {
        let (caller, model, tagged) = try await visit.inTime { try await self.model(named: name, for: asking) }
        if isManifest, !word.contains(":") {
            return try await manifest(tagged: word, of: tagged, heldBy: model, as: caller, for: visit)
        }
        let digest = try Self.digest(word)
        let versions = try await visit.inTime { try await catalog.versions(of: model, as: caller) }
        return try await images.find(digest, isManifest: isManifest, in: versions, catalog, as: caller, for: visit)
    }

    /// The model that a repository stands for, the store that reads it, and the name under which its tags are looked up.
    ///
    /// References have no capitals.
    private func model(named name: String, for asking: Caller) async throws -> (
        caller: Store, model: String, tagged: String
    ) {
        // ollama needs an organisation, so `library/NAME` may stand for `NAME`.
        let meant = name.hasPrefix("library/") ? [name, String(name.trimmingPrefix("library/"))] : [name]
        let (caller, names) = try await asking.reader(ofAny: meant, in: catalog)
        var homes: [(name: String, home: ModelHome)] = []
        for name in names {
            if let home = try await catalog.home(of: name, as: caller) { homes.append((name, home)) }
        }
        // If either name was ever pushed, fetched models do not count.
        let pushed = homes.filter { $0.home.wasPushed }
        for (name, home) in pushed.isEmpty ? homes : pushed {
            guard home.pushed.count < 2 else { throw Refusal.ambiguous(name, home) }
            guard let model = home.wasPushed ? home.name : home.fetched else { continue }
            if try await catalog.hasVersions(model, as: caller) { return (caller, model, home.name ?? name) }
        }
        throw Refusal(.notFound, code: "NAME_UNKNOWN", "There is no model '\(name)', or your token may not read it.")
    }

    /// The repositories of one page, and one more if there are more.
    private func repositories(for visit: Visit, of caller: Caller) async throws -> Set<String> {
        func isSeen(_ named: NamedVersion) -> Bool { caller.sees(named.version.name) }
        guard visit.query["n"] != nil else {
            return Set(try await catalog.models(as: caller.lister, where: isSeen).map { $0.version.name.lowercased() })
        }
        return try await words(for: visit, as: caller.lister, word: { $0.version.name.lowercased() }, isSeen: isSeen) {
            try await $0.namedVersions(from: $2, limit: $3, onlyMain: true, ignoringCase: true, consistency: $1)
        }
    }

    /// The same for the tags of a model.
    private func tags(of model: String, for visit: Visit, as caller: Store) async throws -> Set<String> {
        try await words(for: visit, as: caller, word: \.word, isSeen: { _ in true }) {
            try await $0.namedVersions(startingWith: model + "@", from: "\(model)@\($2)", limit: $3, consistency: $1)
        }
    }

    private func words(
        for visit: Visit, as caller: Store, word: (NamedVersion) -> String, isSeen: (NamedVersion) -> Bool,
        ask: (Store, ReadConsistency, _ from: String, _ limit: Int) async throws -> [NamedVersion]
    ) async throws -> Set<String> {
        let count = try Self.pageSize(for: visit)
        var (words, last) = (Set<String>(), visit.query["last"] ?? "")
        var limit = min(count, NamedVersion.pageMax - 1) + 1
        while words.count <= count {
            let page = try await catalog.named(as: caller) { try await ask($0, $1, last + "\0", limit) }
            words.formUnion(page.filter(isSeen).map(word))
            guard page.count == limit, let end = page.last else { break }
            (last, limit) = (word(end), NamedVersion.pageMax)
        }
        return words
    }

    /// For ollama, a tag that names no version may name a quantisation of the latest one.
    /// ollama cannot pull by digest, so such a tag may also be a digest, written `sha256-HEX`.
    private func manifest(tagged tag: String, of name: String, heldBy home: String, as caller: Store, for visit: Visit)
        async throws -> (part: OCIImage.Part, model: Model)?
    {
        let isOllama = visit.headers.first(name: "user-agent")?.hasPrefix("ollama/") == true
        let named = try await visit.inTime { try await catalog.version(of: name, tag, as: caller) }
        if named == nil, isOllama, tag.hasPrefix("sha256-") {
            let versions = try await visit.inTime { try await catalog.versions(of: home, as: caller) }
            return try await images.find(
                Self.digest(tag.replacing("-", with: ":")), isManifest: true, in: versions, catalog, as: caller,
                for: visit)
        }
        let version =
            named == nil && isOllama
            ? try await visit.inTime { try await catalog.version(of: name, nil, as: caller) } : named
        // Without a quorum, nobody knows what a name that can move means.
        guard let version, !catalog.isStale || version.version == tag else { return nil }
        if named == nil {
            // The name of a version or a ref does not turn into a quantisation by a deletion, or in another letter case.
            let events = try await visit.inTime { try await catalog.log(of: version.name, as: caller) }
            guard !events.contains(where: { ($0.alias ?? $0.version)?.lowercased() == tag.lowercased() }) else {
                return nil
            }
            let isCurrent = try await visit.inTime { try await catalog.find(version.name, as: caller)?.isCurrent }
            guard isCurrent != false || OllamaFiles.namesQuantisation(tag) else {
                throw Refusal(
                    .serviceUnavailable,
                    "A standby has answered. It lacks \(name):\(tag), but the primary may have it. "
                        + "See: holdfast site status")
            }
        }
        let model = try await visit.inTime { try await catalog.open(version, as: caller) }
        guard isOllama else { return (try await images.image(of: model, catalog, as: caller).manifest, model) }
        let files = OllamaFiles(model.files)
        var models: [ModelFile] = []
        for file in named == nil ? files.weights(quantised: tag) : files.weights {
            let job = try kinds.job(ModelReference(name: name, version: file.sha256)) { outcome in
                if case .success = outcome { Limits.cardTime } else { .zero }
            } work: {
                let head = try model.bytes(of: file.path, in: 0..<min(file.bytes, Limits.peekedBytesMax))
                return OllamaFiles.isModel(try await ByteSource(head).collect())
            }
            if try await job.value() == true { models.append(file) }
        }
        if let file = files.choice(among: models, quantised: named == nil ? tag : nil) {
            if let image = files.image(of: file) { return (image.manifest, model) }
            throw Refusal(
                .conflict, code: "TAG_INVALID",
                "Several projectors could belong to \(file.path). Push a version in which only its own mmproj file "
                    + "has the model's name, or lies in its folder.")
        }
        guard models.isEmpty else {
            let choices = models.map { (file: ModelFile) -> String in
                let own: String? = files.image(of: file)?.manifest.digest.replacing(":", with: "-")
                return "for \(file.path), \(own ?? "none, because several projectors could belong to it")"
            }
            throw Refusal(
                .conflict, code: "TAG_INVALID",
                "\(name):\(tag) could mean several GGUF files. Pull one by its own tag: "
                    + "\(choices.joined(separator: "; ")).")
        }
        guard named != nil else { return nil }
        throw Refusal(
            .unprocessableEntity, code: "UNSUPPORTED",
            "This version has no model in one GGUF file, and ollama needs that. Convert or merge the weights with "
                + "the tools of llama.cpp, and push the result.")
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

    private static func pageSize(for visit: Visit) throws -> Int {
        guard let count = visit.query["n"].map({ Int($0) }) ?? Int.max, count >= 0 else {
            throw Refusal(
                .badRequest, code: "PAGINATION_NUMBER_INVALID", "n must be a whole number that is not negative.")
        }
        return count
    }

    /// The part of a list that `n` and `last` ask for, with a link to the rest.
    private static func page(of all: some Sequence<String>, for visit: Visit) throws -> (
        words: [String], headers: HTTPHeaders
    ) {
        let count = try pageSize(for: visit)
        let after = visit.query["last"] ?? ""
        let rest = all.filter { $0 > after }.sorted()
        let words = Array(rest.prefix(count))
        guard rest.count > count, let last = words.last else { return (words, [:]) }
        return (
            words,
            ["Link": "<\(visit.pathPrefix)\(visit.rawPath)?n=\(count)&last=\(last.percentEncoded())>; rel=\"next\""]
        )
    }
}
