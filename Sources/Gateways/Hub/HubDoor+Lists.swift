internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

// The listings of the Hub. Only the list of models has pages: llama.cpp reads no second page of a tree.
extension HubDoor {
    /// Entries of a tree. `expanded` gives each one the snapshot's commit as its last.
    func list(_ nodes: [HubSnapshot.Node], of snapshot: HubSnapshot, expanded: Bool) async throws -> WebResponse {
        let title = String(snapshot.message.prefix { !$0.isNewline })
        let last = expanded ? HubCommit(snapshot.commit, message: title, milliseconds: snapshot.milliseconds) : nil
        return .json(
            encoded: try await ByteBuffer(json: nodes) { HubEntry($0, commit: snapshot.commit, lastCommit: last) })
    }

    /// The entries for those paths of the body that exist. The body is a form, or JSON.
    func paths(of snapshot: HubSnapshot, _ visit: Visit) async throws -> WebResponse {
        struct Question: Decodable {
            var paths: [String]
            var expand: Bool?
        }
        let question: Question
        if visit.headers.first(name: "Content-Type")?.lowercased().hasPrefix("application/json") == true {
            question = try await visit.json(Question.self)
        } else {
            let form = try Query(String(buffer: try await visit.request.body.collect(upTo: Limits.jsonBytesMax)))
            question = Question(paths: form.all("paths"), expand: form.isOn("expand"))
        }
        var seen = Set<[UInt8]>()
        let nodes = question.paths.filter { seen.insert(Array($0.utf8)).inserted }.compactMap { snapshot.node(at: $0) }
        return try await list(nodes, of: snapshot, expanded: question.expand == true)
    }

    /// The versions that were published up to a snapshot, newest first.
    func commits(
        of name: String, through snapshot: HubSnapshot, _ visit: Visit, as caller: Store
    ) async throws -> WebResponse {
        guard let last = snapshot.version else {
            let only = HubCommit(snapshot.commit, message: snapshot.message, milliseconds: snapshot.milliseconds)
            return try .json(snapshot.commit == HubUploads.emptyCommit ? [] : [only])
        }
        let versions = try await visit.inTime { try await catalog.versions(of: name, as: caller) }
        // A tag is a second version with a name and the same content. It is no commit of its own.
        var seen = Set<String>()
        let history = versions.filter { $0.revision <= last.revision }.sorted { $0.revision < $1.revision }
            .filter { seen.insert($0.commit).inserted || UInt64($0.version) != nil }
        let commits = Array(history.reversed().drop { $0.commit != last.commit })
        return .json(
            encoded: try await ByteBuffer(json: commits) { version in
                let message = version.message.isEmpty ? "Version \(version.version)" : version.message
                return HubCommit(version.commit, message: message, milliseconds: version.publishedMilliseconds)
            })
    }

    /// One page of the models that the caller may read, each at its branch `main`.
    func models(_ visit: Visit, as caller: Store) async throws -> WebResponse {
        try visit.allow([.GET, .HEAD])
        let query = visit.query
        guard let limit = Int(query["limit"] ?? "\(Int.max)"), let start = Int(query["cursor"] ?? "0"), limit > 0,
            start >= 0
        else { throw Refusal(.badRequest, "'limit' must be a number above 0, and 'cursor' must come from a link.") }
        let isFull = query.isOn("full") || (query.all("expand") + query.all("expand[]")).contains("siblings")
        let all = try await visit.inTime { try await catalog.versions(as: caller) }
        let rest = Self.mains(among: all, matching: query).dropFirst(start)
        let page = rest.prefix(min(limit, isFull ? Limits.fullModelsPageMax : Limits.modelsPageMax))
        var json = ByteBuffer(string: "[")
        for version in page {
            if json.readableBytes > 1 { json.writeString(",") }
            let model = HubModel(version.name, commit: version.commit, milliseconds: version.publishedMilliseconds)
            if isFull {
                let files = try await visit.inTime { try await catalog.snapshot(of: version, as: caller).files }
                json.writeImmutableBuffer(try await model.encoded(with: files, withBlobs: false))
            } else {
                json.writeImmutableBuffer(try ByteBuffer(json: model))
            }
        }
        json.writeString("]")
        guard page.count < rest.count else { return .json(encoded: json) }
        let kept = query.items.filter { $0.name != "cursor" }
            .map { "\($0.name.percentEncoded())=\($0.value.percentEncoded())&" }.joined()
        let next = "\(visit.origin)/api/models?\(kept)cursor=\(page.endIndex)"
        return .json(encoded: json, headers: ["Link": "<\(next)>; rel=\"next\""])
    }

    private static func mains(among versions: [ModelVersion], matching query: Query) -> [ModelVersion] {
        // No model has tags, so none has the tag that is asked for.
        guard query["filter"] == nil, query["pipeline_tag"] == nil else { return [] }
        let words = (query["search"] ?? "").lowercased().split(separator: " ")
        let start = query["author"].flatMap { $0.isEmpty ? nil : $0.lowercased() + "/" } ?? ""
        let mains: [ModelVersion] = Dictionary(grouping: versions, by: \.name).compactMap { name, own in
            let name = name.lowercased()
            guard name.hasPrefix(start), words.allSatisfy({ name.contains($0) }) else { return nil }
            return own.first { $0.version == "main" || $0.aliases.contains("main") } ?? own.newest
        }
        guard ["lastModified", "createdAt"].contains(query["sort"]) else { return mains.sorted { $0.name < $1.name } }
        let oldestFirst = mains.sorted { ($0.revision, $0.name) < ($1.revision, $1.name) }
        return query["direction"] == "1" ? oldestFirst : oldestFirst.reversed()
    }

    // MARK: The caller

    /// The name of the token that the caller reads with.
    func whoami(_ visit: Visit, as caller: Store) async throws -> WebResponse {
        try visit.allow([.GET, .HEAD])
        let token = try await visit.inTime { try await caller.ownToken() }
        // Few tokens may look at roles. The Hub's role is only shown, so one that is not built in counts as writing.
        let mayWrite = try visit.token() != nil && !["reader", "operator", "backup"].contains(token?.role)
        return try .json(HubUser(token?.name ?? "holdfast", mayWrite: mayWrite))
    }

    /// Whether the caller has a token of its own that may push this model.
    func mayPush(_ name: String, _ visit: Visit, as caller: Store) async throws -> Bool {
        guard let token = try visit.token() else { return false }
        return try await visit.inTime {
            try await catalog.read(as: caller) {
                try await $0.checkAccess(of: token.id, to: "push", on: name, consistency: $1).isAllowed
            }
        }
    }
}
