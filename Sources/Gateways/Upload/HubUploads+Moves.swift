internal import Primitives
internal import Holdfast
internal import NIOHTTP1

// Giving a model another name.
extension HubUploads {
    /// Copies all versions and aliases, and only then deletes the old ones. It moves no bytes.
    func moveRepository(_ visit: Visit) async throws -> WebResponse {
        struct Move: Decodable {
            var fromRepo, toRepo: String
            var type: String?
        }
        let asked = try await read(Move.self, visit)
        let old = try await author(of: visit, to: asked.fromRepo, type: asked.type, isExact: true)
        let isRespelling = asked.fromRepo.lowercased() == asked.toRepo.lowercased()
        let new = try await author(of: visit, to: asked.toRepo, type: asked.type, isExact: isRespelling)
        try await queue.inTurn(of: old.name) { try await move(old, to: new, visit.renewed()) }
        return WebResponse(.ok)
    }

    /// Never deletes versions under the new name, because another process may be making the same move and need them.
    private func move(_ old: Author, to new: Author, _ visit: Visit) async throws {
        let versions = try await versions(of: old, visit).sorted { $0.revision < $1.revision }
        try await old.require("delete")
        try await new.require("push", "pull")
        try await old.requireNotFetched(head: versions.first(where: \.isFetched))
        try await new.requireNotFetched()
        guard try await catalog.versions(of: new.name, as: new.store).isEmpty,
            try await !isNew(new, visit)
        else {
            throw Self.exists("A model repository called \(new.name)")
        }
        // Readers of the new spelling get the old one until the first copy is there, and would then get the oldest version.
        guard versions.count < 2 || old.name.lowercased() != new.name.lowercased() else {
            throw Refusal(
                .badRequest,
                "During this move, readers of \(new.name) would get old versions. Stop them, move \(old.name) to a "
                    + "third name, and from there to \(new.name).")
        }
        if versions.contains(where: { !$0.aliases.isEmpty }) {
            try await old.require("alias")
            try await new.require("alias")
        }
        // A task of its own, so that a lost connection does not leave half of the model under each name.
        try await Task {
            try await copy(markingLostMain(in: versions, of: old), of: old, to: new)
            let moved = Set(versions.map(Copy.init))
            guard Set(try await catalog.versions(of: new.name, as: new.store).map(Copy.init)) == moved else {
                throw Refusal(.conflict, "\(new.name) has changed during the move, so \(old.name) stays.")
            }
            guard !versions.isEmpty else { return }
            let (deletion, lateHead) = try await delete(versions, of: old, copiedTo: new.name)
            // A concurrent move back to the old name may have deleted the copies. Both moves check after deleting, so at
            // least one of them notices, and undeletes its source.
            let held = try await catalog.versions(of: new.name, as: new.store)
            let roots = Dictionary(held.map { ($0.version, $0.root) }) { $1 }
            guard moved.allSatisfy({ roots[$0.version] == $0.root }) else {
                for version in versions { try await old.store.undeleteModel(version.reference) }
                throw Refusal(
                    .conflict,
                    "\(new.name) has lost versions during the move, so \(old.name) stays. Set its aliases again.")
            }
            try await LateChanges(versions: versions, held: held, old: old, new: new).carryOver(
                after: deletion, lateHead: lateHead)
        }.value
        await newRepositories.remove(of: old.name)
        if versions.isEmpty { _ = await newRepositories.add(for: new) }
    }

    /// The new name knows nothing of a `main` that was deleted or lost, so it would read as empty there. The parent `/`
    /// says that `main` had a commit.
    private func markingLostMain(in versions: [ModelVersion], of old: Author) async throws -> [ModelVersion] {
        guard case .empty = Resolver.meaning(of: Branch.main, among: versions.map(\.resolvable), wasPushed: true)
        else { return versions }
        if let history = try await catalog.history(of: old.name, as: old.store),
            case .empty = history.meaning(of: Branch.main),
            try await catalog.vouchesForEmptyMain(of: history, as: old.store)
        {
            return versions
        }
        return versions.map { version in
            var marked = version
            if !version.resolvable.hasParent { marked.labels[Resolver.parentLabel] = "/" }
            return marked
        }
    }

    /// Deletes the versions under the old name. It refuses if somebody has deleted or retired one during the copying.
    /// A version that was committed meanwhile stays.
    ///
    /// - Returns: also the latest version, if somebody else has deleted it just before.
    private func delete(_ versions: [ModelVersion], of old: Author, copiedTo name: String) async throws
        -> (ModelDeletion, lateHead: String?)
    {
        var head = try await latest(of: old)?.version
        let left = try await catalog.versions(of: old.name, as: old.store)
        guard Set(versions.flatMap(\.aliases)).isSubset(of: left.flatMap(\.aliases)),
            Set(versions.map(Copy.init)).isSubset(of: left.map(Copy.init))
        else {
            throw Refusal(
                .conflict,
                "Something of \(old.name) was deleted, retired or moved during the move, so the move has stopped. "
                    + "\(name) has all versions as they were before. Compare both with: holdfast model list")
        }
        // A deletion of many versions may be refused halfway, so from here on the move is finished in any case.
        var lateHead: String?
        while true {
            do throws(HoldfastError) {
                let deletion = try await old.store.delete(
                    versions, of: old.name, now: false, force: true,
                    ifLatest: head)
                return (deletion, lateHead)
            } catch {
                guard error.code == .preconditionFailed else { throw error }
                let now = try await latest(of: old)?.version
                guard now != head else { throw error }
                if lateHead == nil, let own = versions.latest?.version,
                    try await old.store.version(own, of: old.name)?.isDeleted != false
                {
                    lateHead = own
                }
                head = now
            }
        }
    }

    private func latest(of author: Author) async throws -> ModelVersion? {
        try await author.store.version("latest", of: author.name).flatMap { $0.name == author.name ? $0 : nil }
    }

    /// What a version and its copy have in common.
    private struct Copy: Hashable {
        let version, root: String
        let isRetired: Bool

        init(_ model: ModelVersion) {
            (version, root, isRetired) = (model.version, model.root, model.retired && model.resolvable.tag == nil)
        }
    }

    /// Copies a whole model. After a failure, the copies stay: another process may make the same move, and rely on them.
    private func copy(_ versions: [ModelVersion], of source: Author, to target: Author) async throws {
        for version in versions {
            guard let taken = try await target.store.version(version.version, of: target.name), taken.isDeleted else {
                continue
            }
            try Self.requireUndeletable(taken, as: version, ref: version.resolvable.ref)
            guard taken.message == version.message, taken.labels == version.labels else {
                throw Self.usedUp(taken)
            }
        }
        var hasCopied = false
        let roots = Dictionary(versions.map { ($0.version, $0.root) }) { $1 }
        do {
            for version in versions {
                try await copy(version, to: target, behind: roots)
                hasCopied = true
                if version.retired {
                    try await target.store.retire(ModelReference(name: target.name, version: version.version))
                }
                for alias in version.aliases { try await copy(alias, naming: version.version, to: target) }
                if version.aliases.contains(Branch.main) { try await yieldMain(at: version, of: target, behind: roots) }
            }
        } catch  where hasCopied {
            var refusal = Refusal(error)
            refusal.message +=
                " The move has stopped, and \(target.name) has some of the versions. If \(source.name) still has them all, "
                + "delete \(target.name) before you try again, unless somebody else has written to it."
            throw refusal
        }
    }

    /// Copies a version, unless it would take the place of somebody else's commit on `main`.
    ///
    /// - Parameter roots: those of the versions that move, by their names.
    private func copy(_ version: ModelVersion, to target: Author, behind roots: [String: String]) async throws {
        while true {
            let head = try await latest(of: target)
            if let head, roots[head.version] != head.root {
                throw Refusal(.conflict, "Somebody has published \(head.reference) meanwhile.")
            }
            let condition = head.map { ModelAlias.Condition.names($0.version) } ?? .absent
            do {
                return try await copy(
                    version, as: version.version, message: version.message, labels: version.labels, to: target,
                    ifLatest: condition, isRetired: version.retired)
            } catch let error as HoldfastError where error.code == .preconditionFailed {
                // A policy refuses with the same code.
                guard try await latest(of: target)?.version != head?.version else { throw error }
            }
        }
    }

    /// Takes the copy of the alias `main` back if it hides a commit that has come just before.
    private func yieldMain(at version: ModelVersion, of target: Author, behind roots: [String: String]) async throws {
        guard let head = try await latest(of: target), roots[head.version] != head.root else { return }
        do throws(HoldfastError) {
            try await target.store.deleteAlias(Branch.main, of: target.name, if: .names(version.version))
        } catch {
            // That commit has come after the alias, and has moved it.
            guard error.code == .preconditionFailed else { throw error }
        }
        throw Refusal(.conflict, "Somebody has published \(head.reference) meanwhile.")
    }

    private func copy(_ alias: String, naming version: String, to target: Author) async throws {
        do throws(HoldfastError) {
            try await target.store.setAlias(alias, of: target.name, to: version, if: .absent, allowIncomplete: true)
        } catch {
            guard error.code == .preconditionFailed,
                try await target.store.version(alias, of: target.name)?.version == version
            else { throw error }
        }
    }
}
