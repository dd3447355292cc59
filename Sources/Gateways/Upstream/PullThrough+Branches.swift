internal import Primitives
internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1

// What a branch or a tag of the upstream means now. The numbers refer to the invariants of `PullThrough`.
extension PullThrough {
    /// The questions that run or are remembered. Each is filed under a model and a revision.
    struct BranchWork: Sendable {
        fileprivate let sightings = SharedWork<ModelReference, Sighting>()
        fileprivate let listings = SharedWork<ModelReference, ModelVersion>()
        fileprivate let refs = SharedWork<ModelReference, HubRefs>()
        fileprivate let probes = SharedWork<ModelReference, Void>()
        fileprivate let completions = SharedWork<ModelReference, Void>()
        /// What `choose` has answered, by a hash of the commits and the kept files.
        fileprivate let choices = SharedWork<String, Int>()
        /// The commits of which a file could not be fetched lately. One that is gone must not hold back the others.
        fileprivate let failures = Watched<[ModelReference: NIODeadline]>([:])

        func noteFailure(of commit: ModelReference) {
            let until = NIODeadline.now() + TimeAmount(Limits.outageTime)
            failures.update { $0 = $0.filter { .now() < $1 }.merging([commit: until]) { $1 } }
        }
    }

    /// The listing or the whole version that a revision of the upstream means; nil if nothing is known of it.
    ///
    /// - Parameter kept: what the revision named before, newest first.
    func version(at revision: String, kept: [ModelVersion], in history: History, for caller: Store) async throws
        -> ModelVersion?
    {
        guard let upstream, Upstream.isRevision(revision) else {
            return try await servable(kept, in: history, for: caller)
        }
        let begun = NIODeadline.now()
        let found: (listing: ModelVersion, isFresh: Bool)
        do {
            found = try await look(
                at: revision, in: upstream, history, hasKept: !kept.isEmpty,
                within: kept.isEmpty ? nil : Limits.branchTime, for: caller)
        } catch {
            // A model also outlives its removal at the upstream.
            guard !kept.isEmpty else { throw Refusal(fetching: error) }
            if (error as? Refusal)?.status == .gatewayTimeout {
                logger.warning(
                    "The upstream is slow, so the gateway serves what is kept.", metadata: ["model": "\(history.name)"])
            }
            return try await servable(kept, in: history, for: caller)
        }
        let newest = found.listing
        if found.isFresh, !history.hasWhole(newest) { try completeLater(newest, history) }
        // Keeps (5). An answer from memory does not show that the upstream is still there.
        let commit = ModelReference(name: newest.name, version: newest.fetchedCommit)
        let hasFailed = branches.failures.value[commit].map { begun < $0 } == true
        if found.isFresh, !hasFailed { return newest }
        let all = [newest] + kept.filter { $0.fetchedCommit != newest.fetchedCommit }
        guard let safe = try await servable(all, in: history, for: caller), safe != newest else { return newest }
        guard !hasFailed else { return safe }
        return try await canFetch(newest, from: upstream, history, for: caller) ? newest : safe
    }

    /// Throws if the upstream is there, but the gateway cannot learn what a revision means. A reader gets what is
    /// kept then, but a write would make that last.
    func awaitAnswer(at revision: String, in history: History, for caller: Store) async throws {
        guard let upstream, Upstream.isRevision(revision), case .upstream = history.meaning(of: revision) else {
            return
        }
        do {
            _ = try await look(at: revision, in: upstream, history, hasKept: true, within: Limits.lookTime, for: caller)
        } catch {
            let refusal = Refusal(fetching: error)
            if !refusal.leavesChoiceToCluster { throw refusal }
        }
    }

    /// What a name means to the gateway, if that is a fetched model and the caller has found none.
    ///
    /// The first reader decides under which name a model is kept, and this caller may have rights only on another name.
    /// The gateway would fetch the same files for it, so it reads them with its own store.
    func sharedHistory(for history: History) async throws -> History? {
        guard upstream != nil, !history.wasPushed, history.home.fetched == nil,
            let shared = try await catalog.history(of: history.asked, as: store),
            !shared.wasPushed, shared.home.fetched != nil, shared.name != history.name
        else { return nil }
        return shared
    }

    /// The upstream's branches and tags; nil if it does not say them.
    func refs(in history: History, withPullRequests: Bool) async throws -> HubRefs? {
        guard let upstream, !history.wasPushed, history.home.fetched != nil else { return nil }
        let key = ModelReference(name: history.name.lowercased(), version: withPullRequests ? "refs/pr" : "refs")
        let job = try branches.refs.job(key, keeping: { _ in upstream.refreshInterval }) { [self] in
            try await attempt(key) {
                try await upstream.withoutRetries.refs(
                    of: history.upstreamName(at: upstream, catalog, store), withPullRequests: withPullRequests)
            }.get()
        }
        // The job has logged its failure.
        return try? await job.value(until: job.begun + TimeAmount(Limits.branchTime))
    }

    // MARK: Asking

    /// - Parameter patience: counts from when the question was first asked. If nil, each request waits anew.
    /// - Returns: the listing, and whether the upstream has answered while this request waited.
    private func look(
        at revision: String, in upstream: Upstream, _ history: History, hasKept: Bool, within patience: Duration?,
        for caller: Store
    )
        async throws -> (listing: ModelVersion, isFresh: Bool)
    {
        let begun = NIODeadline.now()
        let key = ModelReference(name: history.name.lowercased(), version: revision)
        let (asked, refresh) = (hasKept ? upstream.withoutRetries : upstream, upstream.refreshInterval)
        // With nothing to serve instead, each request tries again.
        let outage = hasKept ? min(refresh, Limits.outageTime) : .zero
        func wait<Key, Value>(for job: SharedWork<Key, Value>.Job) async throws -> Value {
            let deadline =
                patience.map { min(begun, job.begun) + TimeAmount($0) } ?? begun + TimeAmount(Limits.lookTime)
            if let value = try await job.value(until: deadline) { return value }
            throw Refusal(
                .gatewayTimeout, "The upstream \(upstream) is slow, and the gateway keeps waiting for it. Try again.",
                headers: ["Retry-After": "1"])
        }
        let question = try branches.sightings.job(key) { outcome in
            guard case .failure(let error) = outcome, (error as? HoldfastError)?.code != .notFound else {
                return refresh
            }
            return outage
        } work: { [self] in
            try await attempt(key) { try await history.sighting(at: revision, in: asked, catalog, store) }.get()
        }
        let seen = try await wait(for: question)
        // Somebody has learnt more since, and has deleted it.
        if history.versions.contains(where: {
            $0.isDeleted && $0.fetched?.revision == revision && $0.revision > seen.askedAt
                && $0.fetchedCommit != seen.commit.sha
        }),
            seen.askedAt < history.home.revision
        {
            branches.sightings.forget(key)
            return try await look(at: revision, in: upstream, history, hasKept: hasKept, within: patience, for: caller)
        }
        let isFresh = question.ended.map { $0 >= begun } == true
        if let known = seen.listing(among: history.versions) { return (known, isFresh) }
        let own = ModelReference(name: history.asked, version: "\(revision) \(seen.commit.sha)")
        let keeping = try branches.listings.job(own) { outcome in
            if case .failure = outcome { outage } else { .zero }
        } work: { [self] in
            let outcome = await attempt(key) {
                try await seen.keep(
                    for: history, from: asked, catalog, reader: caller, writer: store, keepsSpelling: false)
            }
            if case .failure = outcome, !hasKept { branches.sightings.forget(key) }
            // Other commits may have brought all its files.
            try completeLater(try outcome.get(), history)
            return try outcome.get()
        }
        let listing: ModelVersion
        do { listing = try await wait(for: keeping) } catch {
            var refusal = Refusal(fetching: error)
            refusal.hasUpstreamAnswered = true
            throw refusal
        }
        // Another caller's rights may have chosen the model.
        if listing.name != history.name, try await catalog.home(of: history.asked, as: caller)?.fetched != listing.name
        {
            throw Refusal(
                .serviceUnavailable, "\(history.asked) is being fetched. Try again.", headers: ["Retry-After": "1"])
        }
        return (listing, true)
    }

    /// Publishes the whole version if all files are there. A gateway may have died after the last one.
    private func completeLater(_ listing: ModelVersion, _ history: History) throws {
        _ = try branches.completions.job(listing.reference) { [self] in
            let known = try await attempt(listing.reference) { try await read(listing, in: history, for: store) }.get()
            await complete(known, of: FetchedModel(name: listing.name, store: store, catalog: catalog))
        }
    }

    /// Whether the upstream answers for a file of this listing. That costs no call of its API.
    private func canFetch(_ listing: ModelVersion, from upstream: Upstream, _ history: History, for caller: Store)
        async throws -> Bool
    {
        let listed = try await read(listing, in: history, for: caller).listing
        guard let file = listed.files.first else { return true }
        let probe = try branches.probes.job(ModelReference(name: listing.name, version: listed.commit)) { outcome in
            if case .failure = outcome { min(upstream.refreshInterval, Limits.outageTime) } else { .zero }
        } work: { [self] in
            try await attempt(listing.reference) {
                let name = try await history.upstreamName(at: upstream, catalog, store)
                let address = UpstreamFile(upstream: upstream, name: name, commit: listed.commit, file: file).address
                let head = try await upstream.send(.HEAD, to: address, followsRedirects: false).head
                // A mirror may not know HEAD.
                guard head.status.code < 400 || [405, 501].contains(head.status.code) else {
                    throw upstream.refusal(head, of: name)
                }
            }.get()
        }
        // The job has logged its failure.
        return (try? await probe.value(until: probe.begun + TimeAmount(Limits.branchTime))) != nil
    }

    // MARK: Without the upstream

    /// Lists the fetched branches, tags and pull requests by full name, with the commit that each serves.
    func keptRefs(in history: History, for caller: Store) async throws -> [(name: String, commit: String)] {
        let listings = history.wasPushed ? [] : history.versions.filter { !$0.isDeleted }
        let all = listings.compactMap { version -> (name: String, commit: String)? in
            guard let revision = version.fetched?.revision, !version.commit.hasPrefix(revision) else { return nil }
            return (revision.hasPrefix("refs/") ? revision : Resolver.branchPrefix + revision, version.commit)
        }
        var found: [(name: String, commit: String)] = []
        for group in Dictionary(grouping: all, by: { Resolver.word(of: $0.name) }).values {
            // A ref with one listing needs no lookup. That matters with thousands of branches.
            if group.count == 1 { found += group }
            for name in Set(group.map(\.name)) where group.count > 1 {
                guard case .upstream(let kept) = history.meaning(of: name),
                    let served = try await servable(kept, in: history, for: caller)
                else { continue }
                found.append((name, served.commit))
            }
        }
        return found.sorted { $0.name < $1.name }
    }

    /// Keeps (5).
    private func servable(_ kept: [ModelVersion], in history: History, for caller: Store) async throws -> ModelVersion?
    {
        guard kept.count > 1, let newest = kept.first, !history.hasWhole(newest) else { return kept.first }
        let files = try await FetchedModel(name: newest.name, store: caller, catalog: catalog).keptFiles()
        let stems = Set(files.map { String($0.version.prefix { $0 != "." }) })
        let whole = kept.firstIndex(where: history.hasWhole)
        let candidates = Array(kept.prefix((whole ?? kept.count) + 1))
        let inputs: [String] = candidates.map(\.root) + stems.sorted()
        let key = ByteBuffer(string: "\(newest.name) \(whole ?? -1) \(inputs.joined(separator: " "))").sha256
        let job = try branches.choices.job(key) { outcome in
            if case .success = outcome { Limits.choiceTime } else { .zero }
        } work: { [self] in
            try await choose(among: candidates, stems: stems, in: history, for: caller)
        }
        let index: Int? = try await job.value()
        return candidates[index ?? 0]
    }

    /// The index of the commit to serve. Every commit counts, because another branch or a tag may have brought its files.
    private func choose(among candidates: [ModelVersion], stems: Set<String>, in history: History, for caller: Store)
        async throws -> Int
    {
        var chosen: (index: Int, holding: Resolver.Holding)?
        for (index, version) in candidates.enumerated().reversed() {
            let isWhole = history.hasWhole(version)
            let listed: [HubSnapshot.File]
            do {
                listed =
                    version.isPartial
                    ? try await read(version, in: history, for: caller).listing.files
                    : try await catalog.snapshot(of: version, as: caller).files
            } catch {
                // The branch must still load if an earlier commit has lost its listing.
                guard index > 0, !isWhole, Refusal(error).isLoss else { throw error }
                continue
            }
            let holding: Resolver.Holding = try await offThePool {
                let held = listed.filter { isWhole || stems.contains(FetchedModel.stem(of: $0)) }
                let kept: [String: UInt64] = Dictionary(held.map { ($0.path, $0.bytes) }) { $1 }
                // A commit with a damaged file of tensors never gets a whole version, but Hub clients can load it.
                let unfetched = listed.filter { $0.bytes > 0 && kept[$0.path] == nil }
                return Resolver.Holding(kept: kept, unfetched: Set(unfetched.map(\.path)))
            }
            if let older = chosen, Resolver.servable(among: [holding, older.holding]) != 0 { continue }
            chosen = (index, holding)
        }
        return chosen?.index ?? 0
    }
}
