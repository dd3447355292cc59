internal import Primitives
internal import Holdfast

/// What the upstream has said about one revision of a model.
struct Sighting: Sendable {
    let commit: Upstream.Commit
    let revision: String
    /// The cluster's revision before the upstream was asked.
    let askedAt: Revision

    /// The listing that says the same already, or that was kept since. An old answer must not move a branch back.
    func listing(among versions: [ModelVersion]) -> ModelVersion? {
        let newest = versions.filter { $0.fetched?.revision == revision }.max { $0.revision < $1.revision }
        guard let newest, !newest.isDeleted, let fetched = newest.fetched else { return nil }
        if newest.revision > askedAt { return newest }
        // Another spelling of the branch may have named another commit since then.
        let listings = versions.filter { !$0.isDeleted && $0.fetched?.revision != nil }.sorted {
            $0.revision > $1.revision
        }
        let spellings = Resolver.spellings(of: revision, among: listings.compactMap(\.fetched))
        let last = listings.first { $0.revision <= askedAt && spellings.contains($0.fetched?.revision ?? "") }
        let isSame = (fetched.commit, fetched.upstreamName) == (commit.sha, commit.name)
        return isSame && last?.fetchedCommit == commit.sha ? newest : nil
    }

    /// Keeps the listing, and lets both the name that was asked for and the upstream's own name mean its model.
    ///
    /// - Parameter keepsSpelling: a new model is spelt as it was asked for. Otherwise the upstream's letter case counts,
    ///   so that the first reader does not choose it.
    func keep(
        for history: History, from upstream: Upstream, _ catalog: Catalog, reader: Store, writer: Store,
        keepsSpelling: Bool
    ) async throws -> ModelVersion {
        let (asked, own) = (history.asked, commit.name)
        func keep(in name: String) async throws -> ModelVersion {
            let kept = try await FetchedModel(name: name, store: writer, catalog: catalog).keep(self, from: upstream)
            for other in Set([asked, own]) where other.lowercased() != name.lowercased() {
                guard let home = try await catalog.home(of: other, as: writer), !home.wasPushed, home.fetched == nil
                else { continue }
                _ = try await Self.ifAllowed {
                    try await FetchedModel(name: other, store: writer, catalog: catalog).point(at: kept)
                }
            }
            return kept
        }
        if history.home.fetched == nil, own != asked, let home = try await catalog.home(of: own, as: reader),
            !home.wasPushed,
            let shared = home.fetched ?? (own.lowercased() == asked.lowercased() && !keepsSpelling ? own : nil),
            // The model of that name may be one that has moved away.
            try await catalog.everyVersion(of: shared, as: reader).ownName?.lowercased() ?? own.lowercased()
                == own.lowercased(),
            let kept = try await Self.ifAllowed({ try await keep(in: shared) }),
            try await catalog.home(of: asked, as: reader)?.fetched == shared
        {
            return kept
        }
        return try await keep(in: history.name)
    }

    /// Nil if a right, a policy or a quota forbids the write. The two names are two models then.
    private static func ifAllowed<Value>(_ write: () async throws -> Value) async throws -> Value? {
        do {
            return try await write()
        } catch let error as HoldfastError
            where [.permissionDenied, .preconditionFailed, .resourceExhausted].contains(error.code)
        {
            return nil
        }
    }
}
