internal import Primitives
internal import Holdfast

// These functions decide whether a version may go to the primary. They only read.
extension ModelReplay {
    /// Predicts whether the replay will skip this version. A push can still fail later.
    func isBlocked(_ model: ModelVersion) async throws -> Bool {
        if try await obstacle(to: model) != nil { return true }
        guard model.resolvable.ref == nil, model.fetchedCommit == nil else { return false }
        // An alias, a Hub tag or a freed version may have the name.
        return try await global.withStore { store in
            let stored = try await store.storedVersions(of: model.name)
            if stored.contains(where: { !$0.isDeleted && $0.resolvable.tag == model.version }) { return true }
            if stored.contains(where: { $0.version == model.version }) { return false }
            return try await store.version(model.version, of: model.name)?.name == model.name
        }
    }

    /// What the primary has done that this version would undo.
    func obstacle(to model: ModelVersion) async throws -> Obstacle? {
        let (there, isUnchanged) = try await atPrimary(model.reference)
        let taken = Self.obstacle(to: model, in: there, isUnchanged: isUnchanged)
        guard there?.isDeleted != false else { return taken }
        if there == nil, branch.overruled.contains(model.reference) {
            return Obstacle(reason: "Orphans of a later failover have changed a version of the same name.")
        }
        if there?.root ?? model.root == model.root, let tag = model.resolvable.tag,
            try await hasChanged(tag, of: model.name)
        {
            return Obstacle(reason: "The primary has changed the tag \(tag) since the failover.", needsRescue: false)
        }
        // A copy would undo what the primary has done to the version under its old name.
        if let source = try await sourceOfMove(to: model),
            let change = try await change(to: source, movedTo: model.name)
        {
            return Obstacle(reason: "It was moved from \(source.reference), and the primary has \(change) meanwhile.")
        }
        if let taken { return taken }
        if let reason = try await displacement(by: model) {
            return Obstacle(reason: reason, needsRescue: model.fetchedCommit == nil)
        }
        guard model.retired, let there, try await wouldBecomeLatest(there) else { return nil }
        return Obstacle(reason: "This site has retired it. Undeleting it would briefly make it the latest version.")
    }

    /// Why the primary's version of the same name is in the way.
    static func obstacle(to model: ModelVersion, in there: ModelVersion?, isUnchanged: Bool) -> Obstacle? {
        guard let there else { return nil }
        if there.root != model.root {
            return Obstacle(reason: "The primary has other files under that name.", needsRescue: false)
        }
        if !model.isFetched, there.resolvable.ref != nil, model.resolvable.ref == nil {
            return Obstacle(
                reason: "The primary has it only as a tag or on a branch, so it is never the latest version.")
        }
        guard there.isDeleted, !isUnchanged else { return nil }
        return Obstacle(reason: "The primary has deleted it meanwhile.", needsRescue: false)
    }

    /// Keeps (1). A move may end at the version that the primary has gone back to under the old name.
    func obstacle(to model: ModelVersion, without choice: ModelReference) async throws -> Obstacle? {
        guard model.reference != choice, try await wouldBecomeLatest(model), try await sourceOfMove(to: model) == nil
        else { return nil }
        return Obstacle(reason: "It would become the latest version in place of \(choice), which is skipped.")
    }

    /// Whether this site has moved a tag to this version, and the primary has put that tag nowhere else. The tag is then
    /// missing or stale, and nothing tells whether the primary or an earlier replay has caused that.
    func leavesTagBehind(skipping model: ModelVersion) async throws -> Bool {
        guard let tag = model.resolvable.tag else { return false }
        let all: [ModelVersion] = try await global.withStore { try await $0.everyVersion(of: model.name) }
        let holders = all.filter { $0.resolvable.tag ?? $0.version == tag }
        return holders.contains { branch.models[$0.reference] == .delete }
            && holders.allSatisfy { $0.isDeleted || branch.models[$0.reference] == .delete }
    }

    /// Whether this site has deleted an alias or a tag that had the name of this version.
    func hasFreedName(of model: ModelVersion) async throws -> Bool {
        let live = try await global.withStore { try await $0.models(named: model.name) }
        return branch.aliases[model.reference] != nil
            || live.contains { $0.resolvable.tag == model.version && branch.models[$0.reference] == .delete }
    }

    private func wouldBecomeLatest(_ version: ModelVersion) async throws -> Bool {
        var live = version
        live.isDeleted = false
        let all: [ModelVersion] = try await global.withStore { try await $0.everyVersion(of: version.name) }
        let before = all.adding(assumed.filter { $0.name == version.name })
        return before.latest?.reference != live.reference && before.adding([live]).latest == live
    }
}

extension [ModelVersion] {
    /// The versions of a model after these have arrived. A version that is there and not deleted stays as it is.
    func adding(_ versions: [ModelVersion]) -> [ModelVersion] {
        let live = Set(filter { !$0.isDeleted }.map(\.version))
        let new = versions.filter { !live.contains($0.version) }
        let replaced = Set(new.map(\.version))
        return filter { !replaced.contains($0.version) } + new
    }
}

extension ModelVersion {
    /// Whether `latest` would prefer this version to the other, if it were neither deleted nor retired.
    func outranks(_ other: ModelVersion?) -> Bool {
        var live = self
        (live.isDeleted, live.retired) = (false, false)
        return [other, live].compactMap { $0 }.latest == live
    }
}
