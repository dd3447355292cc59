internal import Primitives
internal import Logging
internal import NIOCore
internal import ReplicaCore

/// What deleting versions of a model has done.
public struct ModelDeletion: Sendable, Hashable {
    /// The model's name.
    public var name: String
    /// The versions that are deleted.
    public var versions: [String]
    /// The aliases that were deleted with them.
    public var aliases: [String]
    /// The bytes that each node gets back: those that no other version has. Nil if counting them took too long.
    public var bytes: UInt64?
    /// Until when the versions can be undeleted, in milliseconds since 1970. Nil if they are deleted for good.
    public var freedAfterMilliseconds: UInt64?
    /// Whether there is a second site. Then both sites keep the bytes until the second one has the deletion.
    public var hasSecondSite = false
    /// Whether the cluster has a bucket. It keeps the bytes for a grace period; see `Store.checkBucket`.
    public var hasBucket = false
    /// Whether an erased commit's model still has single files that no whole commit accounts for.
    package var leavesFiles = false
    /// The version whose undelete undoes all of this; nil if only the model's name does.
    package var undoWord: String?
}

extension Store {
    /// Deletes a version, or with `all` every version of a model. They are hidden at once. Their bytes go after a
    /// day, or earlier if a disk runs full; until then `undeleteModel` brings them back.
    ///
    /// The listings and other copies of a fetched commit are deleted with it. So are its single files,
    /// unless another commit may need them.
    ///
    /// Up to 32 versions are deleted in one step. If a call for more of them fails, call it again.
    ///
    /// - Parameters:
    ///   - all: must be true for a reference without a version, and false for any other.
    ///   - now: frees the bytes at once, also of versions that were deleted before. Pulls of them may then fail.
    ///   - force: deletes the aliases of these versions too.
    /// - Throws: `notFound`, or `preconditionFailed` if an alias names one of the versions.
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
        var chosen = try await versions(deletedAs: reference, now: now)
        var looked: Revision?
        if chosen.contains(where: { $0.fetched != nil }) {
            looked = try await home(of: reference.name).revision
            chosen = try await versions(deletedAs: reference, now: now)
        }
        var leavesFiles = false
        if now, reference.version != nil, chosen.contains(where: { $0.fetched != nil && !$0.isSingleFile }) {
            let going = Set(chosen.map(\.version))
            let rest = try await storedVersions(of: reference.name).filter { !going.contains($0.version) }
            let wholes = Set(rest.filter(\.isFetched).map(\.fetchedCommit))
            leavesFiles = rest.contains { $0.isSingleFile && !wholes.contains($0.fetchedCommit) }
        }
        do throws(HoldfastError) {
            var deletion = try await delete(chosen, of: reference.name, now: now, force: force, listingsAsAt: looked)
            deletion.leavesFiles = leavesFiles
            return deletion
        } catch {
            let isProtected = !force && chosen.contains { !$0.aliases.isEmpty }
            guard !isProtected, error.code != .permissionDenied else { throw error }
            var failure = error
            // After a part of the deletion, or a fetch, `latest` may name a version that must stay.
            if let word = reference.version, let meant = chosen.undoWord, word != meant, !Hex.isDigits(word, count: 40),
                looked != nil || error.code == .outcomeUnknown
            {
                failure.message +=
                    " Name \(reference.name)@\(meant) then, because '\(word)' may mean another version now."
            }
            if chosen.count > Limits.deletionVersionsMax { failure.message += " A part may be deleted already." }
            throw failure
        }
    }

    /// Deletes a single file of fetched commits, unless a commit that stays has no whole version, and may need it.
    ///
    /// - Returns: whether the file is deleted.
    package func deleteUnlessShared(_ file: ModelVersion) async throws(HoldfastError) -> Bool {
        let looked = try await home(of: file.name).revision
        let staying = try await storedVersions(of: file.name).filter { !$0.isDeleted }
        guard !staying.haveOnlyPartsOfCommit else { return false }
        _ = try await delete([file], of: file.name, now: false, force: false, listingsAsAt: looked)
        return true
    }

    /// The versions that `deleteModel` takes.
    private func versions(deletedAs reference: ModelReference, now: Bool) async throws(HoldfastError) -> [ModelVersion]
    {
        let all = try await storedVersions(of: reference.name)
        var chosen = all
        if let word = reference.version {
            chosen = all.filter { $0.version == word }
            if chosen.isEmpty, !all.contains(where: { $0.fetchedCommit == word }) {
                // Nothing is deleted under another spelling of the name.
                chosen = [try await resolve(reference)].filter { $0.name == reference.name }
            }
            let commit = chosen.isEmpty ? word : chosen.first { $0.isFetched }?.fetchedCommit
            // A read may have fetched a deleted commit again. That copy would go on serving its weights.
            let twins = all.filter {
                $0.isFetched && $0.fetchedCommit == commit && $0.version != chosen.first?.version
            }
            if let twin = twins.first(where: { !$0.isDeleted }), chosen.allSatisfy(\.isDeleted) || now {
                throw HoldfastError(
                    .preconditionFailed,
                    "That commit was fetched again. First use: holdfast model delete \(twin.reference)")
            }
            if let commit { chosen += twins + all.parts(onlyOf: commit, now: now) }
        }
        guard !chosen.isEmpty else {
            throw HoldfastError(ReplicaCore.Refusal.noVersion(reference.name, all.isEmpty ? nil : reference.version))
        }
        // Versions that were deleted before keep their own day.
        if !now, chosen.contains(where: { !$0.isDeleted }) { chosen.removeAll(where: \.isDeleted) }
        return chosen
    }

    /// Deletes the versions that were published before `newest`, as `deleteModel` does, so that `count` versions are left
    /// up to and including it. Versions that an alias or `latest` names stay as well, and so do those that the next rollback
    /// of an alias returns to, those that followers serve, and for up to six hours those that they are fetching. If a node has
    /// just failed or started, the call waits up to 15 seconds for the followers' reports.
    /// The newest versions by time and by number also stay, because an import can bring older ones back. The tags and other
    /// branches of Hub clients neither count nor go, and neither do the fetched commits of a pushed model.
    ///
    /// - Parameter now: frees the bytes of these versions at once: nobody can undelete them, and pulls of them may fail.
    ///   Versions that were deleted before keep their day. So do all while the other site cannot say what it serves.
    /// - Returns: nil if there was nothing to delete.
    @discardableResult
    public func deleteVersions(
        before newest: ModelVersion, keeping count: Int, now: Bool = false
    ) async throws(HoldfastError) -> ModelDeletion? {
        guard count > 0 else { throw HoldfastError(.invalidArgument, "Keep 1 version or more.") }
        guard let last = try await versions(before: newest, beyond: count).last else { return nil }
        try await requireWeights(in: newest, replacing: last)
        let used = try await VersionsInUse(of: newest.name, in: self)
        // That answer may take seconds, in which a rollback may have come to need one of them.
        let old = try await versions(before: newest, beyond: count).filter { !used.spares($0, beside: newest) }
        return old.isEmpty ? nil : try await delete(old, of: newest.name, now: now && !used.isPartial, force: false)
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

    /// The versions that `deleteVersions` takes, unless followers use them.
    private func versions(before newest: ModelVersion, beyond count: Int) async throws(HoldfastError) -> [ModelVersion]
    {
        let all = try await models(named: newest.name).filter {
            $0.resolvable.ref == newest.resolvable.ref && $0.isFetched == newest.isFetched
        }
        let latest = try await version(RefTable.latest, of: newest.name)?.version
        let earlier = all.filter { $0.revision <= newest.revision }.sorted { $0.revision < $1.revision }
        // An import, a replay and an extraction give old versions new revisions. Their times or numbers show their age.
        var kept = Array(earlier.sorted { $0.publishedMilliseconds < $1.publishedMilliseconds }.suffix(count))
        let shape = newest.version.filter { !$0.isNumber }
        let series = earlier.filter { $0.version.filter { !$0.isNumber } == shape }
            .sorted { ModelName.precedes($0.version, $1.version) }
        let places = earlier.suffix(count).count { $0.version.filter { !$0.isNumber } == shape }
        if series.last?.version == newest.version { kept += series.suffix(places) }
        let spared = Set(kept.map(\.version))
        return earlier.dropLast(count).filter {
            $0.aliases.isEmpty && $0.isRollbackTarget != true && $0.version != latest && !spared.contains($0.version)
        }
    }

    /// Brings a deleted version back, or all of them if the reference names none. Deleted aliases do not come back,
    /// and of a Hub tag's versions, only the last one that was not freed does. A fetched commit brings its listings.
    /// Each call undoes one deletion of a commit. If no version has the given name, it undoes the most recent one.
    ///
    /// - Returns: the versions. A version that is named and was not deleted counts too.
    /// - Throws: `notFound` if there is nothing to bring back, or the bytes were freed. `alreadyExists` if
    ///   its name or tag now means another version to Hub clients.
    @discardableResult
    public func undeleteModel(_ reference: ModelReference) async throws(HoldfastError) -> [String] {
        var versions = reference.version.map { [$0] } ?? []
        var (parts, shared) = ([String](), [String]())
        if versions.isEmpty {
            // A tag of a Hub client may have had several versions. Only the one that it meant last comes back.
            let all = try await storedVersions(of: reference.name)
            let meanings = Dictionary(all.map { ($0.resolvable.tag ?? $0.version, $0) }) {
                $0.freedAfterMilliseconds ?? .max > $1.freedAfterMilliseconds ?? .max ? $0 : $1
            }
            let meant = Set(meanings.values.map(\.version))
            versions = all.filter { $0.isDeleted && meant.contains($0.version) }.map(\.version)
            shared = all.filter(\.isSingleFile).map(\.version)
        }
        guard !versions.isEmpty else {
            throw HoldfastError(
                .notFound,
                "No version of \(reference.name) can be undeleted. List those that can with: holdfast model list --deleted"
            )
        }
        if let word = reference.version, let commit = CommitDeletions.commit(in: word) {
            (versions, parts, shared) = CommitDeletions(of: commit, among: try await storedVersions(of: reference.name))
                .undone(by: word)
        }
        _ = try await change(versions + parts, of: reference.name, to: .undeleted)
        // A concurrent deletion of another commit may have deleted these shared files, so restore them again.
        _ = try await change(shared, of: reference.name, to: .undeleted)
        return versions
    }

    /// One word for each deletion of the same fetched commit that an undelete can still undo, the earliest first.
    package func deletions(ofCommitIn reference: ModelReference) async throws(HoldfastError) -> [String] {
        guard let commit = reference.version.flatMap(CommitDeletions.commit) else { return [] }
        return CommitDeletions(of: commit, among: try await storedVersions(of: reference.name)).words
    }

    /// Brings one pushed version back, with a condition like `PushOptions.ifLatest`. That needs feature version 5.
    package func undelete(_ version: ModelVersion, ifLatest: ModelAlias.Condition?) async throws(HoldfastError) {
        let latest: String? = ifLatest.map { if case .names(let version) = $0 { version } else { "" } }
        _ = try await change([version.version], of: version.name, to: .undeleted, if: latest.map { .latest($0) })
    }

    /// Retires a version: `latest` passes over it from now on. It stays listed and readable, and keeps its bytes and its
    /// aliases, until somebody deletes it.
    ///
    /// - Throws: `invalidArgument` if the reference names no version; `notFound`.
    public func retire(_ reference: ModelReference) async throws(HoldfastError) {
        guard var version = reference.version else {
            throw HoldfastError(.invalidArgument, "Name the version to retire: \(reference.name)@VERSION")
        }
        if Hex.isDigits(version, count: 40) {
            let all = try await withListings(of: reference.name, .linearizable)
            let live = all.filter { !$0.isDeleted && ($0.fetchedCommit == version || $0.version == version) }
            guard live.isEmpty || !live.allSatisfy(\.isPartial) else {
                throw HoldfastError(.notFound, "\(reference) is only partly fetched, so it cannot be retired.")
            }
            // The cluster refuses a deleted copy, which could come back unretired. A retired one must not hide a new copy.
            version = all.filter { !($0.isDeleted && $0.retired) }.name(ofCommit: version)
            if let copy = live.first(where: \.isFetched), all.contains(where: { $0.version == version && $0.isDeleted })
            {
                throw HoldfastError(
                    .notFound, "\(reference) is deleted, and was fetched again. Retire \(copy.reference) instead.")
            }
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

    /// The two conditions exclude each other, and need feature version 5.
    ///
    /// - Parameters:
    ///   - listingsAsAt: each step needs `Deletion.Condition.listingsAsAt` with this revision.
    ///   - ifLatest: what `main` and `latest` name goes only if `latest` is still this version.
    package func delete(
        _ models: [ModelVersion], of name: String, now: Bool, force: Bool, listingsAsAt: Revision? = nil,
        ifLatest: String? = nil
    ) async throws(HoldfastError) -> ModelDeletion {
        // The cluster checks each step. This check keeps the first steps from being done when a later one must fail.
        for model in models where !force {
            guard let alias = model.aliases.first else { continue }
            throw HoldfastError(ReplicaCore.Refusal.isProtected(name, model.version, by: alias))
        }
        let versions = models.map(\.version)
        let cost = try await cost(of: name, versions, isNow: now)
        // What `main` and `latest` name goes after the other versions, so that they never name one of those meanwhile.
        // They go in one step with their listings, so a deletion that was refused can be repeated by the same name.
        let (latest, isOneCommit) = (models.latest?.version, models.undoWord != nil)
        let heads = Set(
            models.filter { $0.aliases.contains(Resolver.main) || $0.version == latest || isOneCommit && $0.isFetched }
                .map(\.version))
        let listings: [String] = models.filter { $0.fetched?.revision != nil }.map(\.version)
        let late = heads.union(listings)
        let (last, most) = (versions.filter(heads.contains) + listings, Limits.deletionVersionsMax)
        let steps: [[String]] =
            versions.count > most
            ? [versions.filter { !late.contains($0) }, Array(last.prefix(most)), Array(last.dropFirst(most))]
            : [versions]
        var changed: [ModelVersion] = []
        for (index, step) in steps.enumerated() {
            var condition: Deletion.Condition?
            if let listingsAsAt { condition = .listingsAsAt(listingsAsAt) }
            if let ifLatest, steps.count == 1 || index == 1 { condition = .latest(ifLatest) }
            changed += try await change(step, of: name, to: now ? .freed : .deleted, force: force, if: condition)
        }
        return ModelDeletion(
            name: name, versions: versions, aliases: models.flatMap(\.aliases), bytes: cost.bytes.first,
            freedAfterMilliseconds: now ? nil : (changed + models).compactMap(\.freedAfterMilliseconds).min(),
            hasSecondSite: cost.hasSecondSite, hasBucket: cost.hasBucket == true, undoWord: models.undoWord)
    }

    /// Returns one version of each step.
    private func change(
        _ versions: [String], of name: String, to state: ModelRecord.State, force: Bool = false,
        if condition: Deletion.Condition? = nil
    ) async throws(HoldfastError) -> [ModelVersion] {
        var changed: [ModelVersion] = []
        for first in stride(from: 0, to: versions.count, by: Limits.deletionVersionsMax) {
            let step = Deletion(
                name, Array(versions[first...].prefix(Limits.deletionVersionsMax)), to: state, isForced: force,
                if: condition)
            let outcome = try await router.command(.deletion(step), deadline: deadline)
            guard case .model(let model) = outcome else { throw HoldfastError.unexpected(outcome) }
            changed.append(ModelVersion(model))
        }
        return changed
    }
}

extension ModelVersion {
    /// Whether it keeps one file for all fetched commits that have that file.
    package var isSingleFile: Bool { isPartial && version.hasPrefix(FetchedVersion.filePrefix) }
}

extension [ModelVersion] {
    /// The only version, or the head of the only fetched commit, which brings its other parts back.
    fileprivate var undoWord: String? {
        guard count > 1 else { return first?.version }
        let heads = filter { !$0.isSingleFile }
        guard heads.allSatisfy({ $0.isFetched || $0.fetched?.revision != nil }),
            Set(heads.map(\.fetchedCommit)).count == 1
        else { return nil }
        return (heads.first(where: \.isFetched) ?? heads.first)?.version
    }

    /// This word, unless it is the ID of a commit that is here only under a later name, such as `ID.2`.
    fileprivate func name(ofCommit word: String) -> String {
        guard !contains(where: { $0.version == word }) else { return word }
        let copies = filter { $0.isFetched && $0.fetchedCommit == word }
        return copies.max { $0.revision < $1.revision }?.version ?? word
    }

    /// Whether these versions include a commit that is only partly fetched.
    fileprivate var haveOnlyPartsOfCommit: Bool {
        let wholes = Set(filter(\.isFetched).map(\.fetchedCommit))
        return contains { $0.fetched?.revision != nil && !wholes.contains($0.fetchedCommit) }
    }

    /// The partial versions that go with a commit. Commits share equal files, so those stay while another commit has no
    /// whole version. They then go with a later deletion.
    fileprivate func parts(onlyOf commit: String, now: Bool) -> [ModelVersion] {
        // Another commit that can still be undeleted must not lose its files for good.
        let others = filter { (now || !$0.isDeleted) && $0.fetchedCommit != commit }
        let wholes = Set(others.filter(\.isFetched).map(\.fetchedCommit))
        let areShared = Dictionary(grouping: others) { $0.fetchedCommit ?? "" }
            .contains { CommitDeletions(of: $0.key, among: $0.value).mayNeedFiles }
        return filter { part in
            guard part.isPartial, part.fetched?.sameAs == nil else { return false }
            guard part.isSingleFile else { return part.fetchedCommit == commit }
            return !areShared
                && (part.fetchedCommit == commit || (now || !part.isDeleted) && !wholes.contains(part.fetchedCommit))
        }
    }
}
