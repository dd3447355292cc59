internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// One repository on one member. While the member has the duty, this makes backups, archives, verifies and cleans up.
///
/// Invariants:
/// 1. What is due follows from the repository, which is read again just before the work. So work runs late rather than
///    never, and a new leader does not repeat it.
/// 2. One backup or clean-up runs at a time, and one verification. The archive waits for neither.
/// 3. `standing` says only what the repository has shown.
final class BackupKeeper: Sendable {
    /// This node leads the primary, and the repository is the cluster's own.
    struct Duty: Equatable {
        var term: UInt64
        var timeline: Timeline
    }

    struct State {
        var settings: RepositorySettings
        var duty: Duty?
        var standing = BackupRepository.Standing()
        /// What the log says.
        var noted = BackupRepository.Standing()
        /// The last reading, with what the archive has added since.
        var catalog: Catalog?
        var readAt: UInt64 = 0
        var sweptAt: UInt64 = 0
        var joinedAt = WallClock.milliseconds
        /// Where the archive goes on if it leads on from no backup.
        var archiveStart: UInt64 = 0
        /// The mark that this node wrote last, and since when its revision is the newest one.
        var lastMark: ArchiveMark?
        var quietSince: UInt64 = 0
        /// A later mark with the same revision, which is not written yet.
        var heldMark: ArchiveMark?
        /// Whether a repair has missed a chunk here since the last verification began.
        var isDoubted = false
        /// The schedule's tasks. Each set waits for the one before it.
        var tasks: Task<Void, Never>?
    }

    /// Lets one piece of work run at a time, and shows those who wait how far it is.
    final class Lane: Sendable {
        private let turn = ByteBudget(bytes: 1)
        private let running = Mutex<BackupMeter?>(nil)

        private let urgent = Atomic(0)

        /// Whether urgent work waits.
        var isWanted: Bool { urgent.load(ordering: .relaxed) > 0 }

        func run<Value>(_ meter: BackupMeter, isUrgent: Bool = false, _ body: () async throws(HoldfastError) -> Value)
            async throws(HoldfastError) -> Value
        {
            do {
                urgent.add(isUrgent ? 1 : 0, ordering: .relaxed)
                meter.follow(running.withLock { $0 })
                defer { urgent.subtract(isUrgent ? 1 : 0, ordering: .relaxed) }
                try await turn.take(1)
            }
            meter.follow(nil)
            running.withLock { $0 = meter }
            defer {
                running.withLock { $0 = nil }
                turn.give(1)
            }
            return try await body()
        }
    }

    let name: String
    let repository: Repository
    let state: Mutex<State>
    let (writing, proving) = (Lane(), Lane())
    /// Taken from the comparison with a copy until the settings name that copy.
    let moving = Lane()
    private let reading = Lane()
    let service: BackupService

    init(name: String, _ repository: Repository, _ settings: RepositorySettings, service: BackupService) {
        (self.name, self.repository, self.service) = (name, repository, service)
        state = Mutex(State(settings: settings))
    }

    var node: NodeServices { service.node }
    var settings: RepositorySettings { state.withLock { $0.settings } }
    var standing: BackupRepository.Standing { state.withLock { $0.standing } }

    /// Whether this node has neither read the repository nor failed at it since it began to lead.
    var isUnread: Bool { state.withLock { $0.catalog == nil && $0.standing.failures.isEmpty } }

    /// Takes the newest settings, and starts or stops the schedule.
    func take(_ settings: RepositorySettings, noted: BackupRepository.Standing, duty: Duty?) {
        let revision = node.state.applied.revision
        let isServer = if case .member = service.configuration.kind { true } else { false }
        state.withLock { state in
            state.noted = noted
            if duty == nil || duty != state.duty {
                (state.standing, state.catalog, state.archiveStart) = (noted, nil, revision)
                (state.lastMark, state.heldMark) = (nil, nil)
            }
            guard duty != state.duty || settings != state.settings else { return }
            (state.duty, state.settings) = (duty, settings)
            state.tasks?.cancel()
            // A process that opens a directory for a moment must not begin hours of work.
            guard let duty, isServer else { return }
            // Detached, so that the work does not carry the name of the caller who changed the settings.
            state.tasks = Task.detached { [self, before = state.tasks] in
                await before?.value
                await follow(settings.schedule, in: duty.timeline)
            }
        }
    }

    /// Ends the schedule, the connections and the threads. This waits for ever if a mount hangs.
    func stop() async {
        let tasks = state.withLock { state in
            state.duty = nil
            return state.tasks.take()
        }
        tasks?.cancel()
        await tasks?.value
        await repository.vault.store.close()
        repository.vault.threads.work.pool.shutdownGracefully { _ in }
    }

    /// The timeline that this node may write to now.
    func requireDuty() throws(HoldfastError) -> Timeline {
        if let duty = state.withLock({ $0.duty }) { return duty.timeline }
        guard settings.owner != service.owner else {
            throw HoldfastError(.unavailable, "This node no longer leads. Try again.")
        }
        throw HoldfastError(
            .preconditionFailed,
            "This cluster was restored, recovered or copied, so it writes nothing to '\(name)' until you allow it: "
                + "holdfast backup schedule resume --repository \(name)")
    }

    // MARK: Looking

    /// Throws unless the place still holds the repository that was added. An empty mount point must not get backups.
    func requireRepository() async throws(HoldfastError) {
        let url = settings.url
        guard try await Repository.open(repository.vault, at: url)?.id == repository.id else {
            throw HoldfastError(
                .unavailable, "The repository is not at \(url) for node \(node.commands.node). Mount it there.")
        }
    }

    /// Reads the repository. Keeps (3).
    @discardableResult
    func catalog() async throws(HoldfastError) -> Catalog {
        try await reading.run(BackupMeter()) { () throws(HoldfastError) in
            try await recording("listing") { () throws(HoldfastError) in
                try await requireRepository()
                let catalog = try await repository.catalog()
                try await compareHistory(with: catalog)
                let foreign = try await service.unsharedBackups(in: catalog)
                state.withLock { state in
                    guard let duty = state.duty else { return }
                    (state.catalog, state.readAt) = (catalog, WallClock.milliseconds)
                    state.standing.take(catalog, of: duty.timeline.owner, state.settings.schedule, foreign: foreign)
                    state.takeRange()
                }
                await noteExpiry()
                return catalog
            }
        }
    }

    /// Remembers whether the last try of some work has failed.
    func recording<Value>(_ work: String, _ body: () async throws(HoldfastError) -> Value) async throws(HoldfastError)
        -> Value
    {
        do throws(HoldfastError) {
            let value = try await body()
            if state.withLock({ $0.standing.failures.removeValue(forKey: work) }) != nil {
                node.log(.notice, "The \(work) works again.", ["repository": name])
            }
            return value
        } catch {
            // Only a verification takes a caller's choice. Other invalid arguments are this node's own settings.
            let isOfCaller = error.code == .notFound || (error.code == .invalidArgument && work == "verification")
            guard !Task.isCancelled, service.isInCharge, service.owner != nil, !isOfCaller else { throw error }
            let reason = String(error.message.prefix(1_000))
            if state.withLock({ $0.standing.failures.updateValue(reason, forKey: work) }) == nil {
                node.log(.warning, "The \(work) has failed.", ["repository": name, "reason": reason])
            }
            throw error
        }
    }

    /// Tells the other members what has changed. The end of the archive moves all the time, so they hear of it once a minute.
    func publish() async throws(HoldfastError) {
        let state = state.withLock { $0 }
        guard let duty = state.duty else { return }
        var noted = state.noted
        for time in [\BackupRepository.Standing.restorableMilliseconds, \.modelsRestorableMilliseconds] {
            guard let old = noted[keyPath: time], let new = state.standing[keyPath: time] else { continue }
            if new >= old, new - old < 60_000 { noted[keyPath: time] = new }
        }
        if !state.settings.schedule.isPaused, noted.ownThroughRevision != nil {
            noted.ownThroughRevision = state.standing.ownThroughRevision
        }
        guard noted != state.standing else { return }
        let note = RepositoryNote(
            id: repository.id, url: state.settings.url, timeline: duty.timeline, standing: state.standing)
        try await service.propose(.note(name: name, document: Array(buffer: try JSONForm.encode(note))[...]))
    }

    // MARK: Work

    /// Makes a backup for a caller. One with a limit of its own may take any time, so it steps aside for the schedule and
    /// for callers without a limit, and then goes on.
    func backUp(asked options: BackupOptions, _ meter: BackupMeter) async throws(HoldfastError) -> BackupManifest {
        let isSlow = options.bytesPerSecond > 0
        while true {
            let made = try await writing.run(meter, isUrgent: !isSlow) { () async throws(HoldfastError) in
                try await withTaskGroup(of: Result<BackupManifest?, any Error>.self) { group in
                    group.addTask { [self] in
                        do { return .success(try await backUp(options, meter)) } catch { return .failure(error) }
                    }
                    if isSlow {
                        group.addTask { [self] in
                            while await node.sleeps(.seconds(1)), !writing.isWanted {}
                            return .success(nil)
                        }
                    }
                    defer { group.cancelAll() }
                    return await group.next()
                }?.mapError(HoldfastError.init(wrapping:)).get()
            }
            if let made { return made }
            if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
        }
    }

    /// Makes a backup, and then removes what the schedule no longer keeps. Call it in the lane `writing`.
    func backUp(_ wished: BackupOptions, _ meter: BackupMeter) async throws(HoldfastError) -> BackupManifest {
        let (timeline, schedule) = (try requireDuty(), settings.schedule)
        var options = wished
        options.exclude += schedule.exclude
        options.program = service.configuration.program
        if options.bytesPerSecond == 0 { options.bytesPerSecond = schedule.bytesPerSecond }
        let directory = node.directory.layout.backupWork + "/" + Repository.newRun()
        let backup = try await recording("backup") { () throws(HoldfastError) in
            try await requireRepository()
            let catalog = try await repository.catalog()
            try await compareHistory(with: catalog)
            let verdicts = catalog.verdicts
            let last = catalog.backups.last { $0.timeline == timeline && verdicts[$0.id]?.damage == nil }
            _ = try requireDuty()
            return try await Backups.working(in: directory) { () throws(HoldfastError) in
                let draft: BackupDraft
                do throws(HoldfastError) {
                    draft = try await self.draft(options, in: directory, after: catalog)
                } catch {
                    // If this node's database is damaged, another leader must make the backup.
                    if error.code == .corrupted { try await service.scrub.scrubRows() }
                    throw error
                }
                guard draft.manifest.timeline == timeline else {
                    throw HoldfastError(.unavailable, "The sites have changed their roles. Try again.")
                }
                noteOwn(through: draft.manifest.revision)
                // A version that is freed meanwhile keeps its chunks until the backup has them.
                let pin = node.chunks.pin(draft.chunks(beyond: options.kind == .incremental ? last : nil))
                defer { pin.release() }
                // So no reader sees a gap before this backup. If it fails, the archive tries again and reports it.
                if !schedule.isPaused { try? await completeEarlierTimelines(schedule, timeline) }
                return try await repository.backUp(draft, options, progress: meter)
            }
        }
        // Either a move sees this backup, or this backup sees the move.
        try await moving.run(BackupMeter()) { () throws(HoldfastError) in
            guard service.settings[name]?.url != settings.url else { return }
            throw HoldfastError(
                .preconditionFailed, "The repository was moved or removed during this backup. Make another one.")
        }
        node.log(
            backup.lacking.isEmpty ? .notice : .warning,
            backup.lacking.isEmpty ? "The cluster has made a backup." : "The cluster has made an incomplete backup.",
            [
                "repository": name, "id": backup.id, "revision": "\(backup.revision)",
                "sent-bytes": "\(backup.sentBytes)",
            ])
        // The backup exists, whatever comes of this. A failure shows in the standing.
        try? await cleanUp()
        return backup
    }

    private func draft(_ options: BackupOptions, in directory: String, after earlier: Catalog)
        async throws(HoldfastError) -> BackupDraft
    {
        let nodes = await service.memberSettings()
        let time = try await confirmedTime()
        var draft = try await repository.vault.threads.run {
            [rows = service.rows, node, threads = repository.vault.threads] in
            let checkpoint = try Checkpoint.make(of: rows, cluster: node.directory.identity.cluster, below: directory)
            var reading = RowStoreOptions()
            (reading.isReadOnly, reading.blockCacheBytes, reading.openFilesMax) = (true, 4 << 20, 16)
            let saved = try RowStore(path: checkpoint.path + "/rows", options: reading)
            var draft = try BackupDraft(
                checkpoint.manifest, rows: saved, path: { checkpoint.path + "/rows/" + $0.name }, time: time,
                options: options, source: node.chunks, threads: threads)
            try draft.compare(with: earlier, rows: saved)
            return draft
        }
        (draft.nodes, draft.manifest.succeeds, draft.manifest.bucket) = (nodes, settings.succeeds, service.bucket)
        return draft
    }

    /// A time before which this node has applied every acknowledged write, when this returns.
    func confirmedTime() async throws(HoldfastError) -> UInt64 {
        let time = WallClock.milliseconds
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        guard service.isInCharge else { throw HoldfastError(.unavailable, "This node no longer leads. Try again.") }
        return time
    }

    /// Applies the retention, joins pieces, and sweeps. Call it in the lane `writing`.
    func cleanUp() async throws(HoldfastError) {
        var catalog = try await catalog()
        let (timeline, settings, now) = (try requireDuty(), settings, WallClock.milliseconds)
        let (sweptAt, joinedAt) = state.withLock { ($0.sweptAt, $0.joinedAt) }
        let joins = now / BackupLimits.joinedMilliseconds != joinedAt / BackupLimits.joinedMilliseconds
        guard settings.deletes, !settings.schedule.isPaused else { return state.withLock { $0.joinedAt = now } }
        // This node may have lost its role, or an operator may just have asked to keep more.
        guard try await service.areNewest(settings, of: name) else { return }
        try await recording("cleanup") { () throws(HoldfastError) in
            try catalog.requireNewest(timeline)
            // A clock may be wrong for more than a day, so that of an S3 server must agree.
            let served = (repository.vault.store as? S3Store)?.serverSeconds.map { UInt64(clamping: $0 + 1) * 1_000 }
            let made = catalog.backups(of: timeline.owner).map(\.time)
            let time = min(service.retentionClock.withLock { $0.advance(to: .now, backups: made) }, served ?? .max)
            var retention = Retention(settings.schedule, catalog, current: timeline, now: time)
            try catalog.requireDocuments(toForget: retention.forgotten)
            try await repository.forget(retention.forgotten.map(\.id))
            var reached: UInt64 = 0
            for base in retention.bases where joins && base.timeline == timeline && base.revision >= reached {
                let chain = catalog.chain(in: timeline, from: base.revision)
                reached = chain.last?.through ?? base.revision
                catalog.pieces += try await FeedArchive(repository: repository, timeline: timeline).join(
                    chain, now: now)
            }
            retention = Retention(settings.schedule, catalog, current: timeline, now: time)
            let withObjects = !retention.forgotten.isEmpty || now - min(now, sweptAt) >= 86_400_000
            if withObjects || joins {
                let limit = settings.schedule.bytesPerSecond
                try await repository.sweep(
                    pieces: retention.obsoletePieces, withObjects: withObjects,
                    rate: limit > 0 ? SendRate(bytesPerSecond: limit) : nil, isDead: catalog.isDead(at: time))
                try await repository.vault.delete(retention.obsoleteDocuments)
                try await self.catalog()
            }
            state.withLock { ($0.sweptAt, $0.joinedAt) = (withObjects ? now : sweptAt, now) }
        }
    }

    /// Removes a backup at a caller's wish. This also ends the warning about a backup that has disappeared.
    func forget(_ id: String, allowingLoss: Bool) async throws(HoldfastError) -> UInt64 {
        let owner = try requireDuty().owner
        if state.withLock({ $0.standing.vanished == id && $0.standing.vanished.take() != nil }) { return 0 }
        return try await writing.run(BackupMeter()) { () throws(HoldfastError) in
            let freed = try await reading.run(BackupMeter()) { () throws(HoldfastError) in
                try await requireRepository()
                let cluster = try await service.liveHistory()
                // No reading comes between, so this backup does not count as one that has disappeared.
                defer { state.withLock { if $0.standing.newest?.hasPrefix(id) == true { $0.standing.newest = nil } } }
                return try await repository.forget(id, as: owner, cluster: cluster, allowingLoss: allowingLoss)
            }
            try await catalog()
            return freed
        }
    }

    /// Call it in the lane `proving`.
    ///
    /// - Parameter isAsked: also checks the backups of other clusters, such as those from before a restore.
    func verify(_ level: BackupLevel, of id: String?, isAsked: Bool = false, _ meter: BackupMeter)
        async throws(HoldfastError) -> BackupVerdict
    {
        let (schedule, owner) = (settings.schedule, try requireDuty().owner)
        let verification = Verification(
            repository: repository, owner: isAsked && level != .drill ? nil : owner,
            sampleBytes: schedule.sampleBytes > 0 ? schedule.sampleBytes : BackupSchedule().sampleBytes,
            keepMomentsSeconds: schedule.keepMomentsSeconds,
            scratch: node.directory.layout.backupWork + "/drill-" + name,
            rate: schedule.bytesPerSecond > 0 ? SendRate(bytesPerSecond: schedule.bytesPerSecond) : nil,
            progress: meter,
            cluster: service
        )
        let verdict = try await recording("verification") { () throws(HoldfastError) in
            try await requireRepository()
            let verdict = try await verification.run(level, of: id)
            // Without its proof, the same verification would be due again at once.
            if let reason = verdict.unrecorded, !verdict.hasFoundDamage {
                throw HoldfastError(.unavailable, "The proof could not be stored. \(reason)")
            }
            return verdict
        }
        let fault =
            verdict.hasFoundDamage
            ? "A check has found damaged backups."
            : verdict.areBackupsWhole ? "A check has found a gap in the archive." : "A drill has lacked some models."
        node.log(
            verdict.hasPassed ? .notice : .error, verdict.hasPassed ? "The backups have passed a check." : fault,
            ["repository": name, "level": verdict.level.rawValue, "damaged": verdict.failed.keys.sorted().inWords])
        if let warning = verdict.warning { node.log(.warning, warning, ["repository": name]) }
        if level == .drill, verdict.warning == nil || !verdict.areBackupsWhole {
            state.withLock {
                if verdict.areBackupsWhole { $0.standing.drillsPassed += 1 } else { $0.standing.drillsFailed += 1 }
                if verdict.areBackupsWhole { $0.standing.drillMilliseconds = verdict.milliseconds }
            }
        }
        try await catalog()
        return verdict
    }
}

extension BackupRepository.Standing {
    /// Takes what a reading of the repository shows.
    ///
    /// - Parameter foreign: the backups that may be of another history. They do not protect this site's data.
    mutating func take(_ catalog: Catalog, of owner: Lineage, _ schedule: BackupSchedule, foreign: Set<String>) {
        let (own, verdicts) = (catalog.backups(of: owner), catalog.verdicts)
        if let newest, !own.contains(where: { $0.id == newest }), !catalog.unreadable.contains(newest) {
            vanished = newest
        }
        if own.contains(where: { $0.id == vanished }) { vanished = nil }
        var shared = catalog
        shared.backups.removeAll { foreign.contains($0.id) }
        let last = shared.backups(of: owner).last { schedule.isMet(by: $0) && verdicts[$0.id]?.damage == nil }
        (newest, newestMilliseconds, durationMilliseconds, bytes) = (
            last?.id, last?.time, last?.milliseconds, last?.bytes
        )
        isWithoutModels = last?.leavesOutEveryModel == true ? true : nil
        provenMilliseconds = shared.provenMilliseconds(of: owner, exclude: schedule.exclude)
        lackingVersions = own.last(where: schedule.isTried).flatMap { $0.lacking.isEmpty ? nil : $0.lacking.count }
        holdings = own.isEmpty ? nil : shared.holdings(of: owner)
        let proof = catalog.proofs.last {
            $0.level > .metadata && $0.passed.contains { id in own.contains { $0.id == id } }
        }
        hasDamagedArchive = proof?.damagedArchive == true
        damaged = catalog.unreadable.count + own.count { verdicts[$0.id]?.damage != nil }
    }

    /// Takes how far the archive leads on from the newest backup.
    mutating func takeRange(in catalog: Catalog) {
        var alone = catalog
        alone.backups.removeAll { $0.id != newest }
        let range = alone.ranges.first
        (restorableMilliseconds, modelsRestorableMilliseconds) = (
            range?.keysUntilMilliseconds, range?.modelsUntilMilliseconds
        )
    }
}
