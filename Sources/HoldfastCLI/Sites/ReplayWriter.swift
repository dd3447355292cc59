internal import Holdfast
internal import Primitives

/// Carries out one step of a replay at the primary.
struct ReplayWriter {
    let model: DivergedModel
    let store: Store
    let global: GlobalOptions

    /// Returns the reason if the primary refuses the step, or if this site lacks its bytes.
    func perform(_ step: DivergedModel.Step) async throws -> ReplaySkip? {
        let reference = ModelReference(name: model.name, version: step.word)
        do {
            switch (step, model.own.versions[step.word], model.theirs.versions[step.word]) {
            case (.bring, let version?, _): return try await bring(version)
            case (.delete, _, let version?): return try await delete(version)
            case (.retire, _, _): try await store.retire(reference)
            case (.alias(let alias), _, _): try await move(alias)
            case (.bring, nil, _), (.delete, _, nil): preconditionFailure("a step names a known version")
            }
            return nil
        } catch let error as HoldfastError {
            switch (step, error.code) {
            case (.bring, .notFound): return ReplaySkip(.lacking, error.message)
            case (.bring, .preconditionFailed):
                // A policy refuses with the same code.
                let latest = try await store.version("latest", of: model.name)
                guard latest?.version != model.theirs.heads.latest else { throw error }
                return ReplaySkip(.lacking, "The latest version has just changed, so replay again.")
            case (_, .notFound), (_, .alreadyExists), (_, .preconditionFailed), (.alias, .resourceExhausted):
                return ReplaySkip(.undecided, "The primary has refused it. \(error.message)")
            default: throw error
            }
        }
    }

    private func move(_ alias: String) async throws(HoldfastError) {
        let condition: ModelAlias.Condition = model.theirs.aliases[alias].map { .names($0) } ?? .absent
        let target = model.own.aliases[alias]
        if let target {
            try await store.setAlias(alias, of: model.name, to: target, if: condition, allowIncomplete: true)
        } else {
            try await store.deleteAlias(alias, of: model.name, if: condition)
        }
        StandardError.line("The alias \(model.name)@\(alias) now names \(target ?? "nothing").")
    }

    private func delete(_ version: ModelVersion) async throws(HoldfastError) -> ReplaySkip? {
        if version.isSingleFile {
            let isDeleted = try await store.deleteUnlessShared(version)
            return isDeleted ? nil : ReplaySkip(.settled, "A commit may need it.")
        }
        // This run may have moved its aliases since it was read. The primary checks them.
        var version = version
        version.aliases = []
        let latest = version.fetched == nil ? model.theirs.heads.latest : nil
        _ = try await store.delete([version], of: model.name, now: false, force: false, ifLatest: latest)
        return nil
    }

    private func bring(_ version: ModelVersion) async throws -> ReplaySkip? {
        guard let rival = model.theirs.rival(of: version) else {
            return try await add(version, to: model.theirs.latest)
        }
        do {
            // This attempt sends the bytes and meets the quotas and policies, so the name is free only for a moment.
            return try await add(version, to: model.theirs.latest)
        } catch let error as HoldfastError where error.code == .alreadyExists {
            _ = try await delete(rival)
        }
        do {
            let heads = model.theirs.heads(after: .version(rival.with(isDeleted: true)))
            return try await add(version, to: model.theirs.live(heads.latest))
        } catch {
            // Cancellation cannot stop a separate task. If the process ends here, the next replay reports the tag.
            _ = try await Task { [store] in try await store.undeleteModel(rival.reference) }.value
            throw error
        }
    }

    /// Pushes or undeletes a version. A copy takes long, so it replaces `latest` only if that has not changed.
    private func add(_ version: ModelVersion, to latest: ModelVersion?) async throws -> ReplaySkip? {
        var condition: ModelAlias.Condition?
        if version.fetched == nil, [latest, version].compactMap({ $0 }).latest == version {
            condition = latest.map { .names($0.version) } ?? .absent
        }
        var root = version.root
        if let there = model.theirs.versions[version.version] {
            try await store.undelete(there, ifLatest: condition)
        } else {
            root = try await push(version, ifLatest: condition).root
        }
        if version.retired { try await store.retire(version.reference) }
        return root == version.root ? nil : ReplaySkip(.undecided, "Its files have arrived with another commit ID.")
    }

    /// A push from a directory would leave some names out, so this one copies the files as streams.
    private func push(_ version: ModelVersion, ifLatest: ModelAlias.Condition?) async throws -> ModelVersion {
        var labels = version.labels
        // The primary may never hear of a `main` that was deleted here, and must not take it for empty.
        if !version.isOnMain, labels[Resolver.parentLabel] == "" { labels[Resolver.parentLabel] = "/" }
        if version.fetched != nil, !version.isSingleFile {
            let there = try await store.withListings(of: model.name, .linearizable)
            labels.merge(model.labels(of: version, joining: there)) { $1 }
        }
        var options = PushOptions(version: version.version, message: version.message, labels: labels)
        (options.isRetired, options.ifLatest, options.isCopy) = (version.retired, ifLatest, ifLatest != nil)
        options.isStored = true
        // This takes a second client: one that has gone to the primary would not find the chunks.
        return try await global.withStore { [options] here in
            let source = try await here.open(version)
            let files = source.files.map { FileSource(path: $0.path, copying: $0.path, of: source) }
            return try await store.push(files, as: model.name, options: options).model
        }
    }
}
