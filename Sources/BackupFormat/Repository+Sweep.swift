package import HoldfastBase
internal import NIOCore
internal import ObjectStores
package import ReplicaCore

// Forgetting backups, and freeing what nobody needs. The numbers are the steps in `Docs/Reference/BackupFormat.md`.
extension Repository {
    /// Ends backups. The next sweep frees their space.
    package func forget(_ ids: [String]) async throws(HoldfastError) {
        // In this order, a listed backup always has its claim.
        try await vault.delete(ids.map { "backups/" + $0 })
        try await vault.delete(ids.map { "needs/" + $0 })
    }

    /// Forgets one backup at somebody's wish, and sweeps. Returns the bytes that this has freed: none in a
    /// bucket with versions.
    ///
    /// - Parameter owner: only its backups may go; nil for a caller who has the key.
    package func forget(_ word: String, as owner: Lineage?) async throws(HoldfastError) -> UInt64 {
        let catalog = try await catalog()
        var id = word
        if !catalog.unreadable.contains(word) {
            let backup = try catalog.backup(word)
            id = backup.id
            guard owner ?? backup.timeline.owner == backup.timeline.owner else {
                throw HoldfastError(
                    .preconditionFailed,
                    "Another cluster made backup \(id). To forget it, name the repository by its URL and add --key FILE."
                )
            }
            guard !catalog.indispensable(of: backup.timeline.owner).contains(id) else {
                throw HoldfastError(
                    .preconditionFailed,
                    "Backup \(id) is the newest one that is proven, so it stays. First prove a newer one: holdfast "
                        + "backup verify --level \((catalog.proven(id) ?? .existence).rawValue)")
            }
        }
        guard try await vault.deletes() else {
            throw HoldfastError(
                .preconditionFailed,
                "The repository allows no deletion, so backup \(id) stays and no space is freed. Use credentials that "
                    + "may delete, with --repository URL --key FILE.")
        }
        try await forget([id])
        let deleted = try await sweep(isDead: catalog.isDead(at: WallClock.milliseconds))
        return vault.keepsVersions ? 0 : deleted
    }

    /// Deletes what no claim names, and returns its bytes.
    ///
    /// - Parameters:
    ///   - pieces: pieces of the archive that may go.
    ///   - withObjects: false leaves `objects/` alone, which saves its listing and the reading of all lists.
    ///   - isDead: guesses whether an unfinished run will never end. A wrong guess costs that run a new start.
    @discardableResult
    package func sweep(
        pieces: [StoredCopy] = [], withObjects: Bool = true, isDead: (BackupClaim) -> Bool
    ) async throws(HoldfastError) -> UInt64 {
        let inventory = withObjects ? try await remember() : Inventory()
        let runs = try await vault.names(in: "needs/")
        let finished = Set(try await vault.names(in: "backups/"))
        var dead: [String] = []
        for run in runs where !finished.contains(run) {
            do throws(HoldfastError) {
                if let claim = try await claim(of: run), isDead(claim) { dead.append(run) }
            } catch {
                // Its run has read it back, and has given it up.
                guard error.code == .corrupted else { throw error }
                dead.append(run)
            }
        }
        var lists = ListCache(reads: withObjects)
        var needed = try await needs(of: runs.filter { !dead.contains($0) }, finished: finished, &lists)
        // If the own copy of a backup is lost, it lives on another copy of the same bytes.
        for name in needed where inventory.sound(name) == nil {
            needed.formUnion(inventory.copies(like: name).filter { $0.isSound || $0.isArchived }.map(\.name))
        }
        let unneeded = (Array(inventory.all) + pieces).filter { !needed.contains($0.name) }

        var freed: UInt64 = 0
        var rest = unneeded.sorted { $0.storedName < $1.storedName }[...]
        while !rest.isEmpty || !dead.isEmpty {
            let (record, unneeded) = try await announce(rest.prefix(BackupLimits.namedMax), ending: dead)
            defer { (rest, dead) = (rest.dropFirst(unneeded.count), []) }
            let finishedNow = Set(try await vault.names(in: "backups/"))
            try await vault.delete(dead.filter { !finishedNow.contains($0) }.map { "needs/" + $0 })
            let neededNow = try await needs(of: try await vault.names(in: "needs/"), finished: finishedNow, &lists)
            let leaving = unneeded.filter { !neededNow.contains($0.name) }
            try await vault.delete(leaving.map(\.storedName).sorted())
            try await vault.delete([record])
            freed += leaving.reduce(0) { $0 + $1.bytes }
        }
        try await removeLeftovers(withObjects: withObjects)
        return freed
    }

    /// Step 3: writes a record, and returns its name with the objects in it. A full store gets a shorter one.
    private func announce(
        _ objects: ArraySlice<StoredCopy>, ending runs: [String]
    ) async throws(HoldfastError) -> (name: String, objects: ArraySlice<StoredCopy>) {
        let name = "deleting/" + Self.newRun()
        do throws(HoldfastError) {
            try await vault.write(DeletionRecord(objects: objects.map(\.storedName), runs: runs), at: name)
            return (name, objects)
        } catch {
            guard error.code == .resourceExhausted, objects.count > 16 else { throw error }
            return try await announce(objects.prefix(max(objects.count / 16, 16)), ending: runs)
        }
    }

    /// Step 7: what crashed runs have left, and markers of objects that are gone.
    private func removeLeftovers(withObjects: Bool) async throws(HoldfastError) {
        let manifests = try await vault.names(in: "backups/")
        let claims = Set(try await vault.names(in: "needs/"))
        try await vault.delete(manifests.filter { !claims.contains($0) }.map { "backups/" + $0 })
        guard withObjects else { return }
        try await vault.removeLeftovers()
        let (records, markers) = (try await records(), try await vault.list("damaged/").map(\.name))
        guard !records.isEmpty || !markers.isEmpty else { return }
        let present = Set(try await (vault.list("objects/") + vault.list("feed/")).map(\.name))
        let living = Set(try await vault.names(in: "needs/"))
        let over = records.filter {
            !$0.value.objects.contains(where: present.contains) && !$0.value.runs.contains(where: living.contains)
        }
        let marked = Set(present.map(StoredCopy.marker))
        try await vault.delete(over.keys.sorted().map { "deleting/" + $0 } + markers.filter { !marked.contains($0) })
    }

    /// Lists that were read, by their names. Most backups name the same ones.
    private struct ListCache {
        var reads = true
        var names: [String: [String]] = [:]
    }

    /// All objects that these backups need, as far as their claims and lists can be read.
    package func needs(of runs: [String]) async throws(HoldfastError) -> Set<String> {
        var (needed, lists) = (Set<String>(), ListCache())
        for run in runs {
            do throws(HoldfastError) {
                needed.formUnion(try await needs(of: [run], finished: [], &lists))
            } catch {
                guard error.code == .corrupted || error.code == .preconditionFailed else { throw error }
            }
        }
        return needed
    }

    /// All objects that these runs need. Throws if a finished one does not tell, because then nothing may be deleted.
    private func needs(
        of runs: [String], finished: Set<String>, _ lists: inout ListCache
    ) async throws(HoldfastError) -> Set<String> {
        var (needed, expanded) = (Set<String>(), Set<String>())
        for run in runs {
            do throws(HoldfastError) {
                guard let claim = try await claim(of: run) else { continue }
                needed.formUnion(claim.objects + claim.lists.map(\.name))
                for list in claim.lists where lists.reads && !expanded.contains(list.name) {
                    do throws(HoldfastError) {
                        if lists.names[list.name] == nil {
                            lists.names[list.name] = try await chunks(in: list).map(\.name)
                        }
                        needed.formUnion(lists.names[list.name] ?? [])
                        expanded.insert(list.name)
                    } catch {
                        // An unfinished run finds out by itself that its list is gone.
                        guard error.isDamage, !finished.contains(run) else { throw error }
                    }
                }
            } catch {
                guard error.isDamage else { throw error }
                // Somebody may have forgotten the backup, and swept its list, since the claim was read.
                guard finished.contains(run), try await listed().contains(run) else { continue }
                throw HoldfastError(
                    .corrupted,
                    "Backup \(run) is damaged and no longer tells what it needs, so no space is freed. Make a new "
                        + "backup, and then remove this one: holdfast backup forget \(run)")
            }
        }
        return needed
    }

    /// Tells later backups not to rely on these copies. A verification with credentials that only read goes on without.
    package func markDamaged(_ copies: [StoredCopy]) async throws(HoldfastError) {
        try await forEach(copies, window: BackupLimits.window) { [vault] (copy) throws(HoldfastError) in
            do throws(HoldfastError) {
                try await vault.putUntilAnswered(StoredCopy.marker(of: copy.storedName), ByteBuffer(), replacing: true)
            } catch {
                guard error.code == .permissionDenied else { throw error }
            }
        }
    }
}
