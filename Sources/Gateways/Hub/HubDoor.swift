internal import Primitives
internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1

/// The Hugging Face Hub. A repository is a model, its branches are aliases, and its tags are versions.
///
/// This type answers the reads, and passes the rest to `HubUploads`.
struct HubDoor: Sendable {
    let catalog: Catalog
    let uploads: HubUploads
    let pullThrough: PullThrough

    /// Answers any request that is for no other door.
    func answer(_ visit: Visit) async -> WebResponse {
        do {
            if let address = HubAddress(download: visit.path) { return try await download(address, visit) }
            if let response = try await uploads.answer(visit) { return response }
            return try await read(visit, as: try await visit.inTime { try await visit.reader() })
        } catch {
            let refusal = Refusal(error)
            // The path stays out of the log, because that of an upload has a secret in it.
            // The message may have a client's line breaks, and an embedder's log may not escape them.
            let reason = refusal.message.percentEncoded(keeping: " !\"#$&'()*+,/:;=?@[]")
            visit.logger.log(
                level: [500, 502].contains(refusal.status.code) ? .warning : .debug, "A request to the Hub failed.",
                metadata: ["status": "\(refusal.status.code)", "reason": "\(reason)"])
            return refusal.hubResponse
        }
    }

    private func download(_ address: HubAddress, _ visit: Visit) async throws -> WebResponse {
        let caller = try await visit.inTime { try await visit.reader() }
        try visit.allow([.GET, .HEAD])
        let snapshot = try await snapshot(of: address.name, at: address.revision, visit, as: caller)
        guard let file = snapshot.files.file(at: address.path) else { throw Self.lacks("file", address, snapshot) }
        return try await .file(
            bytes: file.bytes, headers: ["X-Repo-Commit": snapshot.commit, "ETag": "\"\(file.etag)\""], for: visit
        ) { try await snapshot.open(file, $0) }
    }

    private func read(_ visit: Visit, as caller: Store) async throws -> WebResponse {
        let route = visit.path.filter { !$0.isEmpty }
        if route == ["api", "whoami-v2"] { return try await whoami(visit, as: caller) }
        if route == ["api", "models"] { return try await models(visit, as: caller) }
        guard var address = HubAddress(api: visit.path) else { throw Self.unknown(route) }
        do {
            return try await read(address, visit, as: caller)
        } catch let refusal as Refusal where refusal.code == "RepoNotFound" && address.rest.count == 1 {
            // The action may be the second part of a name, as in `org/refs`.
            (address.name, address.rest) = ("\(address.name)/\(address.rest[0])", [])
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
        let snapshot = try await snapshot(
            of: name, at: action == "auth-check" ? "main" : address.revision, visit, as: caller)
        switch action {
        case "tree":
            guard let nodes = snapshot.nodes(in: address.path, recursively: visit.query.isOn("recursive")) else {
                throw Self.lacks("folder", address, snapshot)
            }
            return try await list(nodes, of: snapshot, expanded: visit.query.isOn("expand"))
        case "paths-info":
            return try await paths(of: snapshot, visit)
        case "refs":
            let versions = try await visit.inTime { try await catalog.versions(of: name, as: caller) }
            return try .json(HubRefs(main: snapshot.commit, versions: versions))
        case "commits":
            return try await commits(of: name, through: snapshot, visit, as: caller)
        case "auth-check":
            if address.rest.count > 1, try await !mayPush(name, visit, as: caller) {
                throw Refusal(.forbidden, "Writing to \(name) needs a token of your own that may push it.")
            }
            return WebResponse(.ok)
        default:
            let model = HubModel(name, commit: snapshot.commit, milliseconds: snapshot.milliseconds)
            return .json(encoded: try await model.encoded(with: snapshot.files, withBlobs: visit.query.isOn("blobs")))
        }
    }

    // MARK: Finding

    /// What a revision means. Throws `RepoNotFound` or `RevisionNotFound` only if the cluster has said so.
    func snapshot(of name: String, at revision: String, _ visit: Visit, as caller: Store) async throws -> HubSnapshot {
        guard Names.isModel(name) else { throw Refusal.noModel(name) }
        return try await visit.inTime {
            var found = try await catalog.version(of: name, knownAs: revision, as: caller)
            // A repository that the caller has just made stores nothing, and is not the upstream's.
            let isNew = found == nil ? await uploads.isNew(name, for: visit) : false
            if !isNew, found?.isFetched != false,
                let fetched = try await pullThrough.snapshot(of: name, at: revision, for: caller)
            {
                return fetched
            }
            if found == nil { found = try await catalog.version(of: name, withCommit: revision, as: caller) }
            if let found {
                var snapshot = try await catalog.snapshot(of: found, as: caller)
                // Clients look for the files under the commit that they have asked for.
                if Catalog.isCommit(revision) { snapshot.commit = revision }
                return snapshot
            }
            if isNew, ["main", HubUploads.emptyCommit].contains(revision) {
                return HubSnapshot(
                    commit: HubUploads.emptyCommit, milliseconds: 0, files: [],
                    open: { _, _ in ByteSource(next: { nil }) })
            }
            let isThere = revision == "main" ? false : try await exists(name, as: caller)
            throw isNew || isThere ? Refusal.noRevision(revision, of: name) : Refusal.noModel(name)
        }
    }

    private func exists(_ name: String, as caller: Store) async throws -> Bool {
        try await catalog.version(of: name, nil, as: caller) != nil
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
        return Refusal(.notFound, code: "RepoNotFound", "Holdfast has only models. It has no datasets and no spaces.")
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
