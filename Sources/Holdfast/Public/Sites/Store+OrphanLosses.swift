internal import NIOCore
internal import ReplicaCore
internal import Transport

// What would be lost with some orphans: the versions, values, aliases and revocations that the cluster does not have.
extension Store {
    /// A node or a primary that stays silent for so long cannot show another copy.
    private static let comparisonPatience = TimeAmount.seconds(10)

    /// Throws unless the cluster has all that these orphans have written.
    ///
    /// - Parameters:
    ///   - subject: what the orphans are called if they cannot be listed or compared.
    ///   - page: the orphans after one.
    func refuseLoss(of subject: String, _ page: (Store, SiteOrphan?) async throws(HoldfastError) -> [SiteOrphan])
        async throws(HoldfastError)
    {
        let patience = min(timeout, Self.comparisonPatience)
        // A read at a standby leads its client to the primary, where the next request must not go.
        let apart = router.apart()
        defer { apart?.close() }
        var losses: [String]
        do throws(HoldfastError) {
            var (writes, last) = (OrphanedWrites(), SiteOrphan?.none)
            repeat {
                let orphans = try await page(changing(router: router, timeout: patience), last)
                for change in orphans.flatMap(\.changes) { writes.take(change) }
                last = orphans.last
            } while last != nil
            losses = try await writes.lacking(
                in: changing(router: apart ?? router, timeout: patience), apart == nil ? .stale : .linearizable)
        } catch {
            guard ![.notFound, .invalidArgument, .unauthenticated].contains(error.code) else { throw error }
            losses = ["perhaps \(subject), which cannot be compared (\(error.message))"]
        }
        try HoldfastError.refuse(losing: losses)
    }
}

/// What a series of orphans has left in the end.
private struct OrphanedWrites {
    private var values: [Key: [UInt8]] = [:]
    private var versions: [ModelReference: ModelVersion] = [:]
    private var aliases: [ModelReference: String] = [:]
    /// The IDs of the tokens that were revoked.
    private var revoked: Set<String> = []

    mutating func take(_ change: SiteOrphan.Change) {
        switch change {
        case .put(let key, let value): values[key] = value
        case .delete(.key(let key)): values[key] = nil
        case .delete(let keys): values = values.filter { !keys.contains($0.key) }
        case .published(let version): versions[version.reference] = version
        case .deleted(let name, let version): versions[ModelReference(name: name, version: version)] = nil
        // Every push moves `latest`, and its version speaks for it.
        case .alias(let move) where move.alias == RefTable.latest: break
        case .alias(let move): aliases[ModelReference(name: move.name, version: move.alias)] = move.version
        case .token(let token): if token.state == .revoked { revoked.insert(token.id) }
        case .role, .rule: break
        }
    }

    /// A replay may give a version another name, so only its content counts. A value counts also if it was overwritten
    /// since.
    func lacking(in store: Store, _ consistency: ReadConsistency) async throws(HoldfastError) -> [String] {
        var lacking: [String] = []
        if !versions.isEmpty || !aliases.isEmpty {
            let present = try await store.models(includingDeleted: true, consistency: consistency)
            let roots = Set(present.map(\.root))
            lacking += versions.filter { !roots.contains($1.root) }.map { "the version \($0.key)" }
            for (alias, word) in aliases {
                let root = versions[ModelReference(name: alias.name, version: word)]?.root
                let named = present.first {
                    $0.name == alias.name && ($0.aliases + $0.tags).contains(alias.version ?? "")
                }
                if root == nil ? named?.version != word : named?.root != root {
                    lacking.append("the move of the alias \(alias) to version \(word)")
                }
            }
        }
        if !revoked.isEmpty {
            lacking += try await store.tokens(consistency: consistency)
                .filter { revoked.contains($0.id) && [.active, .suspended].contains($0.state) }
                .map { "the revocation of the token \($0.name)" }
        }
        for (key, value) in values {
            let changes = try await store.history(of: key, consistency: consistency).changes
            if !changes.contains(where: { $0.kind == .put && $0.keyValue.value == value }) {
                lacking.append("the value of the key '\(key)'")
            }
        }
        return lacking.sorted(by: >)
    }
}

extension Router {
    /// Another client's router to the same nodes, which the caller closes; nil for a node's own router.
    fileprivate func apart() -> Router? {
        let (names, history, makeTarget) = state.withLock { ($0.targets.map(\.name), $0.history, $0.makeTarget) }
        let endpoints = names.compactMap { Endpoint($0) }
        guard learns, let makeTarget, !endpoints.isEmpty else { return nil }
        let targets = endpoints.map { makeTarget($0, history) }
        let router = Router(targets, learns: true, logger: logger, history: history, makeTarget: makeTarget)
        return Router(router, actingAs: credential)
    }
}
