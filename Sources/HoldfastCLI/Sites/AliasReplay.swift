internal import Primitives
internal import Holdfast

/// Repeats the last change of each alias of one branch at the primary.
struct AliasReplay {
    /// Without an alias `main`, Hub clients get `latest`, which changes during a replay.
    /// So the replay sets that alias as early as it can, and deletes it as late as it can.
    enum Part {
        case settingMain, others, deletingMain

        fileprivate init(of move: SiteOrphan.AliasMove) {
            self = move.alias != Resolver.main ? .others : move.version == nil ? .deletingMain : .settingMain
        }
    }

    /// Has brought the branch's versions.
    let models: ModelReplay
    let store: Store

    private var branch: ReplayPlan.Branch { models.branch }
    private var skipped: [ModelVersion] { models.skipped }

    func run(_ part: Part) async throws(HoldfastError) -> ReplayDocument {
        var document = ReplayDocument()
        for (reference, move) in branch.aliases.sorted(by: { "\($0.key)" < "\($1.key)" }) where Part(of: move) == part {
            document.aliases += 1
            let obstacle: String?
            do throws(HoldfastError) {
                obstacle = try await replay(move, &document)
            } catch {
                guard [.notFound, .preconditionFailed, .alreadyExists, .resourceExhausted].contains(error.code) else {
                    throw error
                }
                // A missing version is the primary's choice, or the replay has reported it already.
                let isRefused = error.code != .notFound
                if isRefused { document.modelsUndecided.append("\(reference)") }
                obstacle = (isRefused ? "The primary has refused it. A second replay may set it. " : "") + error.message
            }
            if let obstacle {
                StandardError.line("Skipped the alias \(reference). \(obstacle)")
            } else {
                document.aliasesMoved += 1
                StandardError.line("The alias \(reference) now names \(move.version ?? "nothing").")
            }
        }
        return document
    }

    /// The primary's latest version, if this site may have had another one.
    private func unchosenLatest(of name: String) async throws(HoldfastError) -> ModelReference? {
        let all = try await store.everyVersion(of: name)
        guard let latest = all.latest else { return nil }
        switch branch.models[latest.reference] {
        case .delete: return latest.reference
        case .publish(let own) where own.retired: return latest.reference
        default: break
        }
        let isChanged = try await store.log(of: name).contains { event in
            event.revision > branch.parted && event.alias == nil
                && branch.models[ModelReference(name: name, version: event.version)] == nil
        }
        let mayDiffer =
            isChanged || skipped.contains { $0.name == name }
            || all.contains { models.isRetiredByPrimary($0) && !models.dueRetirements.contains($0.reference) }
        return mayDiffer ? latest.reference : nil
    }

    /// Returns why the alias stays as it is; nil if it was changed.
    private func replay(_ move: SiteOrphan.AliasMove, _ document: inout ReplayDocument) async throws(HoldfastError)
        -> String?
    {
        let last = try await store.log(of: move.name).first { $0.alias == move.alias }
        if last?.version == move.version { return "The primary has it in this state already." }
        if let last, last.revision > branch.parted { return "The primary has changed it meanwhile." }
        if branch.overruled.contains(ModelReference(name: move.name, version: move.alias)) {
            return "Orphans of a later failover have changed the same alias."
        }
        // Without that alias, `main` is `latest`.
        if move.alias == Resolver.main, last?.version == nil,
            let new = try await branch.newLatest(of: move.name, lacking: models.hidden, at: store)
        {
            return "It would hide \(new.reference), which the primary has got meanwhile."
        }
        let condition: ModelAlias.Condition = last?.version.map { .names($0) } ?? .absent
        guard let version = move.version else {
            // A move has deleted the alias only because its copy was there.
            if let named = last?.version, branch.models[ModelReference(name: move.name, version: named)] == .delete,
                let root = try await store.version(named, of: move.name)?.root,
                let copy = skipped.first(where: { $0.version == named && $0.root == root && $0.name != move.name })
            {
                return "The primary lacks \(copy.reference)."
            }
            if move.alias == Resolver.main, let latest = try await unchosenLatest(of: move.name),
                latest.version != last?.version
            {
                document.modelsUndecided.append("\(latest)")
                return "Hub clients would then get \(latest) as main, which neither site has chosen."
            }
            try await store.deleteAlias(move.alias, of: move.name, if: condition)
            return nil
        }
        // Both sites may have given this name to a version, each with its own files.
        let target = ModelReference(name: move.name, version: version)
        if case .publish(let own) = branch.models[target], try await store.resolve(target).root != own.root {
            return "The primary has other files under the name \(target)."
        }
        guard try await store.resolve(target).version == version else { return "\(target) is an alias at the primary." }
        if models.isRetiredByPrimary(try await store.resolve(target)) {
            document.modelsUndecided.append("\(target)")
            return "\(target) is retired at the primary."
        }
        if let twin = try await models.withdrawnTwin(of: store.resolve(target), at: store) {
            document.modelsUndecided.append("\(target)")
            return "\(target) has the same files as \(twin), which is deleted or retired at the primary."
        }
        try await store.setAlias(move.alias, of: move.name, to: version, if: condition)
        return nil
    }
}
