internal import Primitives
internal import Holdfast
internal import Synchronization

/// Finds and opens versions for every door.
///
/// Invariants:
/// 1. Every version that it gives out was just named by the cluster, to the caller's own store. What it remembers only
///    saves work, and gives no right.
/// 2. A model that the caller may not read, a name that no model can have, and a missing model give the same answer.
/// 3. It gives out no deleted version and no partial one.
final class Catalog: Sendable {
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
    }

    private let state = Mutex(State())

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

    /// The versions of one model or of all, sorted by name and then by version.
    func versions(of name: String? = nil, as caller: Store) async throws -> [ModelVersion] {
        guard name.map(Names.isModel) != false else { return [] }
        do {
            return try await read(as: caller) { try await $0.models(named: name, consistency: $1) }
                .filter { !$0.isPartial }
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return []
        }
    }

    /// The version that a revision of the Hub means: a branch, a tag or a commit.
    func version(of name: String, atHub revision: String, as caller: Store) async throws -> ModelVersion? {
        if let found = try await version(of: name, knownAs: revision, as: caller) { return found }
        return try await version(of: name, withCommit: revision, as: caller)
    }

    /// The same without a search: it finds only those commits that this catalog has named before.
    func version(of name: String, knownAs revision: String, as caller: Store) async throws -> ModelVersion? {
        if let known = state.withLock({ $0.commits[ModelReference(name: name, version: revision)] }),
            let found = try await version(of: name, known, as: caller), found.has(commit: revision)
        {
            return found
        }
        let word = String(revision.trimmingPrefix("refs/heads/").trimmingPrefix("refs/tags/"))
        var found = try await version(of: name, word, as: caller)
        if found == nil, word == "main" { found = try await version(of: name, nil, as: caller) }
        if let found { remember(found, as: found.commit) }
        return found
    }

    /// Searches all versions for a commit ID, or for its first seven digits or more. Of equal versions it takes the last.
    func version(of name: String, withCommit digits: String, as caller: Store) async throws -> ModelVersion? {
        guard (7...40).contains(digits.utf8.count), Hex.isDigits(digits) else { return nil }
        let matches = try await versions(of: name, as: caller).filter { $0.has(commit: digits) }
        guard let found = matches.last, matches.allSatisfy({ $0.root == found.root }) else { return nil }
        if Self.isCommit(digits) { remember(found, as: digits) }
        return found
    }

    private func remember(_ version: ModelVersion, as commit: String) {
        state.withLock { state in
            if state.commits.count >= Limits.knownCommitsMax { state.commits.removeAll() }
            state.commits[ModelReference(name: version.name, version: commit)] = version.version
        }
    }

    /// Reads what is newest. A standby cannot know that, and answers with what it has.
    ///
    /// The standby is asked for a revision, not for a stale read. A site that was replaced refuses that, so it does not
    /// go on serving its old aliases.
    func read<Value>(as caller: Store, _ ask: (Store, ReadConsistency) async throws -> Value) async throws -> Value {
        let start = ContinuousClock.now
        let brief = caller.withTimeout(milliseconds: Limits.readAttemptMilliseconds)
        let isAtStandby = state.withLock { start < $0.standbyUntil }
        do {
            return try await ask(brief, isAtStandby ? .atLeast(0) : .linearizable)
        } catch let error as HoldfastError where error.code == .fenced {
            // A node says so at once. A client first tries the primary, which is too slow to do for each request.
            if ContinuousClock.now - start > .milliseconds(Limits.readAttemptMilliseconds / 2) {
                state.withLock { $0.standbyUntil = .now + Limits.standbyTime }
            }
            return try await ask(brief, .atLeast(0))
        } catch let error as HoldfastError where [.unavailable, .overloaded, .deadlineExceeded].contains(error.code) {
            return try await ask(brief, .linearizable)
        }
    }

    // MARK: Opening

    /// Opens a version that this catalog has found for this caller (invariant 1). The caller's rights read its bytes.
    func open(_ version: ModelVersion, as caller: Store) async throws -> Model {
        caller.reopen(try await opened(version, as: caller).model)
    }

    /// The same as the Hub shows it.
    func snapshot(of version: ModelVersion, as caller: Store) async throws -> HubSnapshot {
        let opened = try await opened(version, as: caller)
        return HubSnapshot(caller.reopen(opened.model), files: opened.hubFiles)
    }

    /// Concurrent callers share one load. The load continues if they give up, so even a huge version gets opened.
    private func opened(_ version: ModelVersion, as caller: Store) async throws -> Opened {
        while true {
            let (loading, isOwn) = load(version, as: caller)
            do {
                return try await loading.value
            } catch {
                state.withLock { $0.entries.removeAll { $0.loading == loading } }
                let refusal = Refusal(reading: error)
                // The token of another caller may have ended during its load.
                if isOwn || refusal.status.code >= 500 { throw refusal }
            }
        }
    }

    private func load(_ version: ModelVersion, as caller: Store) -> (loading: Task<Opened, any Error>, isOwn: Bool) {
        state.withLock { state in
            if let index = state.entries.lastIndex(where: {
                $0.root == version.root && $0.reference == version.reference
            }) {
                let entry = state.entries.remove(at: index)
                state.entries.append(entry)
                return (entry.loading, false)
            }
            let loading = Task<Opened, any Error> {
                let model = try await caller.open(version)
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
    /// The ID by which Hub clients know it. A fetched version keeps the upstream's ID, so that pins hold.
    var commit: String { fetchedCommit ?? String(root.prefix(40)) }

    fileprivate func has(commit digits: String) -> Bool { commit.hasPrefix(digits) || root.hasPrefix(digits) }
}

extension [ModelVersion] {
    /// What `latest` names among the sorted versions of one model. A pushed version comes before any fetched one.
    var newest: ModelVersion? {
        func rank(_ fetched: ModelVersion) -> (String, Revision) { (fetched.labels["hf-date"] ?? "", fetched.revision) }
        let active = filter { !$0.retired }
        return active.last { !$0.isFetched } ?? active.max { rank($0) < rank($1) }
    }
}
