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
    /// How far back the archive must have every moment.
    var keepMomentsSeconds = BackupSchedule().keepMomentsSeconds
    /// A directory that a drill may make and remove.
    let scratch: String
    /// Whether the repository may be a copy, so that its earlier proofs no longer count.
    var isFirstAtPlace = false
    var rate: SendRate?
    var progress = BackupMeter()
    /// The cluster in whose bucket a drill looks for the versions that the backup leaves out.
    var cluster: BackupService?
    /// Notes that the store has refused a read because the object is archived. Not every listing shows that.
    let archived = ArchivedReads()

    final class ArchivedReads: Sendable { let happened = Atomic(false) }

    /// Checks one backup or all; a drill without an ID takes the newest one. Damage is in the result.
    func run(_ level: BackupLevel, of id: String?) async throws(HoldfastError) -> BackupVerdict {
        let (begun, time) = (NIODeadline.now(), WallClock.milliseconds)
        // What was read before may have been damaged since.
        repository.forgetManifests()
        var catalog = try await repository.catalog()
        if let cluster { catalog = try await cluster.compared(catalog) }
        var backups = owner.map(catalog.backups(of:)) ?? []
        if backups.isEmpty { backups = catalog.backups }
        if level >= .sample, catalog.unreadable.contains(where: { id.map($0.hasPrefix) ?? backups.isEmpty }) {
            // There is no backup to judge, but damaged objects still need their markers.
            var unjudged = BackupVerdict(level: min(level, .all))
            _ = try await check([], in: catalog, &unjudged)
        }
        if let id { backups = [try catalog.backup(id)] }
        if backups.isEmpty { _ = try catalog.candidates(owner: owner) }
        var verdict = BackupVerdict(level: level)
        if level > .metadata {
            let gaps = catalog.gaps(after: backups, since: time - min(time, keepMomentsSeconds * 1_000))
            if !gaps.isEmpty { verdict.archiveGaps = gaps }
        }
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
        verdict.warning = catalog.warning(checking: backups) ?? verdict.warning
        // Each owner numbers its own backups.
        for own in Dictionary(grouping: backups, by: \.timeline.owner).values where verdict.level > .metadata {
            if let newest = own.max(by: { $0.precedes($1) }),
                catalog.backups.last(where: { $0.timeline == newest.timeline }) == newest,
                catalog.goesBeyond(catalog.range(from: newest).throughRevision, in: newest.timeline)
            {
                verdict.hasDamagedArchive = true
            }
        }
        // A level that reads may have found a marked piece whole again.
        if verdict.level > .metadata,
            catalog.pieces.contains(where: \.copy.isArchived)
                || verdict.level == .existence && catalog.hasDamagedPieces
        {
            verdict.hasDamagedArchive = true
        }
        // A backup that was forgotten meanwhile may lack anything.
        let listed = Set(try await repository.listed())
        verdict.failed = verdict.failed.filter { listed.contains($0.key) }
        verdict.passed = backups.map(\.id).filter { listed.contains($0) && verdict.failed[$0] == nil }
        let incomplete = backups.filter { !$0.lacking.isEmpty }.map(\.id).filter(verdict.passed.contains)
        if !incomplete.isEmpty { verdict.incomplete = incomplete }
        if id == nil { for name in catalog.unreadable { verdict.failed[name] = "Its manifest is damaged." } }
        verdict.milliseconds = UInt64((NIODeadline.now() - begun).nanoseconds / 1_000_000)
        verdict.readBytes = progress.now.bytes
        var proof = BackupProof(
            level: verdict.level, number: (catalog.proofs.last?.number ?? 0) + 1, time: time,
            milliseconds: verdict.milliseconds, passed: verdict.passed, failed: verdict.failed, cursor: cursor,
            damagedArchive: verdict.hasDamagedArchive ? true : nil)
        if isFirstAtPlace { proof.firstAtPlace = true }
        if level == .drill, !catalog.unreadableProofs.isEmpty { proof.unread = catalog.unreadableProofs }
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
        let (inventory, level) = (try await repository.remember(), verdict.level)
        var parts: [String: [Part]] = [:]
        for backup in backups { parts[backup.id] = try await self.parts(of: backup, inventory) }
        var (isWhole, needed) = ([Part: Bool](), NameSet())
        var hasLostNames = parts.count < backups.count || !catalog.unreadable.isEmpty
        // One list at a time: all of them may name millions of objects.
        func judge(correcting corrected: Set<String>) async throws(HoldfastError) {
            for part in Set(parts.values.joined()) {
                let references = try await objects(of: part, inventory)
                isWhole[part] = references != nil
                if references == nil { hasLostNames = true }
                for reference in references ?? [] where level > .metadata {
                    let copies = inventory.copies(like: reference.name)
                    if !copies.contains(where: { $0.isSound != corrected.contains($0.storedName) }) {
                        isWhole[part] = false
                    }
                    // A restore takes any good copy, so it has proved nothing about the others.
                    let isProven = skipping.contains(reference.hash) && copies.count < 2 && copies.allSatisfy(\.isSound)
                    if level >= .sample, !isProven {
                        needed.insert(StoredCopy.content(of: reference.name))
                    }
                }
            }
        }
        try await judge(correcting: [])
        // A lost manifest or list may have named any object. Without a marker, the next backup would rely on a damaged one.
        if hasLostNames, level >= .sample {
            for copy in inventory.all where copy.isOurs { needed.insert(StoredCopy.content(of: copy.name)) }
        }
        var cursor: String?
        if level >= .sample {
            let corrected: Set<String>
            (corrected, cursor) = try await read(needed, inventory, catalog, &verdict)
            if !corrected.isEmpty { try await judge(correcting: corrected) }
        }
        let hasArchived = archived.happened.load(ordering: .relaxed) || inventory.hasArchived
        let cause =
            hasArchived
            ? " The bucket has archived objects, which count as missing. Remove the rule that archives them." : ""
        for backup in backups {
            let broken = parts[backup.id]?.filter { isWhole[$0] != true }.map(\.label) ?? ["its table of contents"]
            if !broken.isEmpty { verdict.failed[backup.id] = "It lacks parts of \(broken.inWords)." + cause }
        }
        return cursor
    }

    /// Nil if the part's list is lost.
    private func objects(of part: Part, _ inventory: Inventory) async throws(HoldfastError) -> [ObjectReference]? {
        guard let list = part.list else { return part.objects }
        return try await reading(list, inventory) { () throws(HoldfastError) in
            try await repository.chunks(in: list) + [list]
        }
    }

    /// Nil if the backup no longer tells.
    private func parts(of backup: BackupManifest, _ inventory: Inventory) async throws(HoldfastError) -> [Part]? {
        let contents = try await reading(backup.contents, inventory) { () throws(HoldfastError) in
            try await repository.contents(of: backup)
        }
        guard let contents else { return nil }
        do throws(HoldfastError) {
            guard try await repository.claim(of: backup.id) != nil else { return nil }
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
    /// - Returns: the copies that the listing has wrongly shown as sound or as damaged; and the last copy of a sample.
    private func read(
        _ needed: NameSet, _ inventory: Inventory, _ catalog: Catalog, _ verdict: inout BackupVerdict
    ) async throws(HoldfastError) -> (corrected: Set<String>, cursor: String?) {
        let pieces = catalog.pieces.map(\.copy).sorted { $0.storedName < $1.storedName }
        let objects = inventory.all.lazy.filter { needed.contains(StoredCopy.content(of: $0.name)) }
        let all: [AnySequence<StoredCopy>] = [AnySequence(pieces), AnySequence(objects)]
        let last = catalog.proofs.last { $0.cursor != nil }?.cursor ?? ""
        // An archived copy proves nothing, even while it is thawed.
        let turn = [true, false].map { (isAfter: Bool) -> AnySequence<StoredCopy> in
            AnySequence(all.joined().lazy.filter { !$0.isArchived && ($0.storedName > last) == isAfter })
        }.joined()
        var (count, bytes, previous, cursor) = (0, UInt64(0), "", String?.none)
        for copy in turn {
            bytes += copy.bytes
            if verdict.level == .sample, bytes > sampleBytes, count > 0 {
                cursor = previous
                break
            }
            (count, previous) = (count + 1, copy.storedName)
        }
        if cursor == nil { verdict.level = .all }
        progress.begin(count)
        let found = Mutex<[StoredCopy: Bool]>([:])
        try await forEach(turn.prefix(count), window: BackupLimits.window) { (copy) throws(HoldfastError) in
            let isWhole = try await isWhole(copy)
            if !isWhole || !copy.isSound { found.withLock { $0[copy] = isWhole } }
            progress.add(Int(clamping: copy.bytes))
        }
        let notable = found.withLock { $0 }
        let damaged = Set(notable.filter { !$0.value }.keys.map(\.storedName))
        let corrected = Array(notable.filter { $0.key.isSound != $0.value }.keys)
        try await repository.markDamaged(corrected.filter(\.isSound))
        try await repository.markSound(corrected.filter { !$0.isSound })
        // Pieces that a sweep has removed meanwhile, or that others stand in for, are no loss.
        var after = try await repository.catalog()
        // Credentials that only read leave no markers.
        for place in after.pieces.indices where damaged.contains(after.pieces[place].copy.storedName) {
            after.pieces[place].copy.isSound = false
        }
        verdict.hasDamagedArchive = after.hasDamagedPieces
        return (Set(corrected.map(\.storedName)), cursor)
    }

    private func isWhole(_ copy: StoredCopy) async throws(HoldfastError) -> Bool {
        for _ in 0..<2 {
            try await rate?.wait(for: Int(clamping: copy.bytes))
            do throws(HoldfastError) {
                guard let bytes = try await repository.read(copy, bytesMax: BackupLimits.largeBytesMax) else {
                    return false
                }
                // A piece of the archive has a seal.
                if copy.name.hasPrefix("feed/") { return true }
                if await repository.fits(bytes, copy) { return true }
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
        var plan = try await repository.plan(RestorePoint(backup: backup.id, isLatest: true)) {
            [cluster] (catalog) throws(HoldfastError) in
            guard let cluster else { return catalog }
            return try await cluster.compared(catalog)
        }
        // A drill is about its own backup.
        plan.newerBackup = nil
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
            verdict.warning = result.warning
            guard result.damagedVersions.isEmpty else {
                throw HoldfastError(.corrupted, "It lacks parts of \(result.damagedVersions.inWords).")
            }
            let leftOut = try await repository.contents(of: backup).versions.filter {
                $0.list == nil && !$0.deleted && !$0.name.isEmpty
            }
            let lacking = Set(leftOut.map(\.label)).intersection(result.unsavedVersions)
            if !lacking.isEmpty { verdict.lackingVersions = lacking.sorted() }
            try await tryOut(result, leftOut: Set(leftOut.map(\.label)).subtracting(lacking), &verdict)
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

    /// Starts the copy, loads a version, and looks in the bucket for those that the backup leaves out.
    private func tryOut(_ result: RestoreResult, leftOut: Set<String>, _ verdict: inout BackupVerdict)
        async throws(HoldfastError)
    {
        let lacking = Set(result.excludedVersions + result.unsavedVersions)
        let (loaded, sought, found) = try await HoldfastNode.tryOut(scratch) {
            (node) throws(HoldfastError) -> (String?, Set<String>, Int?) in
            // The copy has begun its own history, which the restored one must lead to.
            let hash = try node.chunks?.keeper.rows { try FeedReader.hash(after: result.revision, rows: $0) }
            guard result.revision == 0 || hash?.hex == result.hash else {
                throw HoldfastError(.corrupted, "The restored copy does not have the recorded hash.")
            }
            let models = try await node.store.models()
            let newest = models.filter { model in
                let label = "\(model.reference)"
                return !lacking.contains(label) && result.keptVersions?.contains(label) ?? true
            }.max { $0.revision < $1.revision }
            if let newest { try await node.store.tryLoading(newest) }
            try await node.store.tryWriting()
            // An older backup may have given the copy some of them, but that one will go.
            let sought = leftOut.intersection(models.map { "\($0.reference)" }).union(result.excludedVersions)
            return (newest.map { "\($0.reference)" }, sought, try await findInBucket(sought, of: node))
        }
        let counted = found == nil ? Set(result.excludedVersions) : sought
        (verdict.loadedModel, verdict.versionsInBucket) = (loaded, found)
        if !counted.isEmpty { verdict.excludedVersions = counted.count }
        if !leftOut.isSubset(of: counted) { verdict.uncheckedVersions = leftOut.subtracting(counted).sorted() }
    }
}

extension Repository {
    /// Takes the markers from copies that have turned out to be whole.
    fileprivate func markSound(_ copies: [StoredCopy]) async throws(HoldfastError) {
        acquit(copies)
        do throws(HoldfastError) {
            try await vault.delete(copies.map { StoredCopy.marker(of: $0.storedName) })
        } catch {
            guard error.code == .permissionDenied else { throw error }
        }
    }
}
