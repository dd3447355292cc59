internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Proves backups, and records the proof in their repository.
///
/// A copy with wrong bytes gets a marker. No later backup relies on it, so the next one sends those bytes again.
struct Verification: Sendable {
    let repository: Repository
    /// Whose backups are meant if no ID is given; nil for all.
    var owner: Lineage?
    /// How much a sample reads.
    var sampleBytes = BackupSchedule().sampleBytes
    /// A directory that a drill may make and remove.
    let scratch: String
    var rate: SendRate?
    var progress = BackupMeter()
    /// Notes that the store has refused a read because the object is archived. Not every listing shows that.
    let archived = ArchivedReads()

    final class ArchivedReads: Sendable { let happened = Atomic(false) }

    /// Checks one backup or all; a drill without an ID takes the newest one. Damage is in the result.
    func run(_ level: BackupLevel, of id: String?) async throws(HoldfastError) -> BackupVerdict {
        let (begun, time) = (NIODeadline.now(), WallClock.milliseconds)
        // What was read before may have been damaged since.
        repository.forgetManifests()
        let catalog = try await repository.catalog()
        var backups = owner.map(catalog.backups(of:)) ?? []
        if backups.isEmpty { backups = catalog.backups }
        if let id { backups = [try catalog.backup(id)] }
        if backups.isEmpty { _ = try catalog.candidates(owner: owner) }
        var verdict = BackupVerdict(level: level)
        var cursor: String?
        if level == .drill {
            if id == nil, owner.map(catalog.backups(of:))?.isEmpty ?? true {
                backups = try catalog.oneHistory(among: backups, owner: nil)
                if let last = backups.last { try await repository.requireAgreement(with: last, in: catalog) }
            }
            backups = backups.max { $0.precedes($1) }.map { [$0] } ?? []
            let whole = try await drill(backups[0], &verdict)
            // A restore skips the program and versions that were deleted since. And damaged copies need their markers.
            var rest = BackupVerdict(level: .all)
            _ = try await check(backups, in: catalog, skipping: verdict.failed.isEmpty ? whole : [], &rest)
            verdict.failed.merge(rest.failed) { first, _ in first }
            verdict.hasDamagedArchive = rest.hasDamagedArchive
        } else {
            cursor = try await check(backups, in: catalog, &verdict)
        }
        if verdict.level > .metadata, let newest = backups.max(by: { $0.precedes($1) }),
            catalog.backups.last(where: { $0.timeline == newest.timeline }) == newest,
            catalog.goesBeyond(catalog.range(from: newest).throughRevision, in: newest.timeline)
        {
            verdict.hasDamagedArchive = true
        }
        if verdict.level > .metadata, catalog.pieces.contains(where: \.copy.isArchived) {
            verdict.hasDamagedArchive = true
        }
        // A backup that was forgotten meanwhile may lack anything.
        let listed = Set(try await repository.listed())
        verdict.failed = verdict.failed.filter { listed.contains($0.key) }
        verdict.passed = backups.map(\.id).filter { listed.contains($0) && verdict.failed[$0] == nil }
        if id == nil { for name in catalog.unreadable { verdict.failed[name] = "Its manifest is damaged." } }
        verdict.milliseconds = UInt64((NIODeadline.now() - begun).nanoseconds / 1_000_000)
        verdict.readBytes = progress.now.bytes
        let proof = BackupProof(
            level: verdict.level, number: (catalog.proofs.last?.number ?? 0) + 1, time: time,
            milliseconds: verdict.milliseconds, passed: verdict.passed, failed: verdict.failed, cursor: cursor,
            damagedArchive: verdict.hasDamagedArchive ? true : nil)
        do throws(HoldfastError) {
            try await repository.vault.write(proof, at: "proofs/" + proof.id)
        } catch {
            if Task.isCancelled { throw error }
            verdict.unrecorded = error.message
        }
        return verdict
    }

    // MARK: Reading

    /// A part of a backup that is whole or not: its keys, its program, or a version.
    private struct Part: Hashable {
        var label: String
        /// Its objects, or the list that names them.
        var objects: [ObjectReference] = []
        var list: ObjectReference?
    }

    /// Returns the last object that a sample has read.
    ///
    /// - Parameter skipping: objects that were just read and found whole.
    private func check(
        _ backups: [BackupManifest], in catalog: Catalog, skipping: Set<Digest> = [], _ verdict: inout BackupVerdict
    ) async throws(HoldfastError) -> String? {
        var inventory = try await repository.remember()
        var parts: [String: [Part]] = [:]
        var objects: [Part: [ObjectReference]?] = [:]
        for backup in backups {
            parts[backup.id] = try await self.parts(of: backup, inventory)
            for part in parts[backup.id] ?? [] where objects[part] == nil {
                guard let list = part.list else {
                    objects[part] = part.objects
                    continue
                }
                let chunks = try await reading(list, inventory) { () throws(HoldfastError) in
                    try await repository.chunks(in: list)
                }
                objects.updateValue(chunks.map { $0 + [list] }, forKey: part)
            }
        }
        var cursor: String?
        if verdict.level >= .sample {
            let needed = Set(objects.values.flatMap { $0 ?? [] }).filter {
                !skipping.contains($0.hash) || !inventory.copies(like: $0.name).allSatisfy(\.isSound)
            }
            let damaged: [String: Bool]
            (damaged, cursor) = try await read(needed, inventory, catalog, &verdict)
            inventory = Inventory(
                inventory.all.map { copy in
                    var copy = copy
                    if let isDamaged = damaged[copy.storedName] { copy.isSound = !isDamaged }
                    return copy
                })
        }
        let level = verdict.level
        let isWhole = objects.mapValues { references in
            references?.allSatisfy { level == .metadata || inventory.copies(like: $0.name).contains(where: \.isSound) }
                ?? false
        }
        let hasArchived = archived.happened.load(ordering: .relaxed) || inventory.all.contains(where: \.isArchived)
        let cause =
            hasArchived
            ? " The bucket has archived objects, which count as missing. Remove the rule that archives them." : ""
        for backup in backups {
            let broken = parts[backup.id]?.filter { isWhole[$0] != true }.map(\.label) ?? ["its table of contents"]
            if !broken.isEmpty { verdict.failed[backup.id] = "It lacks parts of \(broken.inWords)." + cause }
        }
        return cursor
    }

    /// Nil if the backup no longer tells.
    private func parts(of backup: BackupManifest, _ inventory: Inventory) async throws(HoldfastError) -> [Part]? {
        let contents = try await reading(backup.contents, inventory) { () throws(HoldfastError) in
            try await repository.contents(of: backup)
        }
        guard let contents else { return nil }
        do throws(HoldfastError) {
            _ = try await repository.claim(of: backup.id)
        } catch {
            guard isLoss(error) else { throw error }
            return nil
        }
        return [
            Part(
                label: "the keys",
                objects: contents.rows.sorted { $0.key < $1.key }.flatMap(\.value) + [backup.contents]),
            Part(label: "the program", objects: contents.program),
        ] + contents.versions.filter { $0.list != nil }.map { Part(label: $0.label, list: $0.list) }
    }

    /// Whether the error says that an object is missing, damaged or archived.
    private func isLoss(_ error: HoldfastError) -> Bool {
        guard error.code == .preconditionFailed else { return error.isDamage }
        archived.happened.store(true, ordering: .relaxed)
        return true
    }

    /// Nil if the object is missing, damaged or archived. Its copies then get markers.
    private func reading<Value>(
        _ reference: ObjectReference, _ inventory: Inventory, _ body: () async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value? {
        do throws(HoldfastError) {
            return try await body()
        } catch {
            guard isLoss(error) else { throw error }
            try await repository.markDamaged(inventory.copies(like: reference.name).filter(\.isSound))
            return nil
        }
    }

    /// Reads every copy of the needed objects, and the archive. A sample goes on where the last one has ended.
    ///
    /// - Returns: for each copy that was read, whether it is damaged; and the last copy of a sample.
    private func read(
        _ needed: Set<ObjectReference>, _ inventory: Inventory, _ catalog: Catalog, _ verdict: inout BackupVerdict
    ) async throws(HoldfastError) -> (damaged: [String: Bool], cursor: String?) {
        var hashes: [StoredCopy: Digest?] = [:]
        for reference in needed { for copy in inventory.copies(like: reference.name) { hashes[copy] = reference.hash } }
        for piece in catalog.pieces { hashes.updateValue(nil, forKey: piece.copy) }
        // An archived copy proves nothing, even while it is thawed.
        var copies = hashes.keys.filter { !$0.isArchived }.sorted { $0.storedName < $1.storedName }
        var cursor: String?
        if verdict.level == .sample {
            let last = catalog.proofs.last { $0.cursor != nil }?.cursor ?? ""
            var bytes: UInt64 = 0
            let turn = copies.filter { $0.storedName > last } + copies.filter { $0.storedName <= last }
            copies = turn.prefix { copy in
                bytes += copy.bytes
                return bytes <= sampleBytes || bytes == copy.bytes
            }.map { $0 }
            if copies.count == turn.count { verdict.level = .all } else { cursor = copies.last?.storedName }
        }
        progress.begin(copies.count)
        let found = Mutex<[String: Bool]>([:])
        try await forEach(copies, window: BackupLimits.window) { [hashes] (copy) throws(HoldfastError) in
            let isWhole = try await isWhole(copy, hash: hashes[copy] ?? nil)
            found.withLock { $0[copy.storedName] = !isWhole }
            progress.add(Int(clamping: copy.bytes))
        }
        let damaged = found.withLock { $0 }
        try await repository.markDamaged(copies.filter { $0.isSound && damaged[$0.storedName] == true })
        try await repository.markSound(copies.filter { !$0.isSound && damaged[$0.storedName] == false })
        // Pieces that a sweep has removed meanwhile, or that others stand in for, are no loss.
        var after = try await repository.catalog()
        let ranges = after.ranges
        for place in after.pieces.indices where damaged[after.pieces[place].copy.storedName] == true {
            after.pieces[place].copy.isSound = true
        }
        verdict.hasDamagedArchive = after.ranges != ranges
        return (damaged, cursor)
    }

    /// - Parameter hash: nil for a piece of the archive, which has a seal.
    private func isWhole(_ copy: StoredCopy, hash: Digest?) async throws(HoldfastError) -> Bool {
        for _ in 0..<2 {
            try await rate?.wait(for: Int(clamping: copy.bytes))
            do throws(HoldfastError) {
                guard let bytes = try await repository.read(copy, bytesMax: BackupLimits.largeBytesMax) else {
                    return false
                }
                if hash == nil { return true }
                if await repository.vault.threads.hash(bytes) == hash { return true }
            } catch {
                guard isLoss(error) else { throw error }
            }
        }
        return false
    }

    // MARK: Drills

    /// Restores the backup and the archive after it, starts the copy, loads a model from it and writes to it.
    ///
    /// - Returns: the objects that it has read and found whole.
    private func drill(_ backup: BackupManifest, _ verdict: inout BackupVerdict) async throws(HoldfastError) -> Set<
        Digest
    > {
        let whole = Mutex<Set<Digest>>([])
        let threads = repository.vault.threads
        try await threads.run { try RestoreDirectory.remove(scratch) }
        let plan = try await repository.plan(RestorePoint(backup: backup.id, isLatest: true), owner: nil)
        var failure: HoldfastError?
        do throws(HoldfastError) {
            var options = RestoreOptions(endpoint: NodeIdentity.noAddress)
            options.allowsMissing = true
            // Then the models take the room that the backup states.
            if try await repository.isPacked { options.chunkForm = .packed }
            let result = try await Restoration(
                plan: plan, reader: repository, threads: threads, rate: rate, progress: progress,
                checked: { hash in whole.withLock { _ = $0.insert(hash) } }
            )
            .restore(into: scratch, options, isDrill: true)
            guard result.damagedVersions.isEmpty else {
                throw HoldfastError(.corrupted, "It lacks parts of \(result.damagedVersions.inWords).")
            }
            verdict.loadedModel = try await tryOut(result)
        } catch {
            failure = error
        }
        // Also after Ctrl-C.
        try await Task {
            try await threads.run { try RestoreDirectory.remove(scratch) }
            if let claim = plan.claim { try await repository.release([claim]) }
        }.result.mapError(HoldfastError.init(wrapping:)).get()
        if let failure {
            guard isLoss(failure) else { throw failure }
            verdict.failed[backup.id] = failure.message
        }
        return whole.withLock { $0 }
    }

    /// Returns the version that it has loaded.
    private func tryOut(_ result: RestoreResult) async throws(HoldfastError) -> String? {
        let lacking = Set(result.excludedVersions + result.unsavedVersions)
        return try await HoldfastNode.tryOut(scratch) { (node) throws(HoldfastError) in
            // The copy has begun its own history, which the restored one must lead to.
            let hash = try node.chunks?.keeper.rows { try FeedReader.hash(after: result.revision, rows: $0) }
            guard result.revision == 0 || hash?.hex == result.hash else {
                throw HoldfastError(.corrupted, "The restored copy does not have the recorded hash.")
            }
            let newest = try await node.store.models().filter { model in
                let label = "\(model.reference)"
                return !lacking.contains(label) && result.keptVersions?.contains(label) ?? true
            }.max { $0.revision < $1.revision }
            if let newest { try await node.store.tryLoading(newest) }
            try await node.store.tryWriting()
            return newest.map { "\($0.reference)" }
        }
    }
}

extension Repository {
    /// Takes the markers from copies that have turned out to be whole.
    fileprivate func markSound(_ copies: [StoredCopy]) async throws(HoldfastError) {
        do throws(HoldfastError) {
            try await vault.delete(copies.map { StoredCopy.marker(of: $0.storedName) })
        } catch {
            guard error.code == .permissionDenied else { throw error }
        }
    }
}
