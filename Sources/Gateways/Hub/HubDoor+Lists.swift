internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

// The listings of the Hub. Only the list of models has pages: llama.cpp reads no second page of a tree.
extension HubDoor {
    /// Entries of a tree. `expanded` adds the commit that has last changed each one, where that is known.
    func list(_ nodes: [HubSnapshot.Node], of snapshot: HubSnapshot, expanded: Bool, _ visit: Visit, as caller: Store)
        async throws -> WebResponse
    {
        let last =
            expanded
            ? await visit.extra("the last commits") { try await lastCommits(of: nodes, in: snapshot, as: caller) } : nil
        return .json(
            encoded: try await ByteBuffer(json: Array(nodes.indices)) {
                HubEntry(nodes[$0], commit: snapshot.commit, lastCommit: last?[$0])
            })
    }

    /// The entries for those paths of the body that exist. The body is a form, or JSON.
    func paths(of snapshot: HubSnapshot, _ visit: Visit, as caller: Store) async throws -> WebResponse {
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
        return try await list(nodes, of: snapshot, expanded: question.expand == true, visit.renewed(), as: caller)
    }

    /// The branches and tags of a model, which need not have a `main`.
    func refs(of name: String, _ visit: Visit, as caller: Store) async throws -> WebResponse {
        let main: Result<String, Refusal>
        do {
            main = .success(try await snapshot(of: name, at: HubRevision.main, visit, as: caller).commit)
        } catch let refusal as Refusal where refusal.status == .notFound {
            main = .failure(refusal)
        }
        return try await visit.inTime {
            guard let history = try await catalog.history(of: name, as: caller) else { throw Refusal.noModel(name) }
            let isMirrored = !history.wasPushed && history.home.fetched != nil
            if history.visible.isEmpty, !isMirrored { _ = try main.get() }
            let theirs = try await pullThrough.refs(in: history, withPullRequests: visit.query.isOn("include_prs"))
            let empty = try await uploads.newBranches(of: name, in: catalog, for: visit, as: caller)
            let kept = theirs == nil ? try await pullThrough.keptRefs(in: history, for: caller) : []
            return try .json(
                HubRefs(main: try? main.get(), history, empty: empty, upstream: theirs, kept: kept))
        }
    }

    /// One page of the models that the caller may read, each at its branch `main`.
    func models(_ visit: Visit, for asking: Caller) async throws -> WebResponse {
        try visit.allow([.GET, .HEAD])
        let query = visit.query
        guard let limit = Int(query["limit"] ?? "\(Int.max)"), let skipped = Int(query["cursor"] ?? "0"), limit > 0,
            skipped >= 0
        else { throw Refusal(.badRequest, "'limit' must be a number above 0, and 'cursor' must come from a link.") }
        let isFull = query.isOn("full") || (query.all("expand") + query.all("expand[]")).contains("siblings")
        let tags = query.all("filter") + query.all("pipeline_tag")
        let count = min(limit, isFull || !tags.isEmpty ? Limits.fullModelsPageMax : Limits.modelsPageMax)
        let isByTime = ["lastModified", "createdAt"].contains(query["sort"])
        var (found, readers) = ([NamedVersion](), [String: Store]())
        for view in asking.views {
            let models = try await visit.inTime {
                try await catalog.models(
                    from: query["after"].map { $0 + "\0" } ?? "",
                    count: isByTime ? .max : min(skipped, .max / 2) + count + 1, as: view.lister
                ) { view.sees($0.version.name) && Self.isListed($0, by: query) }
            }
            for named in models where readers[named.version.name] == nil {
                readers[named.version.name] = view.lister
                found.append(named)
            }
        }
        found.sort { $0.version.name < $1.version.name }
        if isByTime { found.sort { ($0.version.revision < $1.version.revision) == (query["direction"] == "1") } }
        let rest = found.dropFirst(skipped)
        let page = rest.prefix(count)
        var json = ByteBuffer(string: "[")
        for named in page {
            let version = named.version
            var snapshot = HubSnapshot.empty
            if Self.isMain(named) {
                (snapshot.commit, snapshot.milliseconds) = (version.commit, version.publishedMilliseconds)
            }
            if Self.isMain(named), isFull || !tags.isEmpty, let caller = readers[version.name] {
                snapshot = try await visit.inTime { try await catalog.snapshot(of: version, as: caller) }
                // A filter must not leave out a model only because its card is late.
                snapshot.card =
                    tags.isEmpty
                    ? await card(of: snapshot, visit)
                    : try await visit.inTime { [snapshot] in try await self.card(of: snapshot) }
            }
            let card = snapshot.card
            guard tags.allSatisfy({ card.tags.contains($0) || $0 == card.task || $0 == card.library }) else { continue }
            if json.readableBytes > 1 { json.writeString(",") }
            let model = HubModel(version.name, commit: snapshot.commit, milliseconds: snapshot.milliseconds, card: card)
            json.writeImmutableBuffer(
                isFull ? try await model.encoded(with: snapshot.files, withBlobs: false) : try ByteBuffer(json: model))
        }
        json.writeString("]")
        guard page.count < rest.count, let last = page.last else { return .json(encoded: json) }
        let kept = query.items.filter { !["cursor", "after"].contains($0.name) }
            .map { "\($0.name.percentEncoded())=\($0.value.percentEncoded())&" }.joined()
        let place = isByTime ? "cursor=\(page.endIndex)" : "after=\(last.version.name.percentEncoded())"
        return .json(encoded: json, headers: ["Link": "<\(visit.origin)/api/models?\(kept)\(place)>; rel=\"next\""])
    }

    private static func isMain(_ named: NamedVersion) -> Bool { [HubRevision.main, "latest"].contains(named.word) }

    private static func isListed(_ named: NamedVersion, by query: Query) -> Bool {
        let name = named.version.name.lowercased()
        let start = query["author"].flatMap { $0.isEmpty ? nil : $0.lowercased() + "/" } ?? ""
        return !query.isOn("gated")
            && (isMain(named) || named.version.origin.kind == .branch)
            && name.hasPrefix(start)
            && (query["search"] ?? "").lowercased().split(separator: " ").allSatisfy { name.contains($0) }
    }

    // MARK: The caller

    /// The name of the token that the caller reads with.
    func whoami(_ visit: Visit, as caller: Store) async throws -> WebResponse {
        try visit.allow([.GET, .HEAD])
        let token = try await visit.inTime { try await caller.ownToken() }
        // Few tokens may look at roles. The Hub's role is only shown, so one that is not built in counts as writing.
        let mayWrite = !["reader", "operator", "backup"].contains(token?.role)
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
