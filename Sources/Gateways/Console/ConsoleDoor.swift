internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// The console: a page at `/console`, with its files and its data below `/-/console/`, which no name can begin with.
///
/// Anybody gets the files. The data needs the visitor's own token, also where models are read without one.
struct ConsoleDoor: Sendable {
    let catalog: Catalog
    private let opened = ConsoleModel.Opened()

    init(catalog: Catalog) { self.catalog = catalog }

    /// After this time without a quorum, the console shows what one node knows.
    static let quorumMilliseconds = 2_000
    /// The page runs only its own script, talks only to this server, and cannot turn a text into markup.
    private static let policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; "
        + "trusted-types 'none'"

    /// Whether the request is for the console, or is a browser's for `/`. One with an S3 signature never is.
    static func takes(_ visit: Visit) -> Bool {
        let isOfBrowser = visit.method == .GET && visit.headers["accept"].contains { $0.hasPrefix("text/html") }
        let isOurs =
            visit.path == ["console"] || visit.path == ["console", ""] || visit.path.starts(with: ["-", "console"])
        return (isOurs || isOfBrowser && visit.path == [""])
            && S3Claim(headers: visit.headers, query: visit.query) == nil
    }

    func answer(_ visit: Visit) async -> WebResponse {
        var response: WebResponse
        do {
            response = try await route(visit)
        } catch {
            response = Refusal(error).hubResponse
        }
        response.headers.add(contentsOf: [
            ("Content-Security-Policy", Self.policy), ("X-Content-Type-Options", "nosniff"),
            ("Cache-Control", "no-store"), ("Referrer-Policy", "no-referrer"),
        ])
        return response
    }

    private func route(_ visit: Visit) async throws -> WebResponse {
        func file(_ type: String, _ bytes: [UInt8]) -> WebResponse {
            WebResponse(.ok, headers: ["Content-Type": type + "; charset=utf-8"], body: ByteBuffer(bytes: bytes))
        }
        try visit.allow([.GET, .HEAD])
        if visit.path == ["console"] { return file("text/html", PackageResources.index_html) }
        // All links are relative, so that the console also works below a prefix of a proxy.
        guard visit.path[0] == "-" else {
            return WebResponse(.found, headers: ["Location": visit.path == [""] ? "console" : "../console"])
        }
        let name = visit.path.dropFirst(2).joined(separator: "/")
        switch name {
        case "style.css": return file("text/css", PackageResources.style_css)
        case "icon.svg": return file("image/svg+xml", PackageResources.icon_svg)
        case "frame.js": return file("text/javascript", PackageResources.frame_js)
        case "views.js": return file("text/javascript", PackageResources.views_js)
        case "model.js": return file("text/javascript", PackageResources.model_js)
        case "card.js": return file("text/javascript", PackageResources.card_js)
        default: break
        }
        let caller = try await visit.inTime { try await Caller(of: visit).own() }
        // Listing a large repository takes longer than other answers may.
        if name == "backups" { return try .json(try await caller.backups(named: visit.query["name"] ?? "").catalog()) }
        return try await visit.inTime { try await data(name, visit.query, as: caller) }
    }

    private func data(_ name: String, _ query: Query, as caller: Store) async throws -> WebResponse {
        let model = query["model"] ?? ""
        switch name {
        case "token": return try .json(try await caller.ownToken())
        case "overview": return try .json(try await caller.overview())
        case "hour": return .json(encoded: try await ByteBuffer(json: try await caller.vitalsOfLastHour()) { $0 })
        case "events": return try .json(try await caller.events())
        case "repositories": return try .json(try await caller.backupRepositories())
        case "models":
            return try await list(as: caller) { store, consistency in
                let models = Dictionary(grouping: try await store.models(consistency: consistency), by: \.name)
                return models.map { ModelRow(name: $0.key, $0.value) }.sorted { $0.name < $1.name }
            }
        case "mirrored": return try await list(as: caller) { try await $0.mirroredModels(consistency: $1) }
        case "versions":
            return try await list(as: caller) {
                try await $0.models(named: model, includingDeleted: true, consistency: $1).reversed()
            }
        case "rollouts": return try await list(as: caller) { try await $0.rollouts(of: model, consistency: $1) }
        case "history", "moves", "version", "card", "tensors", "comparison":
            let page = ConsoleModel(name: model, query: query, catalog: catalog, opened: opened, caller: caller)
            return try await page.answer(name)
        case "aliases": return try await list(as: caller) { try await $0.aliases(of: model, consistency: $1) }
        case "followers":
            let brief = caller.withTimeout(milliseconds: Self.quorumMilliseconds)
            return try .json(try await brief.serving(model, consistency: .stale))
        case "files", "copies":
            guard !model.isEmpty else { throw Refusal(.badRequest, "The address names no model. Add ?model=NAME.") }
            let reference = ModelReference(name: model, version: query["version"])
            if name == "copies" {
                return try .json(try await caller.copies(of: caller.resolve(reference, consistency: .stale)))
            }
            return try await list(as: caller) {
                let version = try await $0.resolve(reference, consistency: $1)
                return try await catalog.open(version, as: caller).files.map { FileRow($0) }
            }
        default: throw Refusal(.notFound, "The console has no such page. Open /console.")
        }
    }

    /// A list as `{"items": […], "isStale": false}`. It is stale at a standby, and without a quorum.
    private func list<Item: Encodable>(
        as caller: Store, _ read: (Store, ReadConsistency) async throws -> [Item]
    ) async throws -> WebResponse {
        do {
            let brief = caller.withTimeout(milliseconds: Self.quorumMilliseconds)
            return try await Self.response(try await read(brief, .linearizable), isStale: false)
        } catch let error as HoldfastError where [503, 504].contains(Refusal(error).status.code) {
            return try await Self.response(try await read(caller, .stale), isStale: true)
        }
    }

    private static func response(_ items: [some Encodable], isStale: Bool) async throws -> WebResponse {
        var body = ByteBuffer(string: #"{"isStale":\#(isStale),"items":"#)
        body.writeImmutableBuffer(try await ByteBuffer(json: items) { $0 })
        body.writeString("}")
        return .json(encoded: body)
    }
}

private struct ModelRow: Encodable {
    var name: String
    var versions: Int
    var latest: ModelVersion?
    var aliases: [String]

    init(name: String, _ all: [ModelVersion]) {
        (self.name, versions, latest) = (name, all.count, all.first(where: \.isLatest))
        aliases = all.flatMap { version in version.aliases.map { "\($0) → \(version.version)" } }.sorted()
    }
}

private struct FileRow: Encodable {
    var path: String
    var bytes: UInt64
    var sha256: String
    var isMarked: Bool

    init(_ file: ModelFile) { (path, bytes, sha256, isMarked) = (file.path, file.bytes, file.sha256, file.isMarked) }
}
