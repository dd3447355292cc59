internal import Primitives
internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1

/// The Hugging Face Hub. A repository is a model, its branches are aliases, and its tags are tags and the names of versions.
///
/// This type answers the reads, and passes the rest to `HubUploads`.
struct HubDoor: Sendable {
    var catalog: Catalog
    let uploads: HubUploads
    let pullThrough: PullThrough
    /// Nil without an upstream.
    let dataSets: DataSets?
    /// The cards of whole versions, by their models and roots.
    private let cards = SharedWork<String, ModelCard>()
    private let downloads = OpenDownloads(refusesResumes: true)

    /// Answers any request that is for no other door.
    func answer(_ visit: Visit) async -> WebResponse {
        do {
            if let response = try await dataSets?.answer(visit) { return response }
            if let address = HubAddress(download: visit.path) {
                return try await door(for: address, visit).download(address, visit)
            }
            if let written = try await uploads.answer(visit) { return written }
            guard let address = HubAddress(api: visit.path) else { return try await read(visit) }
            return try await door(for: address, visit).read(visit)
        } catch {
            var refusal = Refusal(error)
            // Hub clients send an ID with each request, and show the one of the answer in their errors.
            let id = String(visit.headers.first(name: "X-Amzn-Trace-Id")?.percentEncoded().prefix(64) ?? "")
            if !id.isEmpty { refusal.headers.add(name: "X-Request-Id", value: id) }
            // The path stays out of the log, because that of an upload has a secret in it.
            visit.logger.log(
                level: [500, 502].contains(refusal.status.code) ? .warning : .debug, "A request to the Hub failed.",
                metadata: [
                    "status": "\(refusal.status.code)", "reason": "\(refusal.loggedMessage)", "request": "\(id)",
                ])
            return refusal.hubResponse
        }
    }

    /// This door, or one with a stale catalog if the cluster has no quorum and the address names what cannot change.
    private func door(for address: HubAddress, _ visit: Visit) async throws -> HubDoor {
        let word = HubRevision.word(of: address.revision)
        guard word != HubRevision.main, address.rest.first != "auth-check" else { return self }
        return try await visit.inTime {
            let asking = try await Caller(of: visit)
            let stale: HubDoor? = try await catalog.withoutQuorum(for: address.name, as: asking.lister) { stale in
                var door = self
                door.catalog = stale
                let caller = try await asking.reader(of: address.name, in: stale)
                let found = try await door.snapshot(of: address.name, at: address.revision, visit, as: caller)
                return word == found.commit && found.version?.aliases.contains(word) != true
                    || word == found.version?.version
                    ? door : nil
            }
            return stale ?? self
        }
    }

    private func download(_ address: HubAddress, _ visit: Visit) async throws -> WebResponse {
        let caller = try await visit.reader(of: address.name, in: catalog)
        try visit.allow([.GET, .HEAD])
        let snapshot = try await snapshot(of: address.name, at: address.revision, visit, as: caller)
        guard let file = snapshot.files.file(at: address.path) else { throw Self.lacks("file", address, snapshot) }
        let asked = visit.headers.first(name: "Range")
        if let asked, let model = snapshot.holder {
            try await visit.inTime { try await model.requireSoundStart(of: file, range: asked) }
        }
        var answer: OpenDownloads.Answer?
        // A version or an alias may only look like a commit ID, such as one that is named after a commit of the code.
        let commit = snapshot.version?.commit ?? snapshot.commit
        if address.revision != commit, visit.method == .GET {
            answer = try await downloads.admit(
                visit.headers, to: file, of: snapshot, at: address.name, address.revision,
                advice: "ask for the commit \(commit)", in: catalog, as: caller)
        }
        let resumed = pullThrough.fetches(resumedBy: asked, of: file, isWhole: snapshot.version != nil)
        let isDoubted = try await pullThrough.doubts.check(file, of: snapshot, range: asked)
        var headers: HTTPHeaders = ["X-Repo-Commit": snapshot.commit, "ETag": "\"\(file.etag)\""]
        // Hub clients download from `Location`, and check only the size. It names the commit, so that a client never
        // mixes two versions if the branch moves.
        if visit.method == .HEAD, address.revision != snapshot.commit, visit.knowsOrigin {
            let path = file.path.percentEncoded(keeping: "/")
            headers.add(
                name: "Location", value: "\(visit.origin)/\(address.fullName)/resolve/\(snapshot.commit)/\(path)")
        }
        return try await .file(bytes: file.bytes, headers: headers, for: visit) { [answer] range in
            var source = resumed.reduce(try await snapshot.open(file, range)) { $1.holding($0, range) }
            if isDoubted { source = pullThrough.doubts.holding(source, range, of: file) }
            return answer.map { downloads.noting(source, range, of: $0) } ?? source
        }
    }

    private func read(_ visit: Visit) async throws -> WebResponse {
        let asking = try await visit.inTime { try await Caller(of: visit) }
        func reader(of name: String) async throws -> Store {
            try await visit.inTime { try await asking.reader(of: name, in: catalog) }
        }
        let route = visit.path.filter { !$0.isEmpty }
        if route == ["api", "whoami-v2"] { return try await whoami(visit, as: try asking.own()) }
        if route == ["api", "models"] { return try await models(visit, for: asking) }
        guard var address = HubAddress(api: visit.path) else { throw Self.unknown(route) }
        // Only uploads have that action, so this is a model of that name.
        if address.rest == ["settings"], !address.name.contains("/") {
            (address.name, address.rest) = (address.name + "/settings", [])
        }
        let caller = try await reader(of: address.name)
        // `secret/discussions` may be a route of the pushed model `secret`. Then it must not go upstream.
        if let short = address.shortName {
            try await visit.inTime { [name = address.name] in
                guard try await catalog.home(of: short, as: caller)?.wasPushed != false else { return }
                guard try await exists(name, as: caller) else { throw Self.unknown(route) }
            }
        }
        do {
            return try await read(address, visit, as: caller)
        } catch let refusal as Refusal where refusal.code == "RepoNotFound" && address.rest.count == 1 {
            // The action may be the second part of a name, as in `org/refs`.
            (address.name, address.rest) = ("\(address.name)/\(address.rest[0])", [])
            let caller = try await reader(of: address.name)
            guard try await visit.inTime({ [address] in try await exists(address.name, as: caller) }) else {
                throw refusal
            }
            return try await read(address, visit, as: caller)
        }
    }

    private func read(_ address: HubAddress, _ visit: Visit, as caller: Store) async throws -> WebResponse {
        let (name, action) = (address.name, address.rest.first ?? "revision")
        guard ["revision", "tree", "paths-info", "refs", "commits", "auth-check"].contains(action) else {
            throw Self.unknown(visit.path)
        }
        try visit.allow(action == "paths-info" ? [.POST] : [.GET, .HEAD])
        if action == "refs" { return try await refs(of: name, visit, as: caller) }
        let snapshot = try await snapshot(
            of: name, at: action == "auth-check" ? "main" : address.revision, visit, as: caller)
        switch action {
        case "tree":
            guard let nodes = snapshot.nodes(in: address.path, recursively: visit.query.isOn("recursive")) else {
                throw Self.lacks("folder", address, snapshot)
            }
            return try await list(nodes, of: snapshot, expanded: visit.query.isOn("expand"), visit, as: caller)
        case "paths-info":
            return try await paths(of: snapshot, visit, as: caller)
        case "commits":
            return try await commits(through: snapshot, visit, as: caller)
        case "auth-check":
            if address.rest.count > 1, try await !mayPush(snapshot.version?.name ?? name, visit, as: caller) {
                throw Refusal(.forbidden, "Writing to \(name) needs a token of your own that may push it.")
            }
            return WebResponse(.ok)
        default:
            let card = await card(of: snapshot, visit)
            let model = HubModel(name, commit: snapshot.commit, milliseconds: snapshot.milliseconds, card: card)
            return .json(encoded: try await model.encoded(with: snapshot.files, withBlobs: visit.query.isOn("blobs")))
        }
    }

    // MARK: Finding

    /// What a revision means. Throws `RepoNotFound` or `RevisionNotFound` only if the cluster has said so.
    func snapshot(of name: String, at revision: String, _ visit: Visit, as caller: Store) async throws -> HubSnapshot {
        let before = catalog.standbyReads
        var found = try await resolve(name, at: revision, visit, as: caller)
        found.mayBeFromStandby = catalog.standbyReads != before
        let word = HubRevision.word(of: revision)
        if found.mayBeFromStandby, word != found.commit, let token = try visit.token() {
            uploads.premises.noteStandby(
                answering: found.commit, for: Branch.ID(token: token.id, model: name.lowercased(), branch: word))
        }
        if catalog.isStale { found.mayBeFromStandby = true }
        return found
    }

    private func resolve(_ name: String, at revision: String, _ visit: Visit, as caller: Store) async throws
        -> HubSnapshot
    {
        let (word, headBy) = (HubRevision.word(of: revision), NIODeadline.now() + TimeAmount(Limits.lookTime))
        return try await visit.inTime {
            if let found = try await catalog.pushedVersion(of: name, knownAs: revision, as: caller) {
                return try await catalog.snapshot(of: found, as: caller)
            }
            // A repository that the caller has just made stores nothing, and is not the upstream's.
            let made = try await uploads.newBranches(of: name, in: catalog, for: visit, as: caller)
            let isNew = made.contains(HubRevision.main)
            var known = try await catalog.history(of: name, as: caller)
            if known == nil, !catalog.isStale, pullThrough.upstream?.isPublic == true {
                let isSure = try await pullThrough.openIfPublic(name)
                known = try await catalog.history(of: name, as: caller)
                guard isSure || known != nil else {
                    throw Refusal(
                        .serviceUnavailable,
                        "The token may read \(name) only if it is public, and the upstream cannot say now. Try again later."
                    )
                }
            }
            guard let history = known else { throw Refusal.noModel(name) }
            if let found = try await snapshot(at: revision, in: history, fetches: !isNew, headBy: headBy, as: caller) {
                return found
            }
            if made.contains(word) || !made.isEmpty && word == HubUploads.emptyCommit { return .empty }
            // A client goes on with the commit ID that an empty `main` has given it.
            if [HubRevision.main, HubUploads.emptyCommit].contains(HubRevision.spelling(of: revision)),
                history.version(at: HubRevision.main) == nil, try await catalog.hasEmptyMain(history, as: caller)
            {
                return .empty
            }
            let isThere =
                history.wasPushed ? word != HubRevision.main && !history.visible.isEmpty : history.home.fetched != nil
            throw isNew || isThere ? Refusal.noRevision(revision, of: name) : Refusal.noModel(name)
        }
    }

    /// A commit ID of the upstream holds even after somebody has pushed the name. Then come the model's own names and
    /// refs, and then the upstream's. Nil if the model has no such revision.
    private func snapshot(
        at revision: String, in history: History, fetches: Bool, headBy: NIODeadline, as caller: Store
    ) async throws -> HubSnapshot? {
        let spelling = HubRevision.spelling(of: revision)
        var held: PullThrough.Held?
        if Catalog.isCommit(spelling), let mirror = history.mirror {
            held = try await FetchedModel(mirror, store: caller, catalog: catalog).holder(of: spelling).map {
                ($0, history)
            }
        }
        if held == nil {
            held = try await catalog.ownVersion(at: revision, in: history, as: caller).map { ($0, history) }
        }
        if held == nil, fetches { held = try await pullThrough.commit(at: spelling, in: history, catalog, for: caller) }
        // The upstream may just have said that the name is an old one of an imported model.
        if let learnt = held?.history, learnt.name != history.name {
            held = try await catalog.ownVersion(at: revision, in: learnt, as: caller).map { ($0, learnt) } ?? held
        }
        guard let (found, history) = held else { return nil }
        var snapshot: HubSnapshot
        let record = found.fetchedCommit == nil ? nil : history.mirror?.record
        try record?.requireUnblocked(found.fetchedCommit, of: history.asked)
        if found.isPartial {
            snapshot = try await pullThrough.snapshot(of: found, in: history, catalog, for: caller, headBy: headBy)
        } else {
            catalog.remember(found)
            snapshot = try await catalog.snapshot(of: found, as: caller)
            // Clients look for the files under the commit that they have asked for.
            if Catalog.isCommit(spelling) { snapshot.commit = spelling }
        }
        if let card = record?.card, !card.isEmpty { snapshot.card = ModelCard(labels: card) }
        return snapshot
    }

    private func exists(_ name: String, as caller: Store) async throws -> Bool {
        try await catalog.version(of: name, nil, as: caller) != nil
    }

    /// What the model is for, as far as that can be read in time.
    func card(of snapshot: HubSnapshot, _ visit: Visit) async -> ModelCard {
        await visit.extra("the task of a model") { try await card(of: snapshot) } ?? snapshot.card
    }

    func card(of snapshot: HubSnapshot) async throws -> ModelCard {
        // More files of a fetched commit may come, and the upstream may change its word.
        guard let version = snapshot.version, !version.isFetched else { return try await ModelCard(of: snapshot) }
        let job = try cards.job("\(version.name) \(version.root) \(version.revision)") { outcome in
            if case .success = outcome { Limits.cardTime } else { .zero }
        } work: {
            try await ModelCard(of: snapshot)
        }
        guard let card = try await job.value() else { throw CancellationError() }
        return card
    }

    // MARK: Refusals

    /// Clients remember this for the commit, and do not ask again.
    private static func lacks(_ kind: String, _ address: HubAddress, _ snapshot: HubSnapshot) -> Refusal {
        Refusal(
            .notFound, code: "EntryNotFound",
            "\(address.name) has no \(kind) '\(address.path)' at \(address.revision).",
            headers: ["X-Repo-Commit": snapshot.commit])
    }

    private static func unknown(_ route: [String]) -> Refusal {
        let kind = route.first == "api" ? route.dropFirst().first : route.first
        guard ["datasets", "spaces", "kernels", "buckets"].contains(kind) else {
            return Refusal(.notFound, "Holdfast does not have this route of the Hub.")
        }
        return Refusal(
            .notFound, code: "RepoNotFound",
            "Holdfast keeps only models. With --upstream, a gateway passes on the files and history of data sets.")
    }
}

extension Visit {
    /// Throws a 405 for any other method.
    func allow(_ methods: [HTTPMethod]) throws {
        guard !methods.contains(method) else { return }
        let allowed = methods.map(\.rawValue).joined(separator: ", ")
        throw Refusal(.methodNotAllowed, "This route takes only \(allowed).", headers: ["Allow": allowed])
    }
}
