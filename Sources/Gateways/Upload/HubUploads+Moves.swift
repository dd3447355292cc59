internal import Primitives
internal import Holdfast
internal import NIOHTTP1

// Giving a model another name.
extension HubUploads {
    /// Imports all versions, sets their refs, and only then deletes the old versions. It moves no bytes.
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
        guard try await catalog.versions(of: new.name, as: new.store).isEmpty, try await !isNew(new, visit) else {
            throw Self.exists("A model repository called \(new.name)")
        }
        if versions.contains(where: { !$0.aliases.isEmpty }) {
            try await old.require("alias")
            try await new.require("alias")
        }
        for version in versions {
            // A deleted version comes back with what was said of it then.
            guard let taken = try await new.store.version(version.version, of: new.name), taken.isDeleted,
                (taken.root, taken.message, taken.labels) != (version.root, version.message, version.labels)
                    || taken.retired && !version.retired
            else { continue }
            throw Self.usedUp(taken)
        }
        if !versions.isEmpty {
            // A task of its own, so that a lost connection does not leave half of the model under each name.
            try await Task {
                try await copy(versions, of: old, to: new)
                try await delete(versions, of: old, copiedTo: new)
            }.value
        }
        await newRepositories.remove(of: old.name)
        if versions.isEmpty { _ = await newRepositories.add(for: new) }
    }

    /// What a version and its copy have in common.
    private struct Copy: Hashable {
        let version, root: String
        let isRetired, isLatest: Bool
        let aliases, tags: [String]

        init(_ model: ModelVersion) {
            (version, root, isRetired, isLatest) = (model.version, model.root, model.retired, model.isLatest)
            (aliases, tags) = (model.aliases, model.tags.filter { $0 != model.version })
        }
    }

    /// Copies a whole model. Each ref is set once, after the last import, so readers never get an older version.
    private func copy(_ versions: [ModelVersion], of source: Author, to target: Author) async throws {
        let store = target.store.withTimeout(milliseconds: Limits.pushMilliseconds)
        var hasCopied = false
        do {
            for version in versions {
                let reference = ModelReference(name: target.name, version: version.version)
                if case .taken = try await store.importVersion(
                    version, from: source.store, as: reference, revives: true)
                {
                    throw Refusal(.conflict, "Somebody has published \(reference) meanwhile.")
                }
                hasCopied = true
                if version.retired { try await store.retire(reference) }
            }
            // `latest` comes first, so that the move stops if somebody has committed to the new name.
            if let latest = versions.first(where: \.isLatest) {
                try await set("latest", to: latest, of: target)
            }
            for version in versions {
                for alias in Copy(version).aliases { try await set(alias, to: version, of: target) }
                for tag in Copy(version).tags { try await set(tag, to: version, of: target, isTag: true) }
            }
        } catch  where hasCopied {
            var refusal = Refusal(error)
            refusal.message +=
                " The move has stopped, and \(target.name) has some of the versions. If \(source.name) still has them all, "
                + "delete \(target.name) before you try again, unless somebody else has written to it."
            throw refusal
        }
    }

    /// Makes a ref, unless another process has done so for the same move.
    private func set(_ ref: String, to model: ModelVersion, of target: Author, isTag: Bool = false) async throws {
        let version = model.version
        do throws(HoldfastError) {
            if isTag {
                try await target.store.tag(version, of: target.name, as: ref)
            } else if ["latest", HubRevision.main].contains(ref) || model.origin.kind == .branch {
                // A commit may have left this ref in the middle of an upload.
                try await target.store.createAfterImport(ref, of: target.name, at: version)
            } else {
                try await target.store.setAlias(ref, of: target.name, to: version, if: .absent, allowIncomplete: true)
            }
        } catch {
            guard [.preconditionFailed, .alreadyExists].contains(error.code),
                let taken = try await target.store.version(ref, of: target.name)
            else { throw error }
            if taken.version != version { throw Refusal(.conflict, "\(target.name)@\(ref) names another version.") }
        }
    }

    /// Deletes the versions under the old name, if both names still have just these. A commit that comes even later stays.
    private func delete(_ versions: [ModelVersion], of old: Author, copiedTo new: Author) async throws {
        let moved = Set(versions.map(Copy.init))
        for author in [new, old] {
            guard Set(try await catalog.versions(of: author.name, as: author.store).map(Copy.init)) != moved else {
                continue
            }
            throw Refusal(
                .conflict,
                "\(author.name) has changed during the move, so the move has deleted nothing. Compare \(old.name) and "
                    + "\(new.name) with: holdfast model list")
        }
        _ = try await old.store.delete(versions, of: old.name, now: false, force: true)
        // A concurrent move back to the old name may have deleted the copies. Both moves check after deleting, so at
        // least one of them notices, and undeletes its source.
        let held = try await catalog.versions(of: new.name, as: new.store)
        let roots = Dictionary(held.map { ($0.version, $0.root) }) { $1 }
        if moved.allSatisfy({ roots[$0.version] == $0.root }) { return }
        for version in versions { try await old.store.undeleteModel(version.reference) }
        throw Refusal(.conflict, "\(new.name) has lost versions during the move, so \(old.name) stays.")
    }
}
