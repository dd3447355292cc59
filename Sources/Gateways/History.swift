internal import Primitives
internal import Holdfast
internal import NIOHTTP1

/// What a name means to one caller: a model with its versions and refs, and what the cluster knows of the upstream's.
struct History: Sendable {
    /// The model that keeps what was fetched under the name, or that would keep it.
    struct Mirror: Sendable {
        let name: String
        let state: MirrorState
        /// Its imported versions.
        let imports: [ModelVersion]

        var record: MirrorRecord { state.record }
    }

    /// The name as the caller has spelt it.
    let asked: String
    let home: ModelHome
    /// False if `home` comes from a standby or from a node without a quorum, which may not know of a recent push.
    let isCurrent: Bool
    /// The model that has the versions, or that would get them.
    let name: String
    /// Its versions that are not deleted.
    var visible: [ModelVersion] = []
    var wasPushed: Bool
    /// Nil for a name that was pushed and never fetched.
    var mirror: Mirror?

    /// The version that a revision of the Hub means among the model's own names, refs and commit IDs.
    func version(at revision: String) -> ModelVersion? {
        let (word, spelling) = (HubRevision.word(of: revision), HubRevision.spelling(of: revision))
        let (mayBeTag, mayBeBranch) = (
            !spelling.hasPrefix(HubRevision.branchPrefix), !spelling.hasPrefix(HubRevision.tagPrefix)
        )
        if Catalog.isCommit(word), let found = version(withID: word) { return found }
        for name in [revision, word] {
            let named = visible.first {
                mayBeTag && ($0.version == name || $0.tags.contains(name)) || mayBeBranch && $0.aliases.contains(name)
            }
            if let named { return named }
        }
        if mayBeBranch, word == "latest" || word == HubRevision.main { return visible.first(where: \.isLatest) }
        // Only the upstream knows whether these digits are one of its branches or tags.
        guard wasPushed, revision == word, (7..<40).contains(word.utf8.count) else { return nil }
        return version(withID: word.lowercased())
    }

    /// Nil if the digits begin the IDs of different files.
    private func version(withID digits: String) -> ModelVersion? {
        let found = visible.filter { $0.commit.hasPrefix(digits) || $0.root.hasPrefix(digits) }
        return Set(found.map(\.root)).count == 1 ? found.last : nil
    }

    /// Throws if the answer may be old. Somebody may have pushed the name, so it must not go upstream.
    func requireCurrent() throws {
        guard !isCurrent else { return }
        throw HoldfastError(
            .unavailable, "Nothing is fetched while the primary site does not answer. See: holdfast site status")
    }

    /// The name to ask the upstream for. Once it has said its own name, that one counts: a stranger may take an old one.
    ///
    /// Every request for a model gets its name here, so this throws for a name that must not go upstream.
    func upstreamName(at upstream: Upstream, _ catalog: Catalog, _ store: Store) async throws -> String {
        try requireCurrent()
        guard !wasPushed else {
            throw HoldfastError(
                .preconditionFailed,
                "Somebody has pushed \(home.pushed.first ?? asked), so it is not fetched. To push the upstream's files "
                    + "as a new version, import them with: --as \(home.pushed.first ?? asked)")
        }
        try mirror?.record.requireUnblocked(of: asked)
        var name = mirror?.record.upstreamName ?? asked
        if name.lowercased() != asked.lowercased(), try await catalog.home(of: name, as: store)?.wasPushed != false {
            name = asked
        }
        try await upstream.requireForeign(name, to: store)
        return name
    }
}

extension MirrorRecord {
    /// Throws if the operator has blocked the model, or this commit of it.
    func requireUnblocked(_ commit: String? = nil, of name: String) throws(HoldfastError) {
        guard isBlocked(commit) else { return }
        let what = isBlocked() ? name : "\(name)@\(commit ?? "")"
        throw HoldfastError(
            .permissionDenied,
            "An operator has blocked \(what), so it is neither fetched nor served. To end that, type: holdfast model "
                + "unblock \(what)")
    }
}

extension Catalog {
    /// Nil for a name that the caller may not pull, or that no model can have.
    func home(of name: String, as caller: Store) async throws -> ModelHome? {
        try await find(name, as: caller)?.home
    }

    /// The same, and whether the primary has said so.
    func find(_ name: String, as caller: Store) async throws -> (home: ModelHome, isCurrent: Bool)? {
        guard Names.isModel(name) else { return nil }
        do {
            let (home, consistency) = try await read(as: caller) { (try await $0.home(of: name, consistency: $1), $1) }
            return home.isHidden ? nil : (home, consistency == .linearizable)
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return nil
        }
    }

    /// All that has happened to a model.
    func log(of name: String, as caller: Store) async throws -> [ModelEvent] {
        try await read(as: caller) { try await $0.log(of: name, consistency: $1) }
    }

    /// Nil as for `home(of:as:)`. Throws a 409 for a name that could mean several models.
    func history(of asked: String, as caller: Store) async throws -> History? {
        guard let (home, isCurrent) = try await find(asked, as: caller) else { return nil }
        if home.pushed.count > 1 { throw Refusal.ambiguous(asked, home) }
        let name = (home.wasPushed ? home.name : home.fetched) ?? asked
        var history = History(asked: asked, home: home, isCurrent: isCurrent, name: name, wasPushed: home.wasPushed)
        if home.name != nil || !home.wasPushed { history.visible = try await versions(of: name, as: caller) }
        // A push under one name of a fetched model does not change what its other name means.
        if name.lowercased() != asked.lowercased() { history.visible.removeAll { !$0.isFetched } }
        if history.visible.contains(where: { !$0.isFetched }) { history.wasPushed = true }
        guard let fetched = home.wasPushed ? home.fetched : name else { return history }
        do {
            history.mirror = History.Mirror(
                name: fetched, state: try await FetchedModel(name: fetched, store: caller, catalog: self).state(),
                imports: (fetched == name ? history.visible : try await versions(of: fetched, as: caller))
                    .filter(\.isFetched))
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return nil
        }
        return history
    }

    /// What `History.version(at:)` finds, unless the upstream decides.
    ///
    /// In release 0.3.0, a read made a whole commit a version and `latest`. That is no choice of anybody, so `main` of
    /// such a model follows the upstream until somebody sets `latest`.
    func ownVersion(at revision: String, in history: History, as caller: Store) async throws -> ModelVersion? {
        guard let found = history.version(at: revision) else { return nil }
        guard !history.wasPushed, found.recordedOrigin == nil, HubRevision.spelling(of: revision) == HubRevision.main,
            !(found.aliases + found.tags).contains(HubRevision.main)
        else { return found }
        let isChosen = try await log(of: history.name, as: caller).contains {
            $0.alias == "latest" && $0.version == found.version && $0.cause == .command
        }
        return isChosen ? found : nil
    }

    /// Whether the model has begun on another branch, and `main` has certainly had no commit since. A `main` that was
    /// deleted is not empty: a client would take a download of no files for a success.
    func hasEmptyMain(_ history: History, as caller: Store) async throws -> Bool {
        // A standby may not have heard of a commit to `main`, and a failover or a restore may have lost it.
        guard history.wasPushed, history.isCurrent, history.home.isLeapDue != true,
            let oldest = history.visible.map(\.revision).min()
        else { return false }
        let events = try await log(of: history.name, as: caller)
        guard let first = events.first(where: { $0.kind == .published && $0.model?.origin.parent?.isEmpty != false })
        else { return false }
        // Another branch may have begun earlier, and a `main` may have come and gone between the two.
        let begun = min(first.revision, oldest)
        let since = events.filter { $0.revision >= begun }
        // A backup or a bucket brings a commit back without its branch, and does not tell what `main` was.
        return history.home.leap ?? 0 <= begun && first.model?.origin.isBroughtIn == false
            && since.contains { $0.alias != nil && $0.version == first.version }
            && !since.contains { $0.alias == HubRevision.main || $0.alias == "latest" }
            && since.compactMap(\.model).allSatisfy { $0.origin.kind == .branch }
    }
}

extension Refusal {
    /// The name differs in letter case from several models.
    static func ambiguous(_ name: String, _ home: ModelHome) -> Refusal {
        Refusal(
            .conflict, code: "NAME_INVALID",
            "'\(name)' could mean \(home.pushed.joined(separator: " or ")). Type it exactly. For an image, copy the one "
                + "that you want to a name without capitals, with 'holdfast model copy'.")
    }
}
