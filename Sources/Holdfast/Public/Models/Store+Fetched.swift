internal import NIOCore
internal import ReplicaCore

extension Store {
    /// The version that has this name or alias, also if it is deleted or partial; nil if there never was one. The name
    /// of a deleted version cannot be used again.
    public func version(
        _ version: String, of name: String, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> ModelVersion? {
        let question = ModelLogQuestion(name: name, isNewestFirst: false, resolving: version)
        return try await router.call(ModelLogRequests.log, question, consistency, deadline: deadline).resolved
    }

    /// Every version that a model ever had, also those that are deleted for good.
    ///
    /// - Parameter partialPrefix: a partial version is left out unless its name begins like this.
    /// - Throws: `incompatible` until all members run a release that knows partial versions.
    public func everyVersion(
        of name: String, partialPrefix: String = "", consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> [ModelVersion] {
        try await versions(ModelFilter(name: name, partialPrefix: partialPrefix, includesFreed: true), consistency)
    }

    /// The versions that take room: also the partial ones, and those that can be undeleted.
    package func storedVersions(
        of name: String?, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> [ModelVersion] {
        try await versions(ModelFilter(name: name, partialPrefix: ""), consistency)
    }

    /// All pages of a list, by name and version.
    func versions(_ filter: ModelFilter, _ consistency: ReadConsistency) async throws(HoldfastError) -> [ModelVersion] {
        var filter = filter
        var models: [ModelVersion] = []
        repeat {
            let page = try await router.call(ModelRequests.list, filter, consistency, deadline: deadline)
            guard page.includesFreed == filter.includesFreed else {
                throw HoldfastError(
                    .incompatible,
                    "The cluster cannot keep fetched files until all members run this release. See their releases "
                        + "with: holdfast cluster status")
            }
            models += page.models
            filter.after = page.next
            // A model may have 100,000 partial versions that are not wanted. They stand together, so one page of them is
            // enough. Otherwise each fetched file would cost a walk over all earlier ones.
            if filter.name != nil, let wanted = filter.partialPrefix, let key = page.next?.key,
                key.hasPrefix(ModelVersion.partialPrefix), key < wanted.dropLast()
            {
                filter.after?.key = String(wanted.dropLast())
            }
        } while filter.after != nil
        return models.sorted {
            $0.name == $1.name ? ModelName.precedes($0.version, $1.version) : $0.name < $1.name
        }
    }
}
