internal import Primitives
package import HoldfastBase
internal import NIOCore
internal import ObjectStores
package import ReplicaCore
internal import Synchronization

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
    /// - Parameters:
    ///   - owner: only its backups may go; nil for a caller who has the key.
    ///   - cluster: what that owner has.
    package func forget(_ word: String, as owner: Lineage?, cluster: LiveHistory? = nil, allowingLoss: Bool)
        async throws(HoldfastError) -> UInt64
    {
        let catalog = try await catalog()
        let id: String
        if let damaged = catalog.unreadableBackup(word) {
            id = damaged
            try catalog.requireDocuments(toForget: [])
        } else {
            let backup = try catalog.backup(word)
            try catalog.requireDocuments(toForget: [backup])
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
                    "Backup \(id) is the newest one of its cluster that is proven, so it stays, even if that cluster is "
                        + "gone. To free it, prove a newer backup of the same cluster and models: holdfast backup verify "
                        + "--level \((catalog.proven(id) ?? .existence).rawValue)")
            }
        }
        guard try await vault.deletes() else {
            throw HoldfastError(
                .preconditionFailed,
                "The repository allows no deletion, so backup \(id) stays and no space is freed. Use credentials that "
                    + "may delete, with --repository URL --key FILE.")
        }
        if !allowingLoss, let backup = catalog.backups.first(where: { $0.id == id }) {
            try HoldfastError.refuse(losing: await losses(without: backup, in: catalog, cluster: cluster))
        }
        try await forget([id])
        do throws(HoldfastError) {
            let deleted = try await sweep(isDead: catalog.isDead(at: WallClock.milliseconds))
            return try await vault.hidesDeletions() ? 0 : deleted
        } catch {
            throw HoldfastError(error.code, "Backup \(id) is forgotten. \(error.message)", details: error.details)
        }
    }

    /// Deletes what no claim names, and returns its bytes.
    ///
    /// - Parameters:
    ///   - pieces: pieces of the archive that may go.
    ///   - withObjects: false leaves `objects/` alone, which saves its listing and the reading of all lists.
    ///   - rate: limits the reading of objects that are about to lose a second copy.
    ///   - isDead: guesses whether an unfinished run will never end. A wrong guess costs that run a new start.
    @discardableResult
    package func sweep(
        pieces: [StoredCopy] = [], withObjects: Bool = true, rate: SendRate? = nil, isDead: (BackupClaim) -> Bool
    ) async throws(HoldfastError) -> UInt64 {
        let inventory = withObjects ? try await remember() : Inventory()
        let runs = try await ownNames(in: "needs/")
        let finished = Set(try await vault.names(in: "backups/"))
        var dead: [String] = []
        for run in runs where !finished.contains(run) {
            do throws(HoldfastError) {
                if let claim = try await claim(of: run), isDead(claim) { dead.append(run) }
            } catch {
                guard error.code == .corrupted else { throw error }
                // A backup that has not given it up starts again. A restore cannot, so its claim stops the sweep.
                if !run.hasPrefix("restore-") { dead.append(run) }
            }
        }
        var needed = Needs(isForSweep: true, readsLists: withObjects, inventory: inventory)
        let unclaimed = try await proven(among: finished.subtracting(runs)).sorted()
        try await add(runs.filter { !dead.contains($0) } + unclaimed, finished: finished, to: &needed)
        needed.inventory = nil
        for name in try await substitutes(for: needed.names, in: inventory, rate: rate) { needed.names.insert(name) }

        var freed: UInt64 = 0
        var rest = pieces.filter { !needed.names.contains($0.name) }.sorted { $0.storedName < $1.storedName }[...]
        var objects = inventory.all.makeIterator()
        while true {
            while rest.count < BackupLimits.namedMax, let copy = objects.next() {
                if !needed.names.contains(copy.name), copy.isOurs { rest.append(copy) }
            }
            if rest.isEmpty, dead.isEmpty { break }
            let (record, unneeded) = try await announce(rest.prefix(BackupLimits.namedMax), ending: dead)
            defer { (rest, dead) = (Array(rest.dropFirst(unneeded.count))[...], []) }
            let finishedNow = Set(try await vault.names(in: "backups/"))
            try await vault.delete(dead.filter { !finishedNow.contains($0) }.map { "needs/" + $0 })
            try await add(try await ownNames(in: "needs/"), finished: finishedNow, to: &needed)
            let leaving = unneeded.filter { !needed.names.contains($0.name) }
            try await vault.delete(leaving.map(\.storedName).sorted())
            try await vault.delete([record])
            freed += leaving.reduce(0) { $0 + $1.bytes }
        }
        try await removeLeftovers(withObjects: withObjects)
        return freed
    }

    /// Reads each needed object that is about to lose another copy. Returns the other copies of those that are damaged,
    /// because a backup may be whole only through them.
    private func substitutes(for needed: NameSet, in inventory: Inventory, rate: SendRate?) async throws(HoldfastError)
        -> [String]
    {
        @Sendable func leaving(beside copy: StoredCopy) -> [String] {
            inventory.copies(like: copy.name).filter { !needed.contains($0.name) }.map(\.name)
        }
        let staying = inventory.all.lazy.filter {
            $0.isSound && !$0.isArchived && needed.contains($0.name) && !leaving(beside: $0).isEmpty
        }
        let found = Mutex<[String]>([])
        try await forEach(staying, window: BackupLimits.window) { [self] (copy) throws(HoldfastError) in
            if try await !isWhole(copy, rate: rate) { found.withLock { $0 += leaving(beside: copy) } }
        }
        return found.withLock { $0 }
    }

    /// Reads a copy. False if it is missing, damaged or archived.
    func isWhole(_ copy: StoredCopy, rate: SendRate?) async throws(HoldfastError) -> Bool {
        try await rate?.wait(for: Int(clamping: copy.bytes))
        do throws(HoldfastError) {
            return try await checkedBytes(of: copy, bytesMax: BackupLimits.largeBytesMax) != nil
        } catch {
            // Not every listing says that an object is archived.
            guard error.code == .preconditionFailed else { throw error }
            return false
        }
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
        let manifests = try await ownNames(in: "backups/")
        let unclaimed = Set(manifests).subtracting(try await vault.names(in: "needs/"))
        try await vault.delete(
            unclaimed.subtracting(try await proven(among: unclaimed)).sorted().map { "backups/" + $0 })
        guard withObjects else { return }
        try await vault.removeLeftovers()
        let records = try await records()
        let markers = try await vault.names(in: "damaged/")
            .filter { StoredCopy($0.replacing("_", with: "/"), bytes: 0)?.isOurs == true }.map { "damaged/" + $0 }
        guard !records.isEmpty || !markers.isEmpty else { return }
        let (recorded, suspects) = (Set(records.values.flatMap(\.objects)), Set(markers))
        var present: Set<String> = []
        for folder in ["objects/", "feed/"] {
            present = try await vault.reduce(folder, into: present) { present, object in
                let name = object.name
                if recorded.contains(name) || suspects.contains(StoredCopy.marker(of: name)) { present.insert(name) }
            }
        }
        let living = Set(try await vault.names(in: "needs/"))
        let over = records.filter {
            !$0.value.objects.contains(where: present.contains) && !$0.value.runs.contains(where: living.contains)
        }
        let marked = Set(present.map(StoredCopy.marker))
        try await vault.delete(over.keys.sorted().map { "deleting/" + $0 } + markers.filter { !marked.contains($0) })
    }

    /// The names of runs, proofs and sweeps in a folder. People also keep their own files in folders with such names.
    func ownNames(in folder: String) async throws(HoldfastError) -> [String] {
        try await vault.names(in: folder).filter { Hex.decode($0.trimmingPrefix("restore-"))?.count == 8 }
    }

    /// The objects that some runs need.
    private struct Needs {
        var isForSweep = false
        var readsLists = true
        /// With this, a needed object that is lost makes the other copies of its bytes needed.
        var inventory: Inventory?
        var names = NameSet()
        /// False once a claim or a list was lost.
        var isComplete = true
        /// The lists that were read. Most backups name the same ones.
        var lists: Set<String> = []

        mutating func add(_ more: [String]) {
            for name in more {
                names.insert(name)
                let copies = inventory?.copies(like: name) ?? []
                if copies.contains(where: { $0.isSound && $0.name == name }) { continue }
                // Keep marked copies too, because a marker may be outdated.
                for copy in copies { names.insert(copy.name) }
            }
        }
    }

    /// Whether every object that a backup claims is listed as sound.
    package func hasObjects(of run: String) async throws(HoldfastError) -> Bool {
        try await bytes(of: try await needs(of: [run])) != nil
    }

    /// All objects that these backups need, as far as their claims and lists can be read.
    func needs(of runs: [String]) async throws(HoldfastError) -> NameSet { try await knownNeeds(of: runs).names }

    /// The same, and whether all claims and lists could be read.
    ///
    /// - Parameter inventory: with it, the other copies of a lost or damaged object count as needed too.
    func knownNeeds(
        of runs: [String], among inventory: Inventory? = nil
    ) async throws(HoldfastError) -> (names: NameSet, isComplete: Bool) {
        var needed = Needs(inventory: inventory)
        for run in runs {
            do throws(HoldfastError) {
                try await add([run], finished: [], to: &needed)
            } catch {
                guard error.code == .preconditionFailed else { throw error }
                needed.isComplete = false
            }
        }
        return (needed.names, needed.isComplete)
    }

    /// Adds what these runs need. Throws if one does not tell a sweep, because then nothing may be deleted.
    private func add(_ runs: [String], finished: Set<String>, to needed: inout Needs) async throws(HoldfastError) {
        for run in runs {
            do throws(HoldfastError) {
                guard let claim = try await claim(of: run) else {
                    if finished.contains(run) { throw Vault.damaged("needs/" + run) }
                    needed.isComplete = false
                    continue
                }
                needed.add(claim.objects + claim.lists.map(\.name).filter { !needed.lists.contains($0) })
                for list in claim.lists where needed.readsLists && !needed.lists.contains(list.name) {
                    do throws(HoldfastError) {
                        needed.add(try await chunks(in: list).map(\.name))
                        needed.lists.insert(list.name)
                    } catch {
                        // An unfinished run finds out by itself that its list is gone. The failed read has listed anew.
                        let isGone = memory.withLock { $0.inventory.copies(like: list.name).isEmpty }
                        guard error.isDamage, !finished.contains(run), isGone || !needed.isForSweep else { throw error }
                        needed.isComplete = false
                    }
                }
            } catch {
                guard error.isDamage else { throw error }
                needed.isComplete = false
                guard needed.isForSweep else { continue }
                guard finished.contains(run) else {
                    throw HoldfastError(
                        .unavailable,
                        "The unfinished run \(run) does not tell what it needs, so no space is freed now. \(error.message) "
                            + "If no backup and no restore is running, delete needs/\(run) in the repository.")
                }
                // Somebody may have forgotten the backup, and swept its list, since the claim was read.
                guard try await listed().contains(run) else { continue }
                throw HoldfastError(
                    .corrupted,
                    "Backup \(run) is damaged and no longer tells what it needs, so no space is freed. It may have the "
                        + "only copy of some data, so restore what you need from it. Then make a new backup, and remove "
                        + "this one: holdfast backup forget \(run)")
            }
        }
    }

    /// Tells later backups not to rely on these copies. If the credentials only read, just this process knows of them.
    package func markDamaged(_ copies: [StoredCopy]) async throws(HoldfastError) {
        let markers = copies.map { StoredCopy.marker(of: $0.storedName) }
        memory.withLock { $0.suspects.formUnion(markers) }
        try await forEach(markers, window: BackupLimits.window) { [self] (marker) throws(HoldfastError) in
            do throws(HoldfastError) {
                try await write(marker: marker)
            } catch {
                guard error.code == .permissionDenied else { throw error }
            }
        }
    }
}

/// What a running cluster adds to the copies in a repository.
package struct LiveHistory: Sendable {
    /// The versions that somebody has deleted there, and those of which a member has all bytes.
    var versions: [StoredVersion]
    var revision: UInt64
    var leaps: [Leaps.Gap]

    package init(versions: [StoredVersion], revision: UInt64, leaps: [Leaps.Gap]) {
        (self.versions, self.revision, self.leaps) = (versions, revision, leaps)
    }

    fileprivate func continues(_ backup: BackupManifest) -> Bool {
        backup.revision <= revision && !leaps.contains { $0.after < backup.revision && backup.revision < $0.first }
    }
}

// What only one backup has.
extension Repository {
    /// The versions that nobody has deleted and the writes, of which neither another backup nor the cluster has a copy.
    ///
    /// - Parameter cluster: the backup's owner, if it is the one that asks.
    func losses(without backup: BackupManifest, in catalog: Catalog, cluster: LiveHistory?) async -> [String] {
        let verdicts = catalog.verdicts
        let others = catalog.backups.filter { $0.id != backup.id && verdicts[$0.id]?.damage == nil }
        var versions: [BackupContents.Version] = []
        do throws(HoldfastError) {
            versions = try await contents(of: backup).versions.filter { $0.list != nil && $0.isListed && !$0.deleted }
        } catch {
            // Nothing can be restored without that object.
            return error.isDamage
                ? [] : ["perhaps what backup \(backup.id) has, which cannot be read (\(error.message))"]
        }
        let live = Dictionary(grouping: cluster?.versions ?? [], by: \.record.root)
        versions.removeAll { version in
            live[version.root]?.contains { !$0.record.isDeleted || $0.fullName == version.label } == true
        }
        var isContinued = cluster?.continues(backup) == true
        for other in others.reversed() where !versions.isEmpty || !isContinued {
            // A backup that cannot be read is no copy.
            guard let listed = try? await contents(of: other).versions else { continue }
            let held = Set(listed.filter { $0.list != nil }.map(\.root))
            versions.removeAll { held.contains($0.root) }
            guard catalog.continues(backup, with: other) else { continue }
            isContinued = true
            // What a later state of the same history lacks was deleted. Only its own site knows of an orphan.
            let kept = Set(listed.filter { !$0.deleted }.map(\.root))
            versions.removeAll { !kept.contains($0.root) && (!$0.isOrphan || other.timeline == backup.timeline) }
        }
        return versions.map { $0.isOrphan ? $0.label : "the version \($0.label)" }
            + (isContinued ? [] : ["the keys, aliases and audit trail at revision \(backup.revision)"])
    }
}

extension Catalog {
    /// Whether the history of the other backup has all revisions of this one.
    fileprivate func continues(_ backup: BackupManifest, with other: BackupManifest) -> Bool {
        guard other.revision != backup.revision else { return other.hash == backup.hash }
        let (revision, leaps) = (backup.revision, other.leaps ?? [])
        guard other.revision > revision, other.contradicts != backup.id,
            !leaps.contains(where: { $0.after < revision && revision < $0.first })
        else { return false }
        guard other.timeline.owner == backup.timeline.owner else {
            // A restored or recovered cluster leaps from the last revision that it has.
            return other.succeeds?.owners.contains(backup.timeline.owner) == true
                && leaps.contains { $0.after >= revision }
        }
        return givenUp(revision, in: backup.timeline) == nil
    }
}
