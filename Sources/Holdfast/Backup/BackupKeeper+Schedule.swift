internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// What the leader does by itself. The numbers refer to the invariants of `BackupKeeper`.
extension BackupKeeper {
    /// Follows a schedule until the task is cancelled.
    func follow(_ schedule: BackupSchedule, in timeline: Timeline) async {
        await withDiscardingTaskGroup { group in
            group.addTask { [self] in
                await repeating(every: 1, atMost: schedule.everySeconds) { () throws(HoldfastError) in
                    try await backUpIfDue(schedule, timeline)
                }
            }
            group.addTask { [self] in
                await repeating(every: 1, atMost: schedule.verifySeconds) { () throws(HoldfastError) in
                    try await verifyIfDue(schedule, timeline.owner)
                }
            }
            guard schedule.keepMomentsSeconds > 0 else {
                return state.withLock { ($0.standing.hasGap, $0.standing.failures["archive"]) = (false, nil) }
            }
            group.addTask { [self] in
                await repeating(every: schedule.archiveSeconds, atMost: schedule.archiveSeconds) {
                    () throws(HoldfastError) in
                    try await recording("archive") { () throws(HoldfastError) in try await archive(schedule, timeline) }
                }
            }
        }
    }

    /// Calls `body` again and again. After a failure the pause doubles, up to `atMost` seconds or ten minutes.
    private func repeating(every seconds: UInt64, atMost: UInt64, _ body: () async throws(HoldfastError) -> Void) async
    {
        let longest = max(min(atMost > 0 ? atMost : .max, BackupLimits.retryMillisecondsMax / 1_000), seconds)
        var pause = seconds
        while !Task.isCancelled {
            let begun = ContinuousClock.now
            // The standing has the reason.
            let hasFailed = (try? await body()) == nil
            pause = hasFailed ? min(pause * 2, longest) : seconds
            guard await node.sleeps(.seconds(pause) - (hasFailed ? .zero : begun.duration(to: .now))) else { return }
        }
    }

    /// The last reading, unless that is old.
    private func recentCatalog() async throws(HoldfastError) -> Catalog {
        let (known, readAt, now) = state.withLock { ($0.catalog, $0.readAt, WallClock.milliseconds) }
        if let known, (readAt...readAt + BackupLimits.retryMillisecondsMax).contains(now) { return known }
        return try await catalog()
    }

    private func backUpIfDue(_ schedule: BackupSchedule, _ timeline: Timeline) async throws(HoldfastError) {
        func due(in catalog: Catalog) -> BackupKind? {
            let (replicated, now) = (node.state, WallClock.milliseconds)
            let hasGap = standing.hasGap && Self.hasGap(catalog, timeline, floor: replicated.applied.feedFloor)
            return schedule.dueBackup(
                in: catalog, timeline, published: replicated.publishedRevision, hasGap: hasGap, now: now)
        }
        let hour = BackupLimits.joinedMilliseconds
        let isNewHour = state.withLock { $0.joinedAt / hour != WallClock.milliseconds / hour }
        guard due(in: try await recentCatalog()) != nil || isNewHour else { return }
        let meter = BackupMeter()
        try await writing.run(meter, isUrgent: true) { () throws(HoldfastError) in
            // Keeps (1).
            guard let kind = due(in: try await catalog()) else { return try await cleanUp() }
            var options = BackupOptions()
            options.kind = kind
            do throws(HoldfastError) {
                _ = try await backUp(options, meter)
            } catch {
                // Old backups may be what fills the repository. A failure of this shows in the standing.
                try? await cleanUp()
                throw error
            }
            // The next look must see the new backup.
            if !standing.failures.isEmpty { try await catalog() }
        }
    }

    private func verifyIfDue(_ schedule: BackupSchedule, _ owner: Lineage) async throws(HoldfastError) {
        guard schedule.dueProof(in: try await recentCatalog(), of: owner, now: WallClock.milliseconds) != nil else {
            return
        }
        let meter = BackupMeter()
        try await proving.run(meter) { () throws(HoldfastError) in
            // Keeps (1).
            guard let level = schedule.dueProof(in: try await catalog(), of: owner, now: WallClock.milliseconds) else {
                return
            }
            guard try await verify(level, of: nil, meter).failed.isEmpty else {
                throw HoldfastError(
                    .corrupted, "A repository that keeps damaging backups gets longer and longer pauses.")
            }
        }
    }

    // MARK: The archive

    /// Whether the feed has lost revisions that follow the newest backup, before the archive had them.
    private static func hasGap(_ catalog: Catalog, _ timeline: Timeline, floor: UInt64) -> Bool {
        catalog.backups.last { $0.timeline == timeline }.map { catalog.range(from: $0).throughRevision + 1 < floor }
            ?? false
    }

    /// Stores all revisions that the archive lacks, and then the mark.
    private func archive(_ schedule: BackupSchedule, _ timeline: Timeline) async throws(HoldfastError) {
        // The gap shows also while the repository is away.
        if let known = state.withLock({ $0.catalog }) { noteGap(in: known, timeline) }
        let markName = "\(timeline.name)-\(node.commands.node)"
        var catalog = try await recentCatalog()
        try await requireRepository()
        if try await !endsAsKnown(catalog, timeline, markName: markName) { catalog = try await self.catalog() }
        let time = try await confirmedTime()
        let replicated = node.state
        let applied = replicated.applied
        func end(from revision: UInt64) -> UInt64? {
            let end = catalog.chain(in: timeline, from: revision).last?.through ?? revision
            return end + 1 >= applied.feedFloor ? end : nil
        }
        // The archive mends every stretch after a kept backup that the feed still has. Else it begins anew, for the next backup.
        var position = state.withLock { state in
            var reached: UInt64?
            for base in Retention(schedule, catalog, current: timeline, now: time).bases where base.timeline == timeline
            {
                reached = reached ?? end(from: base.revision)
            }
            if end(from: state.archiveStart) == nil { state.archiveStart = applied.revision }
            return reached ?? end(from: state.archiveStart) ?? applied.revision
        }
        let archive = FeedArchive(repository: repository, timeline: timeline)
        while position < applied.revision {
            guard let piece = try await archive.store(after: position, of: applied, at: time, rows: service.rows) else {
                break
            }
            state.withLock { $0.catalog?.pieces.append(piece) }
            position =
                state.withLock { $0.catalog }?.chain(in: timeline, from: piece.through).last?.through ?? piece.through
        }
        let mark = ArchiveMark(
            timeline: timeline, time: time, revision: applied.revision, published: replicated.publishedRevision)
        try await repository.vault.write(mark, at: "marks/" + markName, replacing: true)
        let known = state.withLock { state in
            state.catalog?.marks[markName] = mark
            if let catalog = state.catalog { state.standing.takeRange(in: catalog) }
            return state.catalog
        }
        if let known { noteGap(in: known, timeline) }
    }

    /// Whether the repository still has this node's last mark and the last piece. Somebody may have emptied it, or put an
    /// older copy in its place.
    private func endsAsKnown(_ catalog: Catalog, _ timeline: Timeline, markName: String) async throws(HoldfastError)
        -> Bool
    {
        // If the mark cannot be read, the new reading tells why.
        let mark = try? await repository.vault.read(ArchiveMark.self, at: "marks/" + markName)
        guard mark?.time == catalog.marks[markName]?.time else { return false }
        let name = timeline.name
        let own = catalog.pieces.filter { $0.timeline == name && $0.copy.isSound }
        guard let last = own.max(by: { $0.through < $1.through })?.copy else { return true }
        return try await repository.vault.list(last.storedName).first?.bytes == last.bytes
    }

    private func noteGap(in catalog: Catalog, _ timeline: Timeline) {
        let hasGap = Self.hasGap(catalog, timeline, floor: node.state.applied.feedFloor)
        guard state.withLock({ exchange(&$0.standing.hasGap, with: hasGap) }) != hasGap, hasGap else { return }
        node.log(
            .warning, "The archive has a gap, because the cluster forgot history that it lacked. A new backup follows.",
            ["repository": name])
    }
}
