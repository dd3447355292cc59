internal import ModelFiles
internal import ReplicaCore

// What happens to a follower. The numbers refer to the invariants of `FollowerPlan`.
extension FollowerPlan {
    // MARK: The cluster

    mutating func pursue(_ new: Goal, now: Time) {
        if new.absence == nil, !reportedCodes.isEmpty {
            tell(.notice, "The follower can read the alias now.")
            reportedCodes = []
        }
        let (old, before) = (wanted, goal)
        (goal, problem) = (new, new.absence)
        if let move = new.hubMove, move != before?.hubMove {
            if let absence = new.absence { reportedCodes.remove(absence.code) } else { tell(.notice, move.message) }
        }
        // Keeps (8). A rollout's ID is the revision of its start.
        if identity == nil, let rollout = new.rollout, rollout.id <= position.revision {
            identity = position.identity ?? settings.unsavedIdentity
        } else if identity == nil || new.rollout?.id != before?.rollout?.id {
            identity = settings.identity
        }
        setbacks.keep(setbackKeys)
        if let refusal = position.refusal, ![new.named?.identity, disk.current?.identity].contains(refusal.identity),
            new.rollout == nil || refusal.rollout != new.rollout?.id
        {
            position.refusal = nil
        }
        // A new rollout of the same version is a new try.
        if let next = new.next, new.rollout?.id != before?.rollout?.id { setbacks.clear(next.identity) }
        due.inspection = now
        guard let wanted else { return overtaken = nil }
        let isRestored = new.isRestored && wanted.identity == new.named?.identity
        // A rollback may return to the version that a rollout has just brought.
        let hasReturned = isRestored && before?.named?.identity != wanted.identity
        guard old?.identity != wanted.identity || new.isRollback || hasReturned else { return }
        let isPrevious = admission == nil && wanted.identity == disk.previous?.identity
        guard let old, let before else {
            let isOlder = disk.current.map { ModelName.precedes(wanted.version, $0.version) } == true
            let isBack = isPrevious && (isOlder || position.rollout != nil)
            trusted = (isRestored && disk.current != nil) || isBack ? wanted.identity : nil
            return abandonAll(but: wanted)
        }
        // Keeps (5).
        let (isOlder, isOut) = (
            wanted.revision < old.revision, before.rollout != nil && old.identity == before.next?.identity
        )
        wentBack = new.isRollback || isRestored || isOut || isOlder || wanted.identity == position.accepted
        let returns =
            isRestored || (isOlder && isPrevious) || (isOut && wanted.identity == before.named?.identity)
        trusted = returns ? wanted.identity : nil
        if hasReturned {
            setbacks.clear(wanted.identity)
            if position.refusal?.identity == wanted.identity { position.refusal = nil }
        }
        if wentBack {
            (overtaken, hasSkipped) = (nil, false)
            return abandonAll(but: wanted)
        }
        if new.rollout != nil || whole[wanted.root] != nil { return overtaken = nil }
        guard overtaken == nil, let fetch, !fetch.isCancelled, fetch.fetch.version?.identity == old.identity else {
            return
        }
        if hasSkipped { overtaken = Overtaken(version: old, revision: before.revision, progressAt: now) }
        hasSkipped = true
    }

    mutating func stop(_ failure: HoldfastError? = nil) {
        if ending == nil { ending = (failure, false) }
    }

    /// Ends the switch or the command, if it is for another version.
    private mutating func abandonAll(but wanted: ModelVersion) {
        switch job?.job {
        case .switchTo(let version, _, _) where version.identity != wanted.identity: cancelJob()
        case .accept(let version, _) where version.identity != wanted.identity:
            if settings.hasCommand, job?.isCancelled == false {
                tell(.notice, "Version \(version.version) was taken back, so the follower ends its command.")
            }
            cancelJob()
        default: break
        }
    }

    // MARK: Jobs

    /// - Parameter readers: what they have said in a check.
    mutating func jobEnded(_ error: HoldfastError?, _ new: Disk, readers: ReadersAnswer = .nobody, now: Time) {
        guard let (ended, since, isCancelled) = job.take() else { return }
        disk = new
        if let error, noteRemoval(error) { return }
        switch ended {
        case .reopen: if let error { stop(error) } else { adopt(new) }
        case .switchTo(let version, let moved, let standingSince):
            if let error, error.code != .outcomeUnknown {
                guard !isCancelled, standingSince == nil else { return }
                guard error.isOfReader else {
                    whole[version.root] = nil
                    return fail(version.identity, version.version, error, pauseMax: Setbacks.fetchPause, now: now)
                }
                // Without a reader, nobody has judged the version. So a rollout waits for one until its deadline.
                let isJudged = !error.isLackOfReader
                let rollout = isJudged && version.identity == goal?.next?.identity ? admission?.id : nil
                refuse(version.identity, in: rollout, error)
                if isBarred(version) { return }
                let pauseMax = isJudged ? Setbacks.commandPause : Setbacks.fetchPause
                return fail(version.identity, version.version, error, pauseMax: pauseMax, now: now)
            }
            if let error { tell(.notice, error.message) }
            (position, health, isMisplaced, due.quiet) = (moved, HealthWatch(), false, now + Self.quiet)
            if served == nil, let current = new.current, new.position?.accepted == current.identity {
                position.alias = new.position?.alias
                return accepted(current, true, nil, isCancelled: false, now: now)
            }
            duty = isCancelled && served == nil ? .retreat(nil) : .trial
        case .accept(let version, let isTrial):
            accepted(version, isTrial, error, isCancelled: isCancelled, now: now)
        case .pointBack: pointedBack(error, now: now)
        case .check(let version):
            let isLate = now - since >= settings.check.timeout
            guard !isCancelled || isLate || error?.isOfReader == true else { return }
            checked(version, isLate ? settings.check.lateness : error, began: since, readers: readers, now: now)
        case .save:
            guard let error else { return }
            due.save = now + Self.round
            complain("The follower could not save its state.", error)
        case .inspect:
            isMisplaced = error != nil
            if let error { return complain("The follower could not check its directory.", error) }
            if new.current == nil { adopt(new) }
        }
    }

    /// Keeps (2) and (3).
    private mutating func accepted(
        _ version: ServedVersion, _ isTrial: Bool, _ error: HoldfastError?, isCancelled: Bool, now: Time
    ) {
        let isNew = position.accepted != version.identity
        if isCancelled, ending == nil {
            return duty = !isNew ? nil : version.identity == trusted ? .trial : .retreat(nil)
        }
        if var error {
            guard !isNew else {
                // The version that a rollback has left may have wrecked the engine. It must not bar the way back.
                if !isCancelled, version.identity != trusted {
                    refuse(version.identity, in: rolloutInForce, error)
                }
                return duty = .retreat((version, error))
            }
            // The version before this one may be the very one that was rolled back.
            error.message += " Version \(version.version) was in use already, and stays in force."
            fail(Setbacks.owed, version.version, error, pauseMax: Setbacks.commandPause, now: now)
        } else {
            (position.accepted, position.isCommandOwed) = (version.identity, isStandIn)
            if position.refusal?.identity == version.identity { position.refusal = nil }
            if isNew || version.identity == wanted?.identity { position.alias = settings.alias }
            setbacks.clear(version.identity, Setbacks.owed)
            (behindSince, health) = (isNew ? nil : behindSince, HealthWatch())
        }
        duty = isTrial ? .announce : nil
    }

    /// Records that a version must not be served. Keeps (6).
    private mutating func refuse(_ identity: String, in rollout: UInt64?, _ error: HoldfastError) {
        if error.isOfReader, !error.isLackOfReader { position.setProven(identity, false) }
        if let known = position.refusal?.rollout, known == goal?.rollout?.id { return }
        let wasOfCommand = position.refusal.map { $0.identity == identity && !$0.isOfReader } == true
        position.refusal = .init(identity: identity, rollout: rollout, reason: error.message)
        position.refusal?.isOfReader = error.isOfReader && !wasOfCommand
    }

    private mutating func pointedBack(_ error: HoldfastError?, now: Time) {
        guard case .retreat(let failure) = duty else { return }
        if var error, error.code != .outcomeUnknown {
            error.message =
                (failure.map { $0.error.message + " " } ?? "") + "The follower cannot point back. " + error.message
            duty = nil
            guard let stuck = disk.current else { return }
            return fail(stuck.identity, stuck.version, error, pauseMax: Setbacks.fetchPause, now: now)
        }
        if let error { tell(.notice, error.message) }
        (position.accepted, position.isCommandOwed) = (
            disk.current?.identity, settings.hasCommand || isStandIn
        )
        (duty, health, position.rollout) = (.restore, HealthWatch(), nil)
        guard let version = failure?.version, var reason = failure?.error else { return }
        reason.message += disk.current.map { " Version \($0.version) is in force again." } ?? " No version is in force."
        fail(version.identity, version.version, reason, pauseMax: Setbacks.commandPause, now: now)
    }

    private mutating func checked(
        _ version: ServedVersion, _ error: HoldfastError?, began: Time, readers: ReadersAnswer, now: Time
    ) {
        if error == nil, readers == .loading { return health.postpone(now: now) }
        var (error, rules) = (error, settings.check)
        // Readers have passed the version before the switch.
        rules.isStrict = rolloutInForce != nil && error != nil && (health.passedAt != nil || !settings.hasCheck)
        // The new version may have killed them. A worker that is only restarted has three checks to come back.
        if rolloutInForce != nil, error == nil, readers == .ended {
            error = HoldfastError(.preconditionFailed, "All readers that checked this version have ended.")
        }
        // The grace is for an engine that is loading, and readers do not ask the engine.
        if !settings.hasCheck { rules.grace = .zero }
        let (before, hasChecked) = (health.failure, settings.hasCheck || readers == .passed || error != nil)
        health.note(error, began: began, hasChecked: hasChecked, rules, now: now)
        guard let failure = health.failure else {
            if before != nil, hasChecked { tell(.notice, "Version \(version.version) passes its check again.") }
            return
        }
        // Outside a rollout, nobody says that the version before this one is better.
        guard rolloutInForce != nil else {
            if before == nil { tell(.notice, "Version \(version.version) stays in force. \(failure.message)") }
            return
        }
        refuse(version.identity, in: rolloutInForce, failure)
        (position.accepted, duty) = (nil, .retreat((version, failure)))
    }

    // MARK: Fetches

    mutating func fetchProgressed(now: Time) { overtaken?.progressAt = now }

    /// - Parameter removal: why old versions could not be removed.
    mutating func fetchEnded(_ result: Result<Cost, HoldfastError>, removal: HoldfastError?, now: Time) {
        guard let (ended, isCancelled) = fetch.take() else { return }
        if let removal, !noteRemoval(removal), !isCancelled { complain("Old versions could not be removed.", removal) }
        guard let version = ended.version else { return }
        switch result {
        case .success(let cost):
            (whole[version.root], cramped) = (cost, nil)
            setbacks.clear(Setbacks.overtaken)
            // Keep the wanted version's backoff: its command may still fail.
            if version.identity != wanted?.identity { setbacks.clear(version.identity) }
        case .failure(let error):
            guard !isCancelled, !noteRemoval(error) else { return }
            if error.code == .resourceExhausted, cramped != version.root { return cramped = version.root }
            var key = version.identity
            if overtaken?.version.identity == key {
                (overtaken, key) = (nil, Setbacks.overtaken)
                if error.code == .notFound { return }
            }
            fail(key, version.version, error, pauseMax: Setbacks.fetchPause, now: now)
        }
    }

    // MARK: Failures

    private mutating func complain(_ sentence: String, _ error: HoldfastError) {
        if ending == nil, told.complaints.insert(sentence).inserted { tell(.notice, "\(sentence) \(error.message)") }
    }

    private mutating func noteRemoval(_ error: HoldfastError) -> Bool {
        guard error.details["reason"] == "removed" else { return false }
        if !isRemoved { tell(.notice, "\(error.message) The follower builds the directory again.") }
        (isRemoved, duty) = (true, nil)
        return true
    }

    /// Plans the next try, and reports the failure unless the last try ended in the same way.
    private mutating func fail(_ key: String, _ version: String, _ error: HoldfastError, pauseMax: Duration, now: Time)
    {
        let isNews = setbacks.add(error, as: key, pauseMax: pauseMax, spread: settings.identity.place, now: now)
        if isNews, !settings.endsWhenReady { tell(.failed, error.message, version: version, code: error.code) }
    }
}
