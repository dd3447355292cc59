internal import ModelFiles
internal import ReplicaCore

// What a follower does next. The numbers refer to the invariants of `FollowerPlan`.
extension FollowerPlan {
    /// What is to be done now. Call it after each input, and at `wakeTime`.
    mutating func step(now: Time) -> [Effect] {
        if goal != nil { position.identity = identity }
        if let overtaken, whole[overtaken.version.root] == nil, now - overtaken.progressAt >= Self.stall {
            self.overtaken = nil
        }
        if served?.identity == wanted?.identity || wanted == nil {
            (behindSince, hasSkipped) = (nil, false)
            if served != nil, wanted != nil { position.alias = settings.alias }
        } else if behindSince == nil {
            behindSince = now
        }
        if let named = goal?.named, served?.identity == named.identity { position.rollout = nil }
        if ending == nil {
            arrangeJob(now: now)
            endIfReady(now: now)
        }
        if ending == nil {
            arrangeFetch(now: now)
            tellNews(now: now)
        } else {
            windDown(now: now)
        }
        return exchange(&effects, with: [])
    }

    /// When time alone may next change something.
    func wakeTime(after now: Time) -> Time {
        var times = [Self.patience, settings.timeout, due.quiet, due.inspection, due.save] + setbacks.times
        times.append(health.due(settings.check, isWatched: admission != nil))
        if let job, case .check = job.job { times.append(job.since + settings.check.timeout) }
        return times.filter { $0 > now }.min() ?? now + Self.round
    }

    mutating func cancelJob() {
        guard job?.isCancelled == false else { return }
        job?.isCancelled = true
        effects.append(.cancelJob)
    }

    private mutating func cancelFetch() {
        guard fetch?.isCancelled == false else { return }
        fetch?.isCancelled = true
        effects.append(.cancelFetch)
    }

    private mutating func begin(_ new: Job, now: Time) {
        job = (new, now, false)
        effects.append(.begin(new))
    }

    private func isOnItsOwn(now: Time) -> Bool {
        settings.endsWhenReady
            ? problem.map { Attempts.isWorthRepeating($0.code) } ?? false
            : problem != nil || (goal == nil && now >= Self.patience)
    }

    // MARK: Jobs

    private mutating func arrangeJob(now: Time) {
        if let job {
            if case .accept(_, false) = job.job, wentBack, let (version, _) = target(now: now),
                setbacks[version.identity] == nil
            {
                cancelJob()  // Keeps (5).
            }
            guard case .check = job.job else { return }
            if isRemoved || target(now: now) != nil || now - job.since >= settings.check.timeout { cancelJob() }
        } else if isRemoved {
            cancelFetch()
            if fetch == nil { begin(.reopen, now: now) }
        } else if let next = urgentJob(now: now) ?? switchJob(now: now) ?? routineJob(now: now) {
            begin(next, now: now)
        }
    }

    /// Settles the version in force. Keeps (2).
    private mutating func urgentJob(now: Time) -> Job? {
        // Save these first, so that they survive a crash.
        let saved = disk.position
        if let job = saveJob(now: now),
            saved?.accepted != position.accepted || saved?.refusal != position.refusal
                || (saved?.isCommandOwed == true && !position.isCommandOwed)
        {
            return job
        }
        guard let current = disk.current else {
            duty = nil
            return nil
        }
        if duty == nil, served == nil {
            guard goal != nil || isOnItsOwn(now: now), setbacks.isDue(current.identity, now: now) else { return nil }
            if settings.hasCommand {
                tell(
                    .notice,
                    "The command has not succeeded for \(settings.model)@\(current.version), which is in force.")
            }
            let isLeft = wanted.map { $0.identity != current.identity } == true
            duty = isLeft || awaitsCommand(current.identity) ? .retreat(nil) : .trial
            if let refusal = position.refusal, refusal.identity == current.identity {
                duty = .retreat((current, HoldfastError(.preconditionFailed, refusal.reason)))
            }
        }
        switch duty {
        case .trial:
            duty = nil
            return .accept(current, isTrial: true)
        case .retreat: return .pointBack
        case .announce:
            duty = nil
            announce(current)
            return nil
        case .restore, nil: return nil
        }
    }

    /// The version that can come into force now.
    private func target(now: Time) -> (version: ModelVersion, standingSince: Revision?)? {
        guard disk.current == nil || served != nil, let wanted, wanted.identity != served?.identity else { return nil }
        if settings.endsWhenReady, setbacks.anyError != nil { return nil }
        if whole[wanted.root] != nil {
            return setbacks.isDue(wanted.identity, now: now) && !isBarred(wanted) ? (wanted, nil) : nil
        }
        return overtaken.flatMap { whole[$0.version.root] == nil ? nil : ($0.version, $0.revision) }
    }

    private mutating func switchJob(now: Time) -> Job? {
        guard let (version, standingSince) = target(now: now) else { return nil }
        var moved = position
        (moved.revision, moved.alias) = (goal?.revision ?? 0, position.alias ?? settings.alias)
        moved.isCommandOwed = settings.hasCommand || isStandIn  // Keeps (3).
        // Keeps (7). A rollout's version has served well only when the alias has named it.
        if let served {
            moved.setProven(served.identity, position.rollout == nil && health.failure?.isOfReader != true)
        }
        if version.identity != trusted { moved.setProven(version.identity, false) }
        // Nobody has a say then, so neither a stop nor a crash may take it back.
        if !settings.hasCommand, moved.isProven(version.identity) { moved.accepted = version.identity }
        moved.rollout = version.identity == goal?.next?.identity ? admission?.id : nil
        (overtaken, duty) = (nil, nil)
        return .switchTo(version, moved, standingSince: standingSince)
    }

    private mutating func routineJob(now: Time) -> Job? {
        var isRestored = false
        if case .restore = duty { (duty, isRestored) = (nil, true) }
        if let served {
            let hasFailed =
                wanted.map { (!settings.endsWhenReady && setbacks[$0.identity] != nil) || isBarred($0) } == true
            let stays =
                (served.identity == wanted?.identity || isOnItsOwn(now: now) || hasFailed)
                && position.alias ?? settings.alias == settings.alias  // Keeps (4).
            if owesCommand, isRestored || (stays && setbacks.isDue(Setbacks.owed, now: now)) {
                return .accept(served, isTrial: false)
            }
            if stays || (isReady && !owesCommand) { announce(served) }
            if isReady, !settings.endsWhenReady, now >= health.due(settings.check, isWatched: admission != nil) {
                return .check(served)
            }
        }
        guard now >= due.quiet, !settings.endsWhenReady || !isReady else { return nil }
        if now >= due.inspection {
            (due.inspection, tidied) = (now + Self.round, nil)
            if served != nil { return .inspect }
        }
        if let goal { position.revision = goal.revision }
        return saveJob(now: now)
    }

    private func saveJob(now: Time) -> Job? {
        disk.current != nil && disk.position != position && now >= due.save ? .save(position) : nil
    }

    private mutating func announce(_ version: ServedVersion) {
        guard told.served != version.identity else { return }
        if let wanted, isBarred(wanted), let refusal = position.refusal, refusal.identity == wanted.identity {
            tell(.notice, "The alias names version \(wanted.version), but that was refused here. \(refusal.reason)")
        }
        let cost = whole[version.root] ?? (0, 0)
        whole[version.root] = (0, 0)
        let event = FollowerEvent(
            kind: isReady ? .switched : .ready, name: settings.model, version: version.version, root: version.root,
            path: version.path, fetchedBytes: cost.fetchedBytes, wireBytes: cost.wireBytes)
        effects.append(.tell(event))
        (isReady, told.served) = (true, version.identity)
    }

    // MARK: Fetches

    /// Begins the fetch that is needed most, or ends one that is not. Keeps (1).
    private mutating func arrangeFetch(now: Time) {
        guard !isRemoved else { return }
        let needed = [overtaken?.version, wanted, settings.endsWhenReady ? nil : goal?.next].compactMap(\.self)
            .first { whole[$0.root] == nil && setbacks.isDue($0.identity, now: now) && !isBarred($0) }
        if let running = fetch?.fetch {
            if let version = running.version, version.root != needed?.root { cancelFetch() }
            return
        }
        // The version in force matters more than a quick rollback, unless the follower may have to point back.
        var mayRetreat = disk.current != nil && served == nil
        if case .switchTo = job?.job { mayRetreat = true }
        let roots = keptRoots(withPrevious: cramped == nil || cramped != needed?.root || mayRetreat)
        guard needed != nil || (goal != nil && now >= due.quiet && roots != tidied) else { return }
        begin(Fetch(keeping: roots, version: needed))
    }

    private func keptRoots(withPrevious: Bool = true) -> Set<String> {
        var roots = [goal?.named?.root, goal?.next?.root, overtaken?.version.root, disk.current?.root]
        if withPrevious { roots.append(disk.previous?.root) }
        if case .switchTo(let version, _, _) = job?.job { roots.append(version.root) }
        return Set(roots.compactMap(\.self))
    }

    private mutating func begin(_ new: Fetch) {
        (fetch, tidied, whole) = ((new, false), new.keeping, whole.filter { new.keeping.contains($0.key) })
        effects.append(.fetch(new))
    }

    private mutating func tellNews(now: Time) {
        if let problem, isOnItsOwn(now: now), reportedCodes.insert(problem.code).inserted {
            tell(.waiting, problem.message, code: problem.code)
        }
        if let wanted, awaitsCommand(wanted.identity), told.complaints.insert(Self.lackOfCommand).inserted {
            tell(.notice, Self.lackOfCommand)
        }
        guard now >= due.quiet else { return }
        guard let next = goal?.next, let cost = whole[next.root] else { return told.prepared = nil }
        guard exchange(&told.prepared, with: next.root) != next.root else { return }
        var event = FollowerEvent(kind: .prepared, name: settings.model, version: next.version, root: next.root)
        (event.fetchedBytes, event.wireBytes, whole[next.root]) = (cost.fetchedBytes, cost.wireBytes, (0, 0))
        effects.append(.tell(event))
    }

    // MARK: The end

    private mutating func endIfReady(now: Time) {
        guard settings.endsWhenReady, job == nil, !isRemoved else { return }
        var failure = setbacks.error(among: setbackKeys) ?? setbacks.anyError
        if failure == nil, !isReady, let problem, !Attempts.isWorthRepeating(problem.code) || now >= settings.timeout {
            failure = problem
        }
        // The version on disk cannot take its place, if another alias has named that. Keeps (4).
        if let wanted, isBarred(wanted), position.alias ?? settings.alias != settings.alias {
            let reason = position.refusal?.reason ?? ""
            failure = HoldfastError(.preconditionFailed, "Version \(wanted.version) was refused here. \(reason)")
        }
        guard isReady || failure != nil else { return }
        tellNews(now: now)
        ending = (failure, isReady && goal != nil)
    }

    /// Leaves no version in force that is not accepted, and runs no more command.
    private mutating func windDown(now: Time) {
        if fetch?.fetch.version != nil { cancelFetch() }
        guard job == nil else { return cancelJob() }
        if case .trial = duty { duty = served == nil ? .retreat(nil) : nil }
        if case .retreat = duty { return begin(.pointBack, now: now) }
        if ending?.tidies == true, let goal { position.revision = goal.revision }
        if !isRemoved, let save = saveJob(now: now) { return begin(save, now: now) }
        guard fetch == nil else { return }
        guard ending?.tidies == true else { return effects.append(.end(ending?.failure)) }
        ending?.tidies = false
        begin(Fetch(keeping: keptRoots(), version: nil))
    }
}
