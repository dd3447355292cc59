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
        fileprivate let openings = SharedWork<String, Void>()
        fileprivate let refs = SharedWork<ModelReference, HubRefs>()
        fileprivate let probes = SharedWork<ModelReference, Void>()
        /// The commits of which a file could not be fetched lately. One that is gone must not hold back the others.
        fileprivate let failures = Watched<[ModelReference: NIODeadline]>([:])

        func noteFailure(of commit: ModelReference) {
            let until = NIODeadline.now() + TimeAmount(Limits.outageTime)
            failures.update { $0 = $0.filter { .now() < $1 }.merging([commit: until]) { $1 } }
        }
    }

    /// The listing or the whole version of a commit, with what the cluster knows of its model.
    typealias Held = (holder: ModelVersion, history: History)

    /// What a revision of the upstream means; nil if nothing is known of it.
    func commit(at revision: String, in history: History, _ catalog: Catalog, for caller: Store) async throws -> Held? {
        guard let mirror = history.mirror, !history.wasPushed else { return nil }
        try mirror.record.requireUnblocked(revision, of: history.asked)
        func served(in history: History) async throws -> Held? {
            guard let mirror = history.mirror else { return nil }
            return try await FetchedModel(mirror, store: caller, catalog: catalog)
                .served(at: revision, by: mirror.record).map { ($0, history) }
        }
        guard let upstream, Upstream.isRevision(revision) else { return try await served(in: history) }
        let hasKept =
            mirror.record.ref(for: revision) != nil
            || revision == HubRevision.main && mirror.imports.contains(where: \.isLatest)
        let (newest, isFresh): (Held, Bool)
        do {
            try history.requireCurrent()
            (newest, isFresh) = try await look(at: revision, in: upstream, history, hasKept: hasKept, for: caller)
        } catch {
            // A model also outlives its removal at the upstream, and a branch a commit that is blocked.
            guard let kept = try await served(in: history) else { throw Refusal(fetching: error) }
            if (error as? Refusal)?.status == .gatewayTimeout {
                logger.warning(
                    "The upstream is slow, so the gateway serves what is kept.", metadata: ["model": "\(history.name)"])
            }
            return kept
        }
        // Keeps (5). An answer from memory does not show that the upstream is still there.
        let commit = ModelReference(name: newest.holder.name, version: newest.holder.fetchedCommit)
        let hasFailed = branches.failures.value[commit].map { .now() < $0 } == true
        guard hasFailed || !isFresh, newest.holder.isPartial, let safe = try await served(in: newest.history),
            safe.holder.fetchedCommit != commit.version
        else { return newest }
        guard !hasFailed else { return safe }
        return try await canFetch(newest, from: upstream, for: caller) ? newest : safe
    }

    /// For a caller that may not pull this name: finds out whether the model is public, which lets every token pull it.
    ///
    /// The caller learns no reason, because that would tell it which names are ours. The job logs a failure.
    ///
    /// - Returns: false if the upstream is away, also for a name of ours.
    func openIfPublic(_ name: String) async throws -> Bool {
        guard let upstream, upstream.isPublic, Names.isModel(name) else { return true }
        let anybody = upstream.withoutToken
        let wasAway = anybody.isAway
        let job = try branches.openings.job(name.lowercased()) { outcome in
            Self.isAnswer(outcome) ? upstream.refreshInterval : .zero
        } work: { [self] in
            try await attempt(ModelReference(name: name)) {
                guard let history = try await catalog.history(of: name, as: store), !history.wasPushed else { return }
                var seen = try await Sighting(of: history, at: HubRevision.main, in: anybody, catalog, store)
                guard !seen.commit.isRestricted else { return }
                try await seen.keep(for: history, from: anybody, catalog, store, onlyIfPublic: true)
            }.get()
        }
        _ = try? await job.value(until: .now() + TimeAmount(Limits.upstreamSilence))
        return job.ended != nil && !wasAway && !anybody.isAway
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

    /// The fetched branches, tags and pull requests by full name, with the commit that each serves without the upstream.
    func keptRefs(in history: History, for caller: Store) async throws -> [(name: String, commit: String)] {
        guard let mirror = history.mirror, !history.wasPushed else { return [] }
        let model = FetchedModel(mirror, store: caller, catalog: catalog)
        let revisions = mirror.record.refs.filter { !$0.commit.hasPrefix($0.revision.lowercased()) }.map(\.revision)
        var found: [(name: String, commit: String)] = []
        for name in Set(revisions.map { $0.hasPrefix("refs/") ? $0 : HubRevision.branchPrefix + $0 }).sorted() {
            guard let ref = mirror.record.ref(for: name) else { continue }
            found.append((name, try await model.servedCommit(of: ref)))
        }
        return found
    }

    // MARK: Asking

    /// - Returns: the commit, and whether the upstream has answered while this request waited.
    private func look(at revision: String, in upstream: Upstream, _ before: History, hasKept: Bool, for caller: Store)
        async throws -> (Held, isFresh: Bool)
    {
        let begun = NIODeadline.now()
        let key = ModelReference(name: before.name.lowercased(), version: revision)
        let job = try question(key, about: before.asked, to: upstream, hasKept: hasKept)
        // With something to serve instead, the time counts from when the question was first asked.
        let deadline =
            hasKept ? min(begun, job.begun) + TimeAmount(Limits.branchTime) : begun + TimeAmount(Limits.lookTime)
        guard let seen = try await job.value(until: deadline) else {
            throw Refusal(
                .gatewayTimeout, "The upstream \(upstream) is slow, and the gateway keeps waiting for it. Try again.",
                headers: ["Retry-After": "1"])
        }
        // Keeps (2). The gateway may keep the model under a name that this caller may not pull.
        guard let history = try await catalog.history(of: before.asked, as: caller), let mirror = history.mirror else {
            throw Refusal.noModel(before.asked)
        }
        let ref = mirror.record.refs.first { $0.revision == revision }
        // Another gateway may have learnt more since.
        let commit = ref.flatMap { $0.movedAt > seen.askedAt ? $0.commit : nil } ?? seen.commit.sha
        try mirror.record.requireUnblocked(seen.commit.sha, of: before.asked)
        try mirror.record.requireUnblocked(commit, of: before.asked)
        let isFresh = job.ended.map { $0 >= begun } == true
        if let holder = try await FetchedModel(mirror, store: caller, catalog: catalog).holder(of: commit) {
            return ((holder, history), isFresh)
        }
        guard mirror.name == seen.model else { throw Refusal.noModel(before.asked) }
        // The listing has been evicted since.
        branches.sightings.forget(key)
        guard !isFresh else {
            throw Refusal(
                .serviceUnavailable, "\(before.asked) was evicted while it was fetched. Try again.",
                headers: ["Retry-After": "1"])
        }
        return try await look(at: revision, in: upstream, history, hasKept: hasKept, for: caller)
    }

    /// Asks the upstream and keeps its answer. Keeps (3).
    private func question(_ key: ModelReference, about name: String, to upstream: Upstream, hasKept: Bool) throws
        -> SharedWork<ModelReference, Sighting>.Job
    {
        let (asked, refresh) = (hasKept ? upstream.withoutRetries : upstream, upstream.refreshInterval)
        return try branches.sightings.job(key) { outcome in
            // With nothing to serve instead, each request tries again.
            Self.isAnswer(outcome) ? refresh : hasKept ? min(refresh, Limits.outageTime) : .zero
        } work: { [self] in
            try await attempt(key) {
                guard let history = try await catalog.history(of: name, as: store) else {
                    throw HoldfastError(
                        .notFound, "This gateway does not fetch \(name), because its own token may not pull that name.",
                        details: [Upstream.codeDetail: "RepoNotFound"])
                }
                var seen = try await Sighting(
                    of: history, at: key.version ?? HubRevision.main, in: asked, catalog, store)
                try await seen.keep(for: history, from: asked, catalog, store)
                return seen
            }.get()
        }
    }

    private static func isAnswer<Value>(_ outcome: Result<Value, any Error>) -> Bool {
        guard case .failure(let error) = outcome else { return true }
        return (error as? HoldfastError)?.code == .notFound
    }

    /// Whether the upstream answers for a file of this listing. That costs no call of its API.
    private func canFetch(_ held: Held, from upstream: Upstream, for caller: Store) async throws -> Bool {
        let listed = try await read(held.holder, in: held.history, catalog, for: caller)
        guard let file = listed.files.first else { return true }
        let key = ModelReference(name: held.holder.name, version: listed.commit)
        let probe = try branches.probes.job(key) { outcome in
            if case .failure = outcome { min(upstream.refreshInterval, Limits.outageTime) } else { .zero }
        } work: { [self] in
            try await attempt(key) {
                let name = try await held.history.upstreamName(at: upstream, catalog, store)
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
}
