internal import Primitives
internal import Holdfast
internal import Synchronization

/// Finds and opens versions for every door.
///
/// Invariants:
/// 1. Every version that it gives out was just named by the cluster, to the caller's own store. What it remembers only
///    saves work, and gives no right.
/// 2. A model that the caller may not read, a name that no model can have, and a missing model give the same answer.
/// 3. It gives out no deleted version and no entry of the cache.
/// 4. A stale catalog serves one request, which names content that cannot change.
struct Catalog: Sendable {
    private struct Opened: Sendable {
        var model: Model
        var hubFiles: [HubSnapshot.File]
    }

    private struct Entry {
        var reference: ModelReference
        var root: String
        var items: Int
        var loading: Task<Opened, any Error>
    }

    private struct State {
        /// The opened versions. The last one was used last.
        var entries: [Entry] = []
        /// For a model and a commit ID, a version that had this ID. Without it, each file would cost a list of all.
        var commits: [ModelReference: String] = [:]
        var standbyUntil = ContinuousClock.now
        var standbyReads = 0
    }

    private final class Shared: Sendable {
        let state = Mutex(State())
    }

    /// Whether it takes the word of any node, because the cluster has no quorum.
    private(set) var isStale = false
    private let shared = Shared()
    /// How many versions are being opened.
    private let loads = Watched(0)
    private let acceptsStandby: Bool

    /// - Parameter acceptsStandby: false for writers. They would tag old files, or report that nothing needs doing.
    init(acceptsStandby: Bool = true) { self.acceptsStandby = acceptsStandby }

    // MARK: Finding

    /// The version with this name or alias; nil stands for `latest`.
    func version(of name: String, _ word: String?, as caller: Store) async throws -> ModelVersion? {
        guard Names.isModel(name), word.map(Names.isWord) != false else { return nil }
        do {
            let found = try await read(as: caller) {
                try await $0.resolve(ModelReference(name: name, version: word), consistency: $1)
            }
            return found.isPartial ? nil : found
        } catch let error as HoldfastError where error.code == .notFound || error.code == .permissionDenied {
            return nil
        }
    }

    /// The versions of the model with exactly this name, in their order.
    func versions(of name: String, as caller: Store) async throws -> [ModelVersion] {
        guard Names.isModel(name) else { return [] }
        do {
            // A model may have thousands of cached files. This call skips them, and an ordinary list reads them all.
            return try await read(as: caller) { try await $0.withListings(of: name, $1) }
                .filter { !$0.isPartial && !$0.isDeleted }
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return []
        }
    }

    /// The pushed version that a revision of the Hub means under exactly this name, if it needs no search.
    ///
    /// It is the answer of `History` for most requests, without the list of all versions.
    func pushedVersion(of name: String, knownAs revision: String, as caller: Store) async throws -> ModelVersion? {
        if let known = shared.state.withLock({ $0.commits[ModelReference(name: name, version: revision)] }),
            let found = try await version(of: name, known, as: caller), found.name == name, found.commit == revision
        {
            return found
        }
        guard !Self.isCommit(revision.lowercased()) else { return nil }
        guard let found = try await version(of: name, revision, as: caller), found.name == name, !found.isFetched else {
            return nil
        }
        remember(found)
        return found
    }

    /// One page of `Store.namedVersions`.
    func named(as caller: Store, _ ask: (Store, ReadConsistency) async throws -> [NamedVersion]) async throws
        -> [NamedVersion]
    {
        do {
            return try await read(as: caller, ask)
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return []
        }
    }

    /// Whether the model with exactly this name has a version that a reader can get.
    func hasVersions(_ name: String, as caller: Store) async throws -> Bool {
        try await !named(as: caller) { try await $0.namedVersions(startingWith: name + "@", limit: 1, consistency: $1) }
            .isEmpty
    }

    /// Up to `count` models from `from` on, each under the name `main`, or else `latest`, or else its first.
    func models(
        from: String = "", count: Int = .max, as caller: Store, where isWanted: (NamedVersion) -> Bool = { _ in true }
    )
        async throws -> [NamedVersion]
    {
        var (found, from, limit) = ([NamedVersion](), from, min(count, NamedVersion.pageMax))
        while found.count < count {
            let page = try await named(as: caller) {
                try await $0.namedVersions(from: from, limit: limit, onlyMain: true, consistency: $1)
            }
            found += page.filter(isWanted)
            guard page.count == limit, let last = page.last else { break }
            (from, limit) = (last.version.name + "\0", NamedVersion.pageMax)
        }
        return Array(found.prefix(count))
    }

    /// Lets `pushedVersion` find a version by its commit ID.
    func remember(_ version: ModelVersion) {
        guard !version.isFetched else { return }
        shared.state.withLock { state in
            if state.commits.count >= Limits.knownCommitsMax { state.commits.removeAll() }
            state.commits[ModelReference(name: version.name, version: version.commit)] = version.version
        }
    }

    /// How often `read` has taken the word of a node that may be behind.
    var standbyReads: Int { shared.state.withLock { $0.standbyReads } }

    /// Whether the primary answers now. It may already answer the reads that `read` means for a standby.
    func reachesPrimary(for name: String, as caller: Store) async throws -> Bool {
        do {
            _ = try await caller.withTimeout(milliseconds: Limits.readAttemptMilliseconds).home(of: name)
            return true
        } catch  where error.code == .fenced {
            return false
        }
    }

    /// Without a quorum, what `find` gives with a stale catalog. It must give nil unless the request names content that
    /// cannot change: a version by its own name, a full commit ID, or a digest. Keeps (4).
    ///
    /// - Returns: nil if there is a quorum, or if `find` refuses. The ordinary way then gives the answer or the reason.
    /// - Throws: if no node answers at all, because no time is left for the ordinary way.
    func withoutQuorum<Value>(for name: String, as caller: Store, _ find: (Catalog) async throws -> Value?)
        async throws -> Value?
    {
        guard Names.isModel(name), shared.state.withLock({ .now >= $0.standbyUntil }) else { return nil }
        do {
            _ = try await caller.withTimeout(milliseconds: Limits.quorumMilliseconds).home(of: name)
            return nil
        } catch {
            guard [.unavailable, .deadlineExceeded].contains(error.code) else { return nil }
        }
        var stale = self
        stale.isStale = true
        do {
            return try await find(stale)
        } catch {
            guard (error as? HoldfastError)?.code != .unavailable else { throw error }
            return nil
        }
    }

    /// Reads what is newest. A standby cannot know that, and answers with what it has.
    ///
    /// The standby is asked for a revision, not for a stale read. A site that was replaced refuses that, so it does not
    /// go on serving its old aliases.
    func read<Value>(as caller: Store, _ ask: (Store, ReadConsistency) async throws -> Value) async throws -> Value {
        let start = ContinuousClock.now
        let brief = caller.withTimeout(milliseconds: Limits.readAttemptMilliseconds)
        func askStandby() async throws -> Value {
            shared.state.withLock { $0.standbyReads += 1 }
            return try await ask(brief, .atLeast(0))
        }
        if isStale { return try await ask(brief, .atLeast(0)) }
        do {
            if shared.state.withLock({ start < $0.standbyUntil }) { return try await askStandby() }
            return try await ask(brief, .linearizable)
        } catch let error as HoldfastError where error.code == .fenced && acceptsStandby {
            // A node says so at once. A client first tries the primary, which is too slow to do for each request.
            if ContinuousClock.now - start > .milliseconds(Limits.readAttemptMilliseconds / 2) {
                shared.state.withLock { $0.standbyUntil = .now + Limits.standbyTime }
            }
            return try await askStandby()
        } catch let error as HoldfastError where [.unavailable, .overloaded, .deadlineExceeded].contains(error.code) {
            return try await ask(brief, .linearizable)
        }
    }

    // MARK: Opening

    /// Opens a version that this catalog has found for this caller (invariant 1). The caller's rights read its bytes.
    /// The model lists no tensors.
    func open(_ version: ModelVersion, as caller: Store) async throws -> Model {
        caller.reopen(try await opened(version, as: caller).model)
    }

    /// The same as the Hub shows it.
    func snapshot(of version: ModelVersion, as caller: Store) async throws -> HubSnapshot {
        let opened = try await opened(version, as: caller)
        var snapshot = HubSnapshot(caller.reopen(opened.model), files: opened.hubFiles)
        snapshot.holder = FetchedModel(name: version.name, store: caller, catalog: self)
        return snapshot
    }

    /// Concurrent callers share one load. The load continues if they give up, so even a huge version gets opened.
    private func opened(_ version: ModelVersion, as caller: Store) async throws -> Opened {
        while true {
            let (loading, isOwn) = load(version, as: caller)
            do {
                return try await loading.value
            } catch {
                shared.state.withLock { $0.entries.removeAll { $0.loading == loading } }
                let refusal = Refusal(reading: error)
                // The token of another caller may have ended during its load.
                if isOwn || refusal.status.code >= 500 { throw refusal }
            }
        }
    }

    private func load(_ version: ModelVersion, as caller: Store) -> (loading: Task<Opened, any Error>, isOwn: Bool) {
        shared.state.withLock { state in
            if let index = state.entries.lastIndex(where: {
                $0.root == version.root && $0.reference == version.reference
            }) {
                let entry = state.entries.remove(at: index)
                state.entries.append(entry)
                return (entry.loading, false)
            }
            let loading = Task<Opened, any Error> { [loads] in
                try await loads.take(below: Limits.openingVersionsMax)
                defer { loads.update { $0 -= 1 } }
                let model = try await caller.openFiles(version)
                return Opened(model: model, hubFiles: model.files.map { HubSnapshot.File($0) })
            }
            state.entries.append(
                Entry(
                    reference: version.reference, root: version.root, items: version.files + version.chunks,
                    loading: loading))
            while state.entries.count > Limits.openVersionsMax
                || state.entries.dropLast().reduce(0, { $0 + $1.items }) > Limits.openItemsMax
            {
                state.entries.removeFirst()
            }
            return (loading, true)
        }
    }

    // MARK: Names

    /// Whether this has the form of a commit ID: 40 small hex digits.
    static func isCommit(_ text: String) -> Bool { Hex.isDigits(text, count: 40) }
}

extension ModelVersion {
    /// The ID by which Hub clients know it. A whole commit of the upstream keeps its ID, so that pins hold. Only such a
    /// version is named after its commit.
    var commit: String {
        fetchedCommit.flatMap { version.hasPrefix($0) ? $0 : nil } ?? String(root.prefix(40))
    }
}
