internal import Primitives
internal import Holdfast

/// Repeats the last change of each version of one branch at the primary.
///
/// Invariants:
/// 1. The replay makes a version `latest` only if it expects this site's last `main` to arrive too. `ReplayCheck`
///    verifies the result.
/// 2. Before each write, the replay checks again whether the primary has changed the model.
struct ModelReplay {
    /// Why a version is skipped.
    struct Obstacle {
        var reason: String
        /// Whether the replay fails unless it saves the version's files.
        var needsRescue = true
    }

    let branch: ReplayPlan.Branch
    let global: GlobalOptions
    /// Gets the versions whose names are taken.
    let rescueDirectory: String?
    /// The versions that this run has retired or deleted. They are no withdrawals of the primary.
    var retired: Set<ModelReference> = []
    var deleted: Set<ModelReference> = []
    /// The versions that the primary has, and that are retired together with the deletions.
    private(set) var dueRetirements: Set<ModelReference> = []
    /// The versions that this run has not brought.
    private(set) var skipped: [ModelVersion] = []
    /// The versions that a dry run has accepted so far.
    private(set) var assumed: [ModelVersion] = []
    /// `Branch.behindMain`.
    let hidden: Set<ModelReference>

    init(branch: ReplayPlan.Branch, global: GlobalOptions, rescueDirectory: String?) {
        (self.branch, self.global, self.rescueDirectory) = (branch, global, rescueDirectory)
        hidden = branch.behindMain
    }

    /// Repeats the pushes and undeletes in their order.
    ///
    /// - Parameter behindMain: takes only the versions of `Branch.behindMain`, or else all others.
    mutating func publish(behindMain: Bool, _ document: inout ReplayDocument) async throws {
        let models = branch.published.filter { hidden.contains($0.reference) == behindMain }
        // A dry run finds the models whose chosen version will not arrive. Keeps (1).
        var trial = self
        for model in models {
            if try await trial.isBlocked(model) { trial.skipped.append(model) } else { trial.assumed.append(model) }
        }
        let missing = branch.choices(among: trial.skipped)
        for model in models {
            document.models += 1
            let expected = try await condition(forPushing: model)
            do {
                var found = try await obstacle(to: model)
                if found == nil, let choice = missing[model.name] {
                    found = try await obstacle(to: model, without: choice)
                }
                if found == nil { found = try await bring(model, ifLatest: expected, &document) }
                guard let found else { continue }
                document.modelsSkipped.append("\(model.reference)")
                if try await leavesTagBehind(skipping: model) { document.modelsUndecided.append("\(model.reference)") }
                try await rescue(model, because: found.reason)
                if found.needsRescue, rescueDirectory == nil { document.modelsLacking.append("\(model.reference)") }
            } catch let error as HoldfastError where error.code == .notFound {
                document.modelsLacking.append("\(model.reference)")
                StandardError.line("Skipped \(model.reference). \(error.message)")
            } catch let error as HoldfastError where error.code == .preconditionFailed && expected != nil {
                // A policy refuses with the same code.
                guard try await condition(forPushing: model) != expected else { throw error }
                document.modelsLacking.append("\(model.reference)")
                StandardError.line("Skipped \(model.reference). The latest version has just changed, so replay again.")
            }
            skipped.append(model)
        }
    }

    /// Pushes or undeletes a version. Returns the reason if the primary refuses its name.
    private mutating func bring(
        _ model: ModelVersion, ifLatest condition: ModelAlias.Condition?, _ document: inout ReplayDocument
    ) async throws -> Obstacle? {
        let reference = model.reference
        let (there, isUnchanged) = try await atPrimary(reference)
        if let obstacle = Self.obstacle(to: model, in: there, isUnchanged: isUnchanged) { return obstacle }
        if let there, !there.isDeleted {
            if model.retired, !there.retired {
                dueRetirements.insert(reference)
            } else {
                StandardError.line("Skipped \(reference). The primary has it already.")
            }
            return nil
        }
        do {
            let replaced = try await replacingTag(with: model, &document) {
                guard let there else { return try await push(model, ifLatest: condition) }
                try await global.withStore { (store) async throws -> Void in
                    if condition != nil { return try await store.undelete(there, ifLatest: condition) }
                    try await store.undeleteModel(reference)
                }
            }
            if let replaced { deleted.insert(replaced) }
        } catch let error as HoldfastError where error.code == .alreadyExists {
            // Only a name that the primary has taken by itself is a plain conflict.
            guard try await hasFreedName(of: model) || model.resolvable.tag != nil else {
                return Obstacle(reason: error.message, needsRescue: there == nil)
            }
            document.modelsUndecided.append("\(reference)")
            return Obstacle(
                reason: "Its name is not free at the primary. A second replay may bring it. If not, delete the tag "
                    + "or the alias \(model.resolvable.tag ?? model.version) first.", needsRescue: there == nil)
        }
        if model.retired {
            try await global.withStore { store in try await store.retire(reference) }
            retired.insert(reference)
        }
        document.modelsPushed += 1
        return nil
    }

    /// Brings a version to the primary. A tag has only one, so this repeats the deletion of the earlier one if nothing
    /// else is in the way, and returns that one.
    private func replacingTag(
        with model: ModelVersion, _ document: inout ReplayDocument, bring: () async throws -> Void
    ) async throws -> ModelReference? {
        do {
            try await bring()
            return nil
        } catch let error as HoldfastError where error.code == .alreadyExists {
            guard let tag = model.resolvable.tag,
                let earlier = try await global.withStore({ try await $0.models(named: model.name) }).first(where: {
                    $0.resolvable.tag ?? $0.version == tag
                }), try await mayDeleteEarly(earlier, for: model)
            else { throw error }
            _ = try await global.withStore { try await $0.deleteModel(earlier.reference) }
            StandardError.line("Deleted \(earlier.reference) to move the tag \(tag) to \(model.reference).")
            // The undelete runs in a separate task, so cancellation cannot stop it. If a signal ends the process here,
            // the next replay reports the tag as undecided.
            do { try await bring() } catch {
                _ = try await Task { [global] in
                    try await global.withStore { try await $0.undeleteModel(earlier.reference) }
                }.value
                throw error
            }
            document.modelsPushed += 1
            return earlier.reference
        }
    }

    /// A push from a directory would leave some names out, so this one copies the files as streams.
    private func push(_ version: ModelVersion, ifLatest: ModelAlias.Condition?) async throws {
        var labels = version.labels
        if let listing = version.fetched, listing.revision != nil {
            let there = try await global.withStore { try await $0.withListings(of: version.name, .linearizable) }
            let newer = there.filter {
                $0.publishedMilliseconds > version.publishedMilliseconds && branch.models[$0.reference] == nil
            }.sorted { $0.revision < $1.revision }
            labels.merge(listing.labels(leaving: [], joining: newer.compactMap(\.fetched))) { $1 }
        }
        var options = PushOptions(version: version.version, message: version.message, labels: labels)
        (options.isRetired, options.ifLatest, options.isCopy) = (version.retired, ifLatest, ifLatest != nil)
        // This takes two clients: a client that has gone to the primary would not find the chunks.
        try await global.withStore { [options] here in
            let model = try await here.open(version)
            let files = model.files.map { FileSource(path: $0.path, copying: $0.path, of: model) }
            _ = try await global.withStore { try await $0.push(files, as: version.name, options: options) }
        }
    }

    private func rescue(_ model: ModelVersion, because obstacle: String) async throws {
        var advice = "Before you drop the orphans, save its files with --save-skipped DIR."
        if let rescueDirectory {
            // Two branches may have used one name.
            let place = "\(rescueDirectory)/\(model.reference)-\(model.root.prefix(12))"
            _ = try await global.withStore { store in try await store.pull(model, into: place) }
            advice = "Its files are in \(place)"
        }
        StandardError.line("Skipped \(model.reference). \(obstacle) \(advice)")
    }
}

extension ReplayDocument {
    /// Only a person knows whether this version should still go.
    mutating func leave(_ reference: ModelReference, undone verb: String) {
        modelsUndecided.append("\(reference)")
        StandardError.line(
            "Did not \(verb) \(reference), because the primary may still need it. "
                + "See its changes with: holdfast model log \(reference.name)")
    }
}
