internal import Primitives
internal import Logging
internal import NIOCore
internal import ReplicaCore

/// What deleting versions of a model has done.
public struct ModelDeletion: Sendable, Hashable {
    /// The model's name.
    public var name: String
    /// The versions that are deleted. Empty if the model had only cached files.
    public var versions: [String]
    /// The aliases and tags that were deleted with them.
    public var aliases: [String]
    /// The bytes that each node gets back: those that no other version has. Nil if counting them took too long.
    public var bytes: UInt64?
    /// Until when the versions can be undeleted, in milliseconds since 1970. Nil if they are deleted for good.
    public var freedAfterMilliseconds: UInt64?
    /// Whether there is a second site. Then both sites keep the bytes until the second one has the deletion.
    public var hasSecondSite = false
    /// Whether the cluster has a bucket. It keeps the bytes for a grace period; see `Store.checkBucket`.
    public var hasBucket = false
    /// Whether the files that gateways had cached of the model are freed too. No undelete brings them back.
    public var hasDroppedCache = false
    /// Those of `aliases` that are tags.
    package var tags: [String] = []
    /// Whether `latest` has named one of the versions.
    package var hasMovedLatest = false
    /// The version that followers of `latest` have served in place of a Hub commit, if it is one of them.
    package var servedAsLatest: String?
}

extension Store {
    /// Deletes a version, or with `all` every version of a model. They are hidden at once. Their bytes go after a
    /// day, or earlier if a disk runs full; until then `undeleteModel` brings them back.
    ///
    /// Up to 32 versions are deleted in one step. If a call for more of them fails, call it again.
    ///
    /// - Parameters:
    ///   - all: must be true for a reference without a version, and false for any other. It also frees what gateways
    ///     have cached of the model.
    ///   - now: frees the bytes at once, also of versions that were deleted before. Pulls of them may then fail.
    ///   - force: deletes the aliases and tags of these versions too.
    /// - Throws: `notFound`, or `preconditionFailed` if an alias or a tag names one of the versions.
    @discardableResult
    public func deleteModel(
        _ reference: ModelReference, all: Bool = false, now: Bool = false, force: Bool = false
    ) async throws(HoldfastError) -> ModelDeletion {
        guard all ? reference.version == nil : reference.version?.isEmpty == false else {
            throw HoldfastError(
                .invalidArgument,
                "Nothing was deleted. Name either one version, as \(reference.name)@VERSION, or only the model and --all "
                    + "for all its versions.")
        }
        let chosen = try await versions(deletedAs: reference, now: now)
        var deletion = ModelDeletion(name: reference.name, versions: [], aliases: [])
        do throws(HoldfastError) {
            if !chosen.isEmpty { deletion = try await delete(chosen, of: reference.name, now: now, force: force) }
        } catch {
            let isProtected = !force && chosen.contains { !$0.protectors.isEmpty }
            guard !isProtected, error.code != .permissionDenied else { throw error }
            var failure = error
            // If the deletion was done, `latest` names a version that must stay.
            if let word = reference.version, word != chosen[0].version, error.code == .outcomeUnknown {
                failure.message += " Name \(chosen[0].reference) then, because '\(word)' may mean another version now."
            }
            if chosen.count > Limits.deletionVersionsMax { failure.message += " A part may be deleted already." }
            throw failure
        }
        if all { deletion.hasDroppedCache = try await dropCached(reference, unpins: true) }
        guard !chosen.isEmpty || deletion.hasDroppedCache else {
            throw HoldfastError(ReplicaCore.Refusal.noVersion(reference.name, reference.version))
        }
        return deletion
    }

    /// The versions that `deleteModel` takes.
    private func versions(deletedAs reference: ModelReference, now: Bool) async throws(HoldfastError) -> [ModelVersion]
    {
        let all = try await models(named: reference.name, includingDeleted: true)
        var chosen = all.filter { reference.version ?? $0.version == $0.version }
        if chosen.isEmpty, let word = reference.version {
            do throws(HoldfastError) {
                // Nothing is deleted under another spelling of the name.
                chosen = [try await resolve(reference)].filter { $0.name == reference.name && !$0.isPartial }
            } catch  where error.code == .notFound && Hex.isDigits(word, count: 40) {
                throw HoldfastError(
                    .notFound,
                    "\(reference) is no version. If gateways have cached that commit, keep it out with: holdfast model "
                        + "block \(reference)")
            }
        }
        // Versions that were deleted before keep their own day.
        if !now, chosen.contains(where: { !$0.isDeleted }) { chosen.removeAll(where: \.isDeleted) }
        return chosen
    }

    /// Deletes the pushes before `newest`, as `deleteModel` does, so that `count` are left up to and including it. A
    /// version that was brought in counts by the time of its first push. Hub commits to other branches than `main` and
    /// imports of an upstream neither count nor go.
    ///
    /// A version also stays in these cases:
    /// - A ref names it, or the next rollback of an alias returns to it.
    /// - The next rollback of `latest` returns to it, and `count` is 2 or more.
    /// - A follower serves it, or has been fetching it for up to six hours.
    ///
    /// If a node has just failed or started, the call waits up to 15 seconds for the followers' reports.
    ///
    /// - Parameter now: frees the bytes of these versions at once, and pulls of them may fail.
    ///   Versions that were deleted before keep their day. So do all while the other site cannot say what it serves.
    /// - Returns: nil if there was nothing to delete.
    @discardableResult
    public func deleteVersions(
        before newest: ModelVersion, keeping count: Int, now: Bool = false
    ) async throws(HoldfastError) -> ModelDeletion? {
        guard count > 0 else { throw HoldfastError(.invalidArgument, "Keep 1 version or more.") }
        guard let last = try await models(named: newest.name).pushes(before: newest, beyond: count).last else {
            return nil
        }
        try await requireWeights(in: newest, replacing: last)
        let used = try await VersionsInUse(of: newest.name, in: self)
        // That answer may take seconds, in which a rollback may have come to need one of them.
        let wayBack = count > 1 ? try await versionBeforeLatest(of: newest.name) : nil
        let old = try await models(named: newest.name).pushes(before: newest, beyond: count).filter {
            $0.version != wayBack && !used.spares($0, beside: newest)
        }
        return old.isEmpty ? nil : try await delete(old, of: newest.name, now: now && !used.isPartial, force: false)
    }

    /// The version to which a rollback of `latest` returns: what it named before, unless that is gone or a Hub commit.
    private func versionBeforeLatest(of name: String) async throws(HoldfastError) -> String? {
        var question = ModelLogQuestion(name: name, after: ModelLog.Place(revision: .max), isNewestFirst: true)
        var (latest, wanted) = (String?.none, String?.none)
        while question.after != nil {
            let page = try await router.call(ModelLogRequests.log, question, deadline: deadline)
            for move in page.events where move.alias == RefTable.latest {
                if latest == nil { (latest, wanted) = (move.version, move.version) }
                guard move.kind == .aliasSet, move.cause != .undelete, move.version == wanted else { continue }
                let isVisible = move.model.map { !$0.isDeleted && !$0.retired } == true
                if wanted != latest, move.cause != .hubCommit, isVisible { return wanted }
                guard let previous = move.previous else { return nil }
                wanted = previous
            }
            question.after = page.next
        }
        // The log has no move to what `latest` named at the migration.
        return wanted
    }

    /// A save that was killed leaves a configuration without weights. People also publish such a version on purpose,
    /// but it replaces none that has weights.
    private func requireWeights(in newest: ModelVersion, replacing old: ModelVersion) async throws(HoldfastError) {
        let names = try await model(newest.reference).files.map { FileName($0.path) }
        guard names.contains(where: \.asksForWeights), !names.contains(where: \.isOfWeights),
            try await model(old.reference).files.contains(where: { FileName($0.path).isOfWeights })
        else { return }
        throw HoldfastError(
            .preconditionFailed,
            "\(newest.reference) has no weights, so no older version was deleted. Push the whole model, or take "
                + "this version back with: holdfast model delete \(newest.reference)")
    }

    /// Retires a version: `latest` leaves it, and never goes back to it. It stays listed and readable, and keeps its bytes and its
    /// aliases, until somebody deletes it.
    ///
    /// - Throws: `invalidArgument` if the reference names no version; `notFound`.
    public func retire(_ reference: ModelReference) async throws(HoldfastError) {
        guard let version = reference.version else {
            throw HoldfastError(.invalidArgument, "Name the version to retire: \(reference.name)@VERSION")
        }
        _ = try await router.command(.deletion(Deletion(retiring: [version], of: reference.name)), deadline: deadline)
    }

    /// For each version, the bytes that it takes on each node beyond what it shares with versions that are not deleted.
    /// Nil where counting them took too long.
    public func ownBytes(
        of versions: [ModelVersion], consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> [UInt64?] {
        var bytes: [UInt64?] = []
        while bytes.count < versions.count {
            let groups = versions[bytes.count...].prefix(CostQuestion.groupsMax).map {
                CostQuestion.Group(name: $0.name, versions: [$0.version])
            }
            let answer = try await router.call(
                SpaceRequests.cost, CostQuestion(groups: groups, isNow: false), consistency, deadline: deadline)
            bytes += answer.bytes.prefix(groups.count).map { $0 }
            if answer.bytes.count < groups.count { break }
        }
        return bytes + repeatElement(nil, count: versions.count - bytes.count)
    }

    /// What these versions take together. The answer has no bytes if they are too many to count.
    func cost(of name: String, _ versions: [String], isNow: Bool) async throws(HoldfastError) -> CostAnswer {
        let groups =
            versions.count > CostQuestion.versionsMax ? [] : [CostQuestion.Group(name: name, versions: versions)]
        return try await router.call(SpaceRequests.cost, CostQuestion(groups: groups, isNow: isNow), deadline: deadline)
    }

    /// Deletes these versions of a list.
    package func delete(_ models: [ModelVersion], of name: String, now: Bool, force: Bool) async throws(HoldfastError)
        -> ModelDeletion
    {
        // The cluster checks each step. This check keeps the first steps from being done when a later one must fail.
        for model in models where !force {
            guard let ref = model.protectors.first else { continue }
            throw HoldfastError(
                ReplicaCore.Refusal.isProtected(name, model.version, by: ref, isTag: model.tags.contains(ref)))
        }
        let versions = models.map(\.version)
        let cost = try await cost(of: name, versions, isNow: now)
        // What `main` and `latest` name goes last, so that they never go back to one of the others meanwhile.
        let heads = versions.count > Limits.deletionVersionsMax ? models.filter(\.isHead).map(\.version) : versions
        let (others, state) = (versions.filter { !heads.contains($0) }, now ? ModelRecord.State.freed : .deleted)
        var changed = try await change(others, of: name, to: state, force: force)
        changed += try await change(heads, of: name, to: state, force: force)
        return ModelDeletion(
            name: name, versions: versions, aliases: models.flatMap(\.protectors), bytes: cost.bytes.first,
            freedAfterMilliseconds: now ? nil : (changed + models).compactMap(\.freedAfterMilliseconds).min(),
            hasSecondSite: cost.hasSecondSite, hasBucket: cost.hasBucket == true, tags: models.flatMap(\.tags),
            hasMovedLatest: models.contains(where: \.isLatest),
            servedAsLatest: models.first { $0.servedAs?.contains(RefTable.latest) == true }?.version)
    }

    /// Returns one version of each step.
    func change(
        _ versions: [String], of name: String, to state: ModelRecord.State, force: Bool = false
    ) async throws(HoldfastError) -> [ModelVersion] {
        var changed: [ModelVersion] = []
        for first in stride(from: 0, to: versions.count, by: Limits.deletionVersionsMax) {
            let step = Deletion(
                name, Array(versions[first...].prefix(Limits.deletionVersionsMax)), to: state, isForced: force)
            let outcome = try await router.command(.deletion(step), deadline: deadline)
            guard case .model(let model) = outcome else { throw HoldfastError.unexpected(outcome) }
            changed.append(ModelVersion(model))
        }
        return changed
    }
}

extension ModelVersion {
    /// The refs that keep it from being deleted. A tag with the version's own name was that version before the migration.
    fileprivate var protectors: [String] { (aliases + tags).filter { $0 != version } }

    /// Whether readers or followers get it as `latest` or `main`.
    fileprivate var isHead: Bool {
        isLatest || (aliases + (servedAs ?? [])).contains { $0 == RefTable.main || $0 == RefTable.latest }
    }
}

extension [ModelVersion] {
    /// The oldest first. Revisions decide, because clocks jump. But the revision of a version that was brought in says
    /// nothing of its age, so its time places it among the others.
    package var inOrderOfPushes: [ModelVersion] {
        // The clock may have gone back, so each time comes with the highest revision up to it.
        var highest: Revision = 0
        let own = filter { !$0.origin.isBroughtIn }.map { ($0.publishedMilliseconds, $0.revision) }.sorted(by: <).map {
            highest = Swift.max(highest, $0.1)
            return (time: $0.0, revision: highest)
        }
        let places: [(version: ModelVersion, place: (Revision, UInt64, Revision))] = map { version in
            guard version.origin.isBroughtIn else { return (version, (version.revision, 0, 0)) }
            let time = version.publishedMilliseconds
            var (low, high) = (0, own.count)
            while low < high {
                let middle = (low + high) / 2
                if own[middle].time <= time { low = middle + 1 } else { high = middle }
            }
            return (version, (low == 0 ? 0 : own[low - 1].revision, time, version.revision))
        }
        return places.sorted { $0.place < $1.place }.map(\.version)
    }

    /// Those of a model's versions that `Store.deleteVersions` takes, unless followers use them.
    package func pushes(before newest: ModelVersion, beyond count: Int) -> [ModelVersion] {
        let pushes = filter { $0.origin.kind == .push || $0.version == newest.version }.inOrderOfPushes
        guard let end = pushes.firstIndex(where: { $0.version == newest.version }) else { return [] }
        return pushes[...end].dropLast(count).filter {
            $0.aliases.isEmpty && $0.tags.isEmpty && !$0.isLatest && $0.isRollbackTarget != true
        }
    }
}
