internal import Primitives
internal import Holdfast

// These functions find the primary's changes since the failover, so that the replay does not undo them. They only read.
extension ModelReplay {
    /// Returns the primary's latest version. It is contested if the replay has skipped a version of `main`, or if the
    /// primary has changed such a version or deleted the alias `main`. The replay must then leave it in place.
    func head(of name: String) async throws -> (latest: ModelReference?, isContested: Bool) {
        let (all, events) = try await global.withStore {
            (try await $0.everyVersion(of: name), try await $0.log(of: name))
        }
        func isOfMain(_ version: ModelVersion) -> Bool { !version.isPartial && version.resolvable.ref == nil }
        let changed = Set(events.filter { $0.revision > branch.parted && $0.alias == nil }.map(\.version))
        let hasChanged = all.filter(isOfMain).contains { version in
            if isRetiredByPrimary(version) { return true }
            guard changed.contains(version.version) else { return false }
            if version.isDeleted { return !deleted.contains(version.reference) }
            if case .publish(let own) = branch.models[version.reference], own.root == version.root { return false }
            // Any reader can cause a fetch.
            return !version.isFetched
        }
        let lacksOne = skipped.contains { $0.name == name && isOfMain($0) && branch.mayServe($0) }
        let isOverruled = branch.overruled.contains { $0.name == name }
        return (all.latest?.reference, try await hasUnpinnedMain(of: name) || hasChanged || lacksOne || isOverruled)
    }

    /// The primary's latest version, and those that would come before it if the primary had not deleted or retired them
    /// since the sites parted.
    private func withdrawals(of name: String) async throws -> (latest: ModelVersion?, withdrawn: [ModelVersion]) {
        let (all, events) = try await global.withStore {
            (try await $0.everyVersion(of: name), try await $0.log(of: name))
        }
        let latest = all.adding(assumed.filter { $0.name == name }).latest
        // Any fetched commit may have been the latest.
        let rivals = all.filter { latest?.isFetched != false || !$0.isFetched && $0.outranks(latest) }
        return (
            latest,
            branch.withdrawn(among: rivals, events).filter {
                $0.resolvable.ref == nil && !retired.contains($0.reference)
            }
        )
    }

    /// Finds a withdrawn version with the same files. After a move, it also searches the model's old name.
    /// Files that the latest version still has do not count as withdrawn.
    func withdrawnTwin(of model: ModelVersion, at store: Store) async throws(HoldfastError) -> ModelReference? {
        let sources = branch.models.filter {
            $1 == .delete && $0.version == model.version && branch.firsts[$0]?.root == model.root
        }
        for name in Set(sources.keys.map(\.name) + [model.name]).sorted() {
            let all = try await store.everyVersion(of: name)
            let twins = all.filter {
                $0.root == model.root && !retired.contains($0.reference) && !deleted.contains($0.reference)
            }
            guard !twins.isEmpty, all.latest?.root != model.root else { continue }
            if let twin = branch.withdrawn(among: twins, try await store.log(of: name)).first { return twin.reference }
        }
        return nil
    }

    /// Whether the primary has retired its version since the sites parted. An earlier replay looks the same.
    func isRetiredByPrimary(_ version: ModelVersion) -> Bool {
        version.retired && version.retiredRevision ?? .max > branch.parted && !retired.contains(version.reference)
            && !deleted.contains(version.reference)
    }

    /// Whether only the primary has deleted the alias or the version `main` since the sites parted. It has then chosen its
    /// latest version.
    private func hasUnpinnedMain(of name: String) async throws -> Bool {
        let main = ModelReference(name: name, version: Resolver.main)
        if let own = branch.aliases[main], own.version == nil { return false }
        guard branch.models[main] != .delete,
            let last = try await global.withStore({ try await $0.log(of: name) }).first(where: {
                $0.alias ?? $0.version == Resolver.main
            })
        else { return false }
        return last.revision > branch.parted && (last.version == nil || last.kind == .deleted)
    }

    /// What `latest` must still name when this version arrives, because a copy takes long. Nil if the version would
    /// not become `latest`, or below feature version 5.
    func condition(forPushing model: ModelVersion) async throws -> ModelAlias.Condition? {
        guard model.fetchedCommit == nil else { return nil }
        let (home, latest) = try await global.withStore {
            (try await $0.home(of: model.name), try await $0.version("latest", of: model.name))
        }
        guard home.keepsBranchesApart, [latest, model].compactMap({ $0 }).latest == model else { return nil }
        return latest.map { .names($0.version) } ?? .absent
    }

    /// The primary's latest version.
    func latest(of name: String, without gone: ModelReference? = nil) async throws -> ModelVersion? {
        let all: [ModelVersion] = try await global.withStore { try await $0.everyVersion(of: name) }
        return all.filter { $0.reference != gone }.latest
    }

    /// How this version would undo what the primary has published or withdrawn; nil if it would not.
    ///
    /// Names that people have chosen decide by their order. A Hub client chooses none, and expects its commit to be `main`.
    func displacement(by model: ModelVersion) async throws -> String? {
        let home = try await global.withStore { try await $0.home(of: model.name) }
        guard model.fetchedCommit == nil else {
            guard home.wasPushed, !home.pushed.contains(model.name) else { return nil }
            return "It would hide a pushed model whose name differs only in letter case."
        }
        for twin in home.pushed where twin != model.name {
            guard let new = try await global.withStore({ try await branch.newLatest(of: twin, at: $0) }) else {
                continue
            }
            return "It would hide \(new.reference), which is newer, and whose name differs only in letter case."
        }
        if let twin = try await global.withStore({ try await withdrawnTwin(of: model, at: $0) }) {
            return "It has the same files as \(twin), which is deleted or retired at the primary."
        }
        if let obstacle = try await obstacle(inAncestorsOf: model) { return obstacle }
        // This name takes the branch whatever its rank, and even if it is retired.
        if model.version == Resolver.main {
            let new = try await global.withStore { try await branch.newLatest(of: model.name, lacking: hidden, at: $0) }
            if try await head(of: model.name).isContested || new != nil {
                return "It would become main, but the two sites have conflicting changes to this model."
            }
        }
        guard model.resolvable.ref == nil, !model.retired else { return nil }
        func isCommit(_ version: ModelVersion) -> Bool { version.labels[Resolver.authorLabel] != nil }
        let (latest, withdrawn) = try await withdrawals(of: model.name)
        if model.outranks(latest), try await hasUnpinnedMain(of: model.name) {
            return "It would become main, because the primary has deleted the alias or the version main."
        }
        if hidden.contains(model.reference), model.outranks(latest),
            try await global.withStore({ try await $0.version(Resolver.main, of: model.name) }) == nil
        {
            return "It would become main, but another version was main here."
        }
        // The replay skips an alias `main` that would hide a new version, so that alias does not hide this one either.
        let wasPinned = branch.main(of: model.name) != nil
        if let new = try await global.withStore({ try await branch.newLatest(of: model.name, at: $0) }),
            [new, model].latest == model, isCommit(new) || isCommit(model) || wasPinned
        {
            return "It would replace \(new.reference) as the latest version, which is newer."
        }
        if model.outranks(latest), let higher = withdrawn.first(where: { $0.outranks(model) && wasLiveHere($0) }) {
            return "It would become the latest version only because the primary has withdrawn \(higher.reference)."
        }
        guard isCommit(model) else { return nil }
        if let earlier = skipped.last(where: {
            $0.name == model.name && $0.resolvable.ref == nil && !$0.isFetched && !$0.retired
        }) {
            return "It follows \(earlier.reference), which was skipped."
        }
        for version in withdrawn where !version.isFetched {
            if version.isDeleted { return "It may have files of \(version.reference), which the primary has deleted." }
            // A commit that was made after the retirement has none of the retired version's own files.
            let gone = try await hashes(of: version).subtracting(hashes(of: latest))
            if try await !gone.isDisjoint(with: hashes(of: model)) {
                return "It has files of \(version.reference), which is retired at the primary."
            }
        }
        return nil
    }

    /// Whether this site had the primary's version in the end, neither deleted nor retired.
    private func wasLiveHere(_ version: ModelVersion) -> Bool {
        switch branch.models[version.reference] {
        case .publish(let own): own.root == version.root && !own.retired
        case .delete: false
        case nil: version.revision <= branch.parted
        }
    }

    /// A commit or a tag has files of its parent, so it must not follow a skipped or withdrawn version.
    /// The search passes through the versions that this site has made and deleted, which the primary never gets.
    private func obstacle(inAncestorsOf model: ModelVersion) async throws -> String? {
        var (child, seen) = (model, Set<String>())
        while let word = child.labels[Resolver.parentLabel], Names.isWord(word), seen.insert(word).inserted {
            let parent = ModelReference(name: model.name, version: word)
            if skipped.contains(where: { $0.reference == parent }) { return "It follows \(parent), which was skipped." }
            let (there, isUnchanged) = try await atPrimary(parent)
            let own = branch.firsts[parent]
            // The primary may have given the name to other files. If it has freed them, nothing tells.
            let mayBeSame = own == nil || there == nil || own?.root == there?.root
            if mayBeSame, there?.isDeleted != false && !isUnchanged || there.map(isRetiredByPrimary) == true {
                return "It follows \(parent), which is deleted or retired at the primary."
            }
            if let files = own ?? there,
                let twin = try await global.withStore({ try await withdrawnTwin(of: files, at: $0) })
            {
                return "It follows a copy of \(twin), which is deleted or retired at the primary."
            }
            guard let own, branch.models[parent] == .delete else { break }
            if let source = try await sourceOfMove(to: own), source.isDeleted || isRetiredByPrimary(source) {
                return "It follows a copy of \(source.reference), which is deleted or retired at the primary."
            }
            child = own
        }
        return nil
    }

    /// Finds versions that this site has deleted or retired, but that the primary has moved to another model.
    func movedAtPrimary() async throws -> [(copy: ModelVersion, source: ModelReference)] {
        var (gone, moved) = ([String: [ModelReference]](), Set<String>())
        for (reference, step) in branch.models {
            if case .publish(let model) = step, !model.retired {
                moved.insert("\(model.version) \(model.root)")
            } else {
                gone[reference.version ?? "", default: []].append(reference)
            }
        }
        guard !gone.isEmpty else { return [] }
        return try await global.withStore { store in
            var found: [(copy: ModelVersion, source: ModelReference)] = []
            for copy in try await store.models()
            where copy.revision > branch.parted && !moved.contains("\(copy.version) \(copy.root)") {
                for old in gone[copy.version] ?? [] where old.name != copy.name {
                    guard !copy.retired || branch.models[old] == .delete && branch.models[copy.reference] == nil,
                        let source = try await store.version(copy.version, of: old.name), source.isDeleted,
                        (source.root, source.message) == (copy.root, copy.message), source.revision <= branch.parted
                    else { continue }
                    found.append((copy, old))
                }
            }
            return found
        }
    }

    private func hashes(of version: ModelVersion?) async throws -> Set<String> {
        guard let version else { return [] }
        return try await global.withStore { Set(try await $0.open(version).files.map(\.sha256)) }
    }

    /// The commits of which the primary has kept something since the sites parted.
    func commitsFetchedSince(of name: String) async throws -> Set<String?> {
        let all: [ModelVersion] = try await global.withStore { try await $0.storedVersions(of: name) }
        let new = all.filter { !$0.isDeleted && $0.revision > branch.parted && branch.models[$0.reference] == nil }
        return Set(new.filter { $0.fetchedCommit != nil }.map(\.fetchedCommit))
    }

    /// If this branch has moved the version from another model: that version as the primary has it now.
    /// A move keeps the message, and `model copy` does not.
    func sourceOfMove(to model: ModelVersion) async throws -> ModelVersion? {
        for (old, step) in branch.models where step == .delete && old.version == model.version && old.name != model.name
        {
            let there = try await global.withStore { try await $0.version(model.version, of: old.name) }
            guard let there, there.reference == old, there.root == model.root, there.message == model.message else {
                continue
            }
            // A deletion from before the sites parted says nothing about this copy.
            if there.isDeleted, try await atPrimary(old).1 { continue }
            return there
        }
        return nil
    }

    /// What the primary has done under the two names of a move that the move's copies would undo.
    func change(to source: ModelVersion, movedTo name: String) async throws -> String? {
        if let new = try await global.withStore({ try await branch.newLatest(of: name, at: $0) }) {
            return "published \(new.reference)"
        }
        if source.isDeleted { return "deleted that version" }
        if isRetiredByPrimary(source) { return "retired that version" }
        let events: [ModelEvent] = try await global.withStore { try await $0.log(of: source.name) }
        // The replay may have set `main` already.
        let main = branch.main(of: source.name)
        return events.first {
            let isOwn = $0.alias == Resolver.main && main != nil && $0.version == main
            return $0.revision > branch.parted && $0.alias != nil && !isOwn
        }?.alias.map { "changed the alias \($0)" }
    }

    /// The primary's version of that name, and whether the primary has left it alone since the sites parted.
    func atPrimary(_ reference: ModelReference) async throws -> (ModelVersion?, Bool) {
        // The reads are linearizable, so the primary answers them.
        try await global.withStore { store in
            let there = try await store.storedVersions(of: reference.name).first { $0.version == reference.version }
            let isChanged = try await store.log(of: reference.name).contains {
                $0.revision > branch.parted && $0.alias == nil && $0.version == reference.version
            }
            return (there, !isChanged && !branch.overruled.contains(reference))
        }
    }

    /// True if the primary has created, moved or deleted this Hub tag since the failover.
    func hasChanged(_ tag: String, of name: String) async throws -> Bool {
        let (all, events) = try await global.withStore {
            (try await $0.everyVersion(of: name), try await $0.log(of: name))
        }
        let changed = Set(events.filter { $0.revision > branch.parted && $0.alias == nil }.map(\.version))
        return all.contains { version in
            guard version.resolvable.tag ?? version.version == tag, changed.contains(version.version) else {
                return false
            }
            // An earlier replay has deleted a pushed version whose name the tag takes.
            return version.resolvable.tag != nil || !version.isDeleted || branch.models[version.reference] != .delete
        }
    }
}
