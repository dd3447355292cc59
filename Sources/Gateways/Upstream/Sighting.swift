internal import Primitives
internal import Holdfast

/// What the upstream has said about one revision of a model.
struct Sighting: Sendable {
    let commit: Upstream.Commit
    let revision: String
    /// The cluster's revision before the upstream was asked.
    let askedAt: Revision
    /// The model that keeps the commit.
    private(set) var model: String

    /// Asks the upstream what a revision names now.
    init(of history: History, at revision: String, in upstream: Upstream, _ catalog: Catalog, _ store: Store)
        async throws
    {
        let name = try await history.upstreamName(at: upstream, catalog, store)
        let commit = try await upstream.commit(of: name, at: revision)
        // A redirect must not take a name of ours either.
        if commit.name != name { try await upstream.requireForeign(commit.name, to: store, ifHidden: true) }
        if let own = history.mirror?.record.upstreamName,
            ![name, commit.name].contains(where: { $0.lowercased() == own.lowercased() })
        {
            throw HoldfastError(
                .preconditionFailed,
                "\(name) was another name of \(own), and now means \(commit.name) at the upstream. To fetch that model, "
                    + "import it under another name with --as.")
        }
        (self.commit, self.revision, askedAt, model) = (commit, revision, history.home.revision, history.name)
    }

    /// Keeps the listing and the ref, and lets both the name that was asked for and the upstream's own name mean one
    /// model. It keeps nothing of a commit that is blocked.
    ///
    /// - Parameter onlyIfPublic: keeps nothing of a model that is not public.
    mutating func keep(
        for history: History, from upstream: Upstream, _ catalog: Catalog, _ store: Store, onlyIfPublic: Bool = false
    ) async throws {
        let (seen, asked, own) = (self, history.asked, commit.name)
        func keep(in name: String) async throws {
            let imports = name == history.mirror?.name ? history.mirror?.imports ?? [] : []
            let model = FetchedModel(name: name, store: store, catalog: catalog, imports: imports)
            guard try await seen.keep(in: model, from: upstream, onlyIfPublic: onlyIfPublic) else { return }
            for other in Set([asked, own]) where other.lowercased() != name.lowercased() {
                guard let home = try await catalog.home(of: other, as: store), !home.wasPushed, home.fetched == nil
                else { continue }
                _ = try await Self.isAllowed { try await store.changeMirror(of: other, [.sameAs(name)]) }
            }
        }
        if history.home.fetched == nil, own != asked {
            let home = try await catalog.home(of: own, as: store)
            let ownModel = FetchedModel(name: home?.fetched ?? own, store: store, catalog: catalog)
            let record = home == nil ? MirrorRecord() : try await ownModel.state().record
            // An old name must not lead round a block.
            try record.requireUnblocked(commit.sha, of: own)
            // The upstream's letter case counts for a new model, so that the first reader does not choose it.
            let isRespelt = own.lowercased() == asked.lowercased() && !upstream.isForImport
            // The model of that name may be one that has moved away.
            if let home, !home.wasPushed, home.fetched != nil || isRespelt,
                (record.upstreamName ?? own).lowercased() == own.lowercased(),
                try await Self.isAllowed({ try await keep(in: ownModel.name) }),
                try await catalog.home(of: asked, as: store)?.fetched == ownModel.name
            {
                model = ownModel.name
                return
            }
        }
        do {
            try await keep(in: model)
        } catch let error as HoldfastError where error.code == .preconditionFailed && history.home.fetched == nil {
            // Another reader may have begun the model under another name meanwhile.
            guard let begun = try await catalog.home(of: asked, as: store)?.fetched, begun != model else { throw error }
            try await keep(in: begun)
            model = begun
        }
    }

    /// Returns whether the commit is kept.
    private func keep(in model: FetchedModel, from upstream: Upstream, onlyIfPublic: Bool) async throws -> Bool {
        let state = try await model.state()
        let record = state.record
        guard !record.isBlocked(commit.sha) else { return false }
        let (listing, entry) = try await model.listing(of: commit, from: upstream)
        var isPublic = upstream.isPublic && !commit.isRestricted
        if isPublic, entry == nil || !record.isPublic {
            isPublic = try await upstream.givesAnybody(listing, of: commit.name, and: state.unprovenCommits)
        }
        guard isPublic || !onlyIfPublic else { return false }
        if record.isPublic, !isPublic { try await model.store.changeMirror(of: model.name, [.markPrivate]) }
        if entry == nil { try await model.keep(listing) }
        var changes: [MirrorChange] = []
        if isPublic, !record.isPublic { changes.append(.markPublic(commits: state.unprovenCommits)) }
        if !Catalog.isCommit(revision), record.ref(for: revision)?.commit != commit.sha {
            changes.append(.point(revision: revision, commit: commit.sha, askedAt: askedAt))
        }
        // A stranger's pull request must not say what the model is for.
        let card = revision == HubRevision.main || record.upstreamName == nil ? commit.card.labels : record.card
        if record.upstreamName != commit.name || record.card != card {
            changes.append(.describe(upstreamName: commit.name, card: card))
        }
        if !changes.isEmpty { try await model.store.changeMirror(of: model.name, changes) }
        // Other commits may have brought its files.
        try await model.advanceRefs(to: listing)
        return true
    }

    /// False if a right, a policy or a quota forbids the write. The two names are two models then.
    private static func isAllowed(_ write: () async throws -> Void) async throws -> Bool {
        do {
            try await write()
            return true
        } catch let error as HoldfastError
            where [.permissionDenied, .preconditionFailed, .resourceExhausted].contains(error.code)
        {
            return false
        }
    }
}

extension Upstream {
    /// Whether requests without a token get a file of this listing, and these other commits of the model. The Hub shows
    /// the names of a gated model's files to anybody, and its README too. So this asks for the largest file.
    fileprivate func givesAnybody(_ listing: Listing, of name: String, and commits: [String]) async throws -> Bool {
        let anybody = withoutToken
        guard let file = listing.files.max(by: { $0.bytes < $1.bytes }), file.bytes > 0 else { return false }
        do {
            var first = UpstreamRange(
                0..<1, of: UpstreamFile(upstream: anybody, name: name, commit: listing.commit, file: file))
            _ = try await first.next()
            for commit in commits { _ = try await anybody.commit(of: name, at: commit) }
            return true
        } catch let error as HoldfastError
            where [.permissionDenied, .notFound].contains(error.code) || error.details[Self.statusDetail] != nil
        {
            return false
        }
    }
}
