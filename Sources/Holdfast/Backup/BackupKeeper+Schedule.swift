internal import Primitives
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// What the leader does by itself. The numbers refer to the invariants of `BackupKeeper`.
extension BackupKeeper {
    /// Follows a schedule until the task is cancelled. If it is paused, this only marks damaged objects and watches the place.
    func follow(_ schedule: BackupSchedule, in timeline: Timeline) async {
        await withDiscardingTaskGroup { group in
            group.addTask { [self] in await repeating(every: 1, atMost: 60, markSuspects) }
            group.addTask { [self] in await watchPlace() }
            if schedule.isPaused { return }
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
        var pause = RetryPause(.seconds(min(2 * seconds, longest)) ... .seconds(longest))
        while !Task.isCancelled {
            let begun = ContinuousClock.now
            // The standing or the log has the reason.
            let hasFailed = (try? await body()) == nil
            if !hasFailed { pause.reset() }
            let rest = hasFailed ? max(pause.next(), .seconds(seconds)) : .seconds(seconds) - begun.duration(to: .now)
            guard await node.sleeps(rest) else { return }
        }
    }

    /// Writes a marker for each damaged object that this node has found. Later leaders read these markers.
    private func markSuspects() async throws(HoldfastError) {
        guard repository.hasSuspects else { return }
        do throws(HoldfastError) {
            try await requireRepository()
            try await repository.markSuspects()
        } catch {
            node.log(.warning, "A damaged part of a backup is not marked yet.", ["error": error.message])
            throw error
        }
    }

    /// The last reading, unless that is old.
    func recentCatalog() async throws(HoldfastError) -> Catalog {
        let (known, readAt, now) = state.withLock { ($0.catalog, $0.readAt, WallClock.milliseconds) }
        if let known, (readAt...readAt + BackupLimits.retryMillisecondsMax).contains(now) { return known }
        return try await catalog()
    }

    /// Those of these `NAME@VERSION` that are not deleted.
    private func listed(among labels: [String]) async throws(HoldfastError) -> Set<String> {
        guard !labels.isEmpty else { return [] }
        return try await node.answering { () throws(Refusal) in
            try await node.read { rows in
                let all = try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows)
                return Set(labels).intersection(all.filter { !$0.record.isDeleted }.map(\.fullName))
            }
        }
    }

    private func backUpIfDue(_ schedule: BackupSchedule, _ timeline: Timeline) async throws(HoldfastError) {
        let dropped = try await recentCatalog().backups.last { $0.timeline == timeline }?.dropped ?? []
        let undeleted = try await listed(among: dropped)
        func due(in catalog: Catalog) -> BackupKind? {
            let (replicated, now) = (node.state, WallClock.milliseconds)
            let hasGap = standing.hasGap && Self.hasGap(catalog, timeline, floor: replicated.applied.feedFloor)
            // The archive lacks these too, and a restore must not bring a revoked token back to life.
            let tokens = catalog.backups.last { $0.timeline == timeline }?.localTokens
            let lacksTokens = tokens != nil && tokens != replicated.access.localTokenStates
            let last = catalog.backups.last { $0.timeline == timeline && schedule.isTried(by: $0) }
            // Nor does the archive tell where the models are that the backups leave out.
            let lacksBucket = !schedule.exclude.isEmpty && last?.bucket?.url != replicated.bucket?.url
            // A version that is whole again is saved like a new one.
            let isLacking = last?.lacking.isEmpty == false || !undeleted.isDisjoint(with: last?.dropped ?? [])
            let isMended = isLacking && node.chunks.completeness.through == .max
            return schedule.dueBackup(
                in: catalog, timeline, published: isMended ? .max : replicated.publishedRevision,
                hasGap: hasGap || lacksTokens || lacksBucket, now: now)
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
        func due(in catalog: Catalog) -> BackupLevel? {
            state.withLock { $0.isDoubted }
                ? .existence : schedule.dueProof(in: catalog, of: owner, now: WallClock.milliseconds)
        }
        guard due(in: try await recentCatalog()) != nil else { return }
        let meter = BackupMeter()
        try await proving.run(meter) { () throws(HoldfastError) in
            // Keeps (1).
            guard let level = due(in: try await catalog()) else { return }
            state.withLock { $0.isDoubted = false }
            guard try await verify(level, of: nil, meter).failed.isEmpty else {
                throw HoldfastError(
                    .corrupted, "A repository that keeps damaging backups gets longer and longer pauses.")
            }
        }
    }
}
