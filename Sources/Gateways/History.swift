internal import Primitives
internal import Holdfast
internal import NIOHTTP1

/// What a name means to one caller, with the versions from which the `Resolver` finds the meaning of its revisions.
struct History: Sendable {
    /// `Resolver.Meaning` with its versions.
    enum Meaning {
        case version(ModelVersion)
        case upstream(kept: [ModelVersion])
        case empty, nothing
    }

    /// The name as the caller has spelt it.
    let asked: String
    let home: ModelHome
    /// False if `home` comes from a standby, which may not know of a recent push.
    let isCurrent: Bool
    /// The model that has the versions, or that would get them.
    let name: String
    /// Its whole versions and listings, also the deleted ones.
    var versions: [ModelVersion]
    var wasPushed: Bool
    /// What was fetched under another spelling of a name that was pushed. Only its commit ID reaches it.
    var pins: [ModelVersion] = []

    /// The versions that a caller can read.
    var visible: [ModelVersion] { versions.filter { !$0.isDeleted && !$0.isPartial } }

    func meaning(of revision: String) -> Meaning {
        switch Resolver.meaning(of: revision, among: versions.map(\.resolvable), wasPushed: wasPushed) {
        case .version(let index): return .version(versions[index])
        case .upstream(let kept): return .upstream(kept: kept.map { versions[$0] })
        case .empty: return .empty
        case .nothing:
            guard Catalog.isCommit(Resolver.word(of: revision)),
                case .version(let index) = Resolver.meaning(
                    of: revision, among: pins.map(\.resolvable), wasPushed: true)
            else { return .nothing }
            return .version(pins[index])
        }
    }

    /// Whether the cluster has all files of this fetched version's commit.
    func hasWhole(_ version: ModelVersion) -> Bool {
        versions.contains { $0.isFetched && !$0.isDeleted && $0.fetchedCommit == version.fetchedCommit }
    }

    /// What a revision names at the upstream now.
    func sighting(at revision: String, in upstream: Upstream, _ catalog: Catalog, _ store: Store) async throws
        -> Sighting
    {
        let name = try await upstreamName(at: upstream, catalog, store)
        let commit = try await upstream.commit(of: name, at: revision)
        // A redirect must not take a name of ours either.
        if commit.name != name { try await upstream.requireForeign(commit.name, to: store, ifHidden: true) }
        if let own = versions.ownName, ![name, commit.name].contains(where: { $0.lowercased() == own.lowercased() }) {
            throw HoldfastError(
                .preconditionFailed,
                "\(name) was another name of \(own), and now means \(commit.name) at the upstream. To fetch that model, "
                    + "import it under another name with --as.")
        }
        return Sighting(commit: commit, revision: revision, askedAt: home.revision)
    }

    /// Throws if a standby has answered. Somebody may have pushed the name, so it must not go upstream.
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
        var name = versions.ownName ?? asked
        if name.lowercased() != asked.lowercased(), try await catalog.home(of: name, as: store)?.wasPushed != false {
            name = asked
        }
        try await upstream.requireForeign(name, to: store)
        return name
    }
}

extension [ModelVersion] {
    /// What the upstream has last called the model of these versions. That outlasts their deletion, because another name
    /// may still point here.
    var ownName: String? {
        let named = filter { $0.fetched?.upstreamName != nil }.sorted { $0.revision < $1.revision }
        // A commit from a backup knows an older name than a listing does.
        return (named.last(where: \.isPartial) ?? named.last)?.fetched?.upstreamName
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

    /// All whole versions and listings that a model ever had.
    func everyVersion(of name: String, as caller: Store) async throws -> [ModelVersion] {
        try await read(as: caller) {
            try await $0.everyVersion(of: name, partialPrefix: FetchedVersion.listingPrefix, consistency: $1)
        }
    }

    /// All that has happened to a model.
    func log(of name: String, as caller: Store) async throws -> [ModelEvent] {
        try await read(as: caller) { try await $0.log(of: name, consistency: $1) }
    }

    /// Whether `main` has certainly never had a commit, if its meaning is `empty`.
    func vouchesForEmptyMain(of history: History, as caller: Store) async throws -> Bool {
        guard let first = history.versions.filter({ !$0.resolvable.hasParent }).max(by: { $0.revision < $1.revision })
        else { return false }
        // Another branch may have begun earlier, and a `main` may have come and gone between the two.
        let begun = history.visible.map(\.revision).reduce(first.revision, min)
        // A standby may not have heard of a commit to `main`, and a failover or a restore may have lost it.
        guard history.isCurrent, history.home.isLeapDue != true, history.home.leap ?? 0 <= begun else { return false }
        // `main` may have been an alias of another branch's commit. A backup or a bucket brings a commit back without
        // its branch, and does not tell what `main` was.
        let events = try await log(of: history.name, as: caller).filter { $0.revision >= begun }
        let aliases = events.compactMap(\.alias)
        let ofMain = Set<String?>(history.versions.filter { $0.resolvable.ref == nil }.map(\.version))
        return !aliases.contains(Resolver.main) && !events.contains { ofMain.contains($0.version) }
            && aliases.contains { Resolver.branchPrefix + $0 == first.resolvable.ref }
    }

    /// Nil as for `home(of:as:)`. Throws a 409 for a name that could mean several models.
    ///
    /// - Parameter forFetching: throws if the cluster is too old to keep fetched files.
    func history(of asked: String, as caller: Store, forFetching: Bool = false) async throws -> History? {
        guard let (home, isCurrent) = try await find(asked, as: caller) else { return nil }
        if home.pushed.count > 1 { throw Refusal.ambiguous(asked, home) }
        let name = (home.wasPushed ? home.name : home.fetched) ?? asked
        var history = History(
            asked: asked, home: home, isCurrent: isCurrent, name: name, versions: [], wasPushed: home.wasPushed)
        do {
            if home.name != nil || !home.wasPushed { history.versions = try await everyVersion(of: name, as: caller) }
            if home.wasPushed, let fetched = home.fetched, fetched != home.name {
                history.pins = try await everyVersion(of: fetched, as: caller).filter { $0.fetchedCommit != nil }
            }
        } catch let error as HoldfastError where error.code == .incompatible && (!forFetching || home.wasPushed) {
            // A cluster with members of an older release has fetched nothing.
            history.versions = try await versions(of: name, as: caller)
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return nil
        }
        // A push under one name of a fetched model does not change what its other name means.
        if name.lowercased() != asked.lowercased() { history.versions.removeAll { $0.fetchedCommit == nil } }
        if history.versions.contains(where: { $0.fetchedCommit == nil }) { history.wasPushed = true }
        return history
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
