internal import Primitives
internal import Holdfast

// Repeating deletions and retirements. Their order keeps `latest` and `main` from falling to a version that is about to go.
extension ModelReplay {
    /// Repeats the deletions and retirements, except those that may have relied on a skipped version.
    ///
    /// - Parameter deletingMain: repeats the deletions of aliases `main`. Until then, they hide what is `latest`.
    mutating func delete(_ document: inout ReplayDocument, deletingMain: () async throws -> ReplayDocument) async throws
    {
        let going = dueRetirements.union(branch.models.filter { $1 == .delete }.keys)
        let references = going.sorted { "\($0)" < "\($1)" }
        var (heads, pinned) = (Set<ModelReference?>(), Set<ModelReference?>())
        for name in Set(references.map(\.name)) {
            heads.insert(try await latest(of: name)?.reference)
            try await warnIfNeverPushed(name)
            let main = try await global.withStore { try await $0.version(Resolver.main, of: name)?.reference }
            if let main, branch.models[main] == .delete { pinned.insert(main) }
        }
        for (copy, source) in try await movedAtPrimary() {
            document.modelsUndecided.append("\(copy.reference)")
            StandardError.line(
                "This site has deleted or retired \(source), but the primary has its files as \(copy.reference). "
                    + "If they should go, type: holdfast model delete \(copy.reference)")
        }
        let ordered = references.filter { !heads.contains($0) } + references.filter { heads.contains($0) }
        for isPinned in [false, true] {
            if isPinned { document.add(try await deletingMain()) }
            for reference in ordered where pinned.contains(reference) == isPinned {
                let (head, isContested) = try await head(of: reference.name)  // Keeps (2).
                var isNeeded = head == reference && isContested
                if head == reference, let next = try await latest(of: reference.name, without: reference)?.reference,
                    going.contains(next), !pinned.contains(next)
                {
                    isNeeded = true
                }
                if reference.version == Resolver.main, branch.models[reference] == .delete,
                    isContested || head != reference && head.map(going.contains) == true
                {
                    isNeeded = true
                }
                if !dueRetirements.contains(reference) {
                    try await delete(reference, isNeeded: isNeeded, head: head, &document)
                } else if try await !atPrimary(reference).1 && head == reference || isNeeded
                    || hasWaitingChild(reference, document)
                {
                    document.leave(reference, undone: "retire")
                } else {
                    try await global.withStore { try await $0.retire(reference) }
                    retired.insert(reference)
                    document.modelsPushed += 1
                }
            }
        }
    }

    /// Whether a second replay is to bring a child of this version. It would take a retirement for the primary's.
    private func hasWaitingChild(_ parent: ModelReference, _ document: ReplayDocument) -> Bool {
        skipped.contains {
            $0.name == parent.name && $0.labels[Resolver.parentLabel] == parent.version
                && document.modelsUndecided.contains("\($0.reference)")
        }
    }

    /// Whether a version may go before all others have arrived, because a tag needs its name.
    func mayDeleteEarly(_ version: ModelVersion, for tag: ModelVersion) async throws -> Bool {
        guard branch.models[version.reference] == .delete, version.aliases.isEmpty,
            skippedSuccessor(of: version) == nil,
            try await atPrimary(version.reference).1,
            // Any version of `main` may become the latest one if a later step is skipped.
            version.resolvable.ref != nil
        else { return false }
        let live = try await global.withStore { try await $0.models(named: version.name) }
        if live.contains(where: { $0.root == version.root && branch.models[$0.reference] != .delete }) { return true }
        for copy in branch.published where copy.root == version.root && copy != tag {
            guard let there = try await atPrimary(copy.reference).0, !there.isDeleted else { return false }
        }
        return true
    }

    /// `push --keep` deletes a version because a newer one is there, and a renaming because a copy is.
    /// A skipped tag holds back only its own versions.
    private func skippedSuccessor(of version: ModelVersion) -> ModelVersion? {
        skipped.first {
            $0.name == version.name && branch.mayServe($0) && [nil, version.resolvable.tag].contains($0.resolvable.tag)
                || $0.root == version.root
        }
    }

    /// Warns if this site has pushed and deleted a model. The primary then does not know that its name is private.
    private func warnIfNeverPushed(_ name: String) async throws {
        guard branch.firsts.contains(where: { $0.name == name && $1.fetched == nil }),
            try await !global.withStore({ try await $0.home(of: name).wasPushed })
        else { return }
        StandardError.line(
            "WARNING: The primary does not know that \(name) was pushed, so a gateway may ask its upstream for that name. "
                + "To prevent that, push any file under that name, and delete it.")
    }

    /// - Parameter isNeeded: true if the deletion could make the wrong version `latest`. The version then stays.
    /// - Parameter head: the latest version when that was decided.
    private mutating func delete(
        _ reference: ModelReference, isNeeded: Bool, head: ModelReference?, _ document: inout ReplayDocument
    ) async throws {
        document.models += 1
        let found = try await atPrimary(reference)
        guard case (let there?, true) = found, !there.isDeleted else {
            // `replacingTag` may have deleted it.
            if !deleted.contains(reference) {
                let reason =
                    found.0?.isDeleted == false ? " It stays, because somebody has pushed or undeleted it." : ""
                StandardError.line("Skipped \(reference), which was deleted here.\(reason)")
            }
            return
        }
        func skip(because reason: String) {
            StandardError.line("Skipped the deletion of \(reference), because \(reason).")
        }
        if let successor = skippedSuccessor(of: there) {
            if head == reference, successor.name == there.name { document.modelsUndecided.append("\(reference)") }
            return skip(because: "\(successor.reference) is missing")
        }
        if let alias = there.aliases.first {
            document.modelsUndecided.append("\(reference)")
            return skip(because: "the alias \(alias) names it at the primary")
        }
        if isNeeded { return document.leave(reference, undone: "delete") }
        let used = there.fetchedCommit == nil ? [] : try await commitsFetchedSince(of: there.name)
        if used.contains(there.fetchedCommit) { return skip(because: "the primary has fetched more of it") }
        // Each partial version of a fetched commit has its own step.
        if there.isSingleFile {
            let isDeleted = try await global.withStore { [branch] store in
                try await store.deleteUnlessShared(there) {
                    branch.models[$0.reference] == .delete && !used.contains($0.fetchedCommit)
                }
            }
            guard isDeleted else { return skip(because: "another commit may need it") }
        } else {
            // An undelete must bring it back retired.
            let retires = branch.retirements.contains(reference) && !there.retired
            if retires {
                try await global.withStore { try await $0.retire(reference) }
                retired.insert(reference)
            }
            let head = retires && head == reference ? try await latest(of: there.name)?.reference : head
            do {
                _ = try await global.withStore { store in
                    let checks = try await store.home(of: there.name).keepsBranchesApart && there.fetchedCommit == nil
                    return try await store.delete(
                        [there], of: there.name, now: false, force: false, ifLatest: checks ? head?.version : nil)
                }
            } catch let error as HoldfastError where error.code == .preconditionFailed {
                StandardError.line(error.message)
                return document.leave(reference, undone: "delete")
            }
        }
        deleted.insert(reference)
        document.modelsPushed += 1
    }
}
