internal import Logging
internal import ModelFiles
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// Carries out a `FollowerPlan` in a directory, and decides nothing itself.
actor Switcher {
    /// How long readers may take for the first check of a version.
    private static let trialPatience = Duration.seconds(300)

    /// Rings when the cluster should hear the status.
    nonisolated let news = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    nonisolated let began = ContinuousClock.now
    private let bell = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    private let reference: ModelReference
    private let options: Follower.Options
    private let open: @Sendable () async throws(HoldfastError) -> FollowedDirectory
    private let report: @Sendable (FollowerEvent) -> Void

    private var plan: FollowerPlan
    private var directory: FollowedDirectory
    private(set) var store: Store
    private var tasks: (job: Task<Void, Never>?, fetch: Task<Void, Never>?, alarm: Task<Void, any Error>?)

    init(
        _ directory: FollowedDirectory, following reference: ModelReference, _ settings: FollowerPlan.Settings,
        _ options: Follower.Options, _ store: Store,
        open: @escaping @Sendable () async throws(HoldfastError) -> FollowedDirectory,
        report: @escaping @Sendable (FollowerEvent) -> Void
    ) {
        plan = FollowerPlan(settings, FollowerPlan.Disk(directory))
        (self.directory, self.reference, self.options) = (directory, reference, options)
        (self.store, self.open, self.report) = (store, open, report)
    }

    private var now: FollowerPlan.Time { .now - began }

    var status: FollowerPlan.Status { plan.status }

    // MARK: What the tracker says

    /// The revision of the last goal, also of one before the start.
    var revision: Revision { plan.goal?.revision ?? directory.position?.revision ?? 0 }

    func use(_ store: Store) { self.store = store }

    func pursue(_ goal: FollowerPlan.Goal) { change { $0.pursue(goal, now: now) } }

    func wait(because error: HoldfastError) { change { $0.problem = error } }

    func notice(_ message: String) { report(FollowerEvent(kind: .notice, name: reference.name, message: message)) }

    // MARK: Steps

    /// Runs until it is cancelled or has lost the directory, or until `endsWhenReady` ends it. Returns what has failed.
    func run() async -> HoldfastError? {
        if let damage = directory.damage { notice(damage) }
        // The node must know the follower before its first fetch, or that could count as a mass download.
        news.continuation.yield()
        let host = Task { if options.isGuest { await awaitClaim() } }
        defer { host.cancel() }
        // The steps go on after a cancellation, to leave the directory in order.
        let steps = Task { await takeSteps() }
        let failure = await withTaskCancellationHandler {
            await steps.value
        } onCancel: {
            Task { await self.stop(nil) }
        }
        await directory.close()
        return failure
    }

    private func stop(_ failure: HoldfastError?) { change { $0.stop(failure) } }

    private func awaitClaim() async {
        while await Router.sleeps(.milliseconds(500)) {
            if let claim = directory.claim { return stop(claim) }
        }
    }

    private func change(_ body: (inout FollowerPlan) -> Void) {
        body(&plan)
        bell.continuation.yield()
    }

    private func takeSteps() async -> HoldfastError? {
        defer { tasks.alarm?.cancel() }
        var told: FollowerPlan.Status?
        bell.continuation.yield()
        for await _ in bell.stream {
            let time = now
            for effect in plan.step(now: time) {
                switch effect {
                case .begin(let job): tasks.job = Task { await run(job) }
                case .cancelJob: tasks.job?.cancel()
                case .fetch(let fetch): tasks.fetch = Task { await run(fetch) }
                case .cancelFetch: tasks.fetch?.cancel()
                case .tell(let event):
                    if event.kind == .ready || event.kind == .switched { directory.markReady() }
                    report(event)
                case .end(let failure): return failure
                }
            }
            let status = plan.status
            if status != told, time >= plan.due.quiet || status.rollout != nil {
                told = status
                news.continuation.yield()
            }
            tasks.alarm?.cancel()
            tasks.alarm = Task { [bell, wake = began + plan.wakeTime(after: time)] in
                try await Task.sleep(until: wake)
                bell.continuation.yield()
            }
        }
        return nil
    }

    // MARK: Jobs

    private func run(_ job: FollowerPlan.Job) async {
        var failure: HoldfastError?
        var readers = ReadersAnswer.nobody
        do {
            switch job {
            case .reopen:
                await directory.close()
                directory = try await open()
            case .switchTo(let version, var position, let standingSince):
                // This only looks whether somebody has touched the files.
                try await directory.prepare(version, from: store.chunkSource)
                if position.needsReader(version.identity) {
                    try await directory.requireReadersToPass(version, patience: Self.trialPatience)
                }
                if let standingSince { try await requireStanding(version, since: standingSince) }
                if !position.isCommandOwed, position.refusal == nil {
                    (position.accepted, position.alias) = (version.identity, plan.settings.alias)
                }
                try Task.checkCancellation()
                try await directory.switchTo(version, position: position)
            case .accept(let version, _): try await options.onSwitch?(version)
            case .pointBack: try await directory.switchBack()
            case .check(let version):
                try await options.check?(version)
                readers = try await directory.askReaders(about: version, patience: options.checkTimeout)
            case .save(let position): try await directory.save(position)
            case .inspect: try await keepInPlace()
            }
        } catch {
            failure = error as? HoldfastError ?? HoldfastError(.preconditionFailed, "The command failed: \(error)")
        }
        change { $0.jobEnded(failure, FollowerPlan.Disk(directory), readers: readers, now: now) }
    }

    private func keepInPlace() async throws(HoldfastError) {
        guard try await !directory.isInPlace() else { return }
        notice("A folder or link in '\(directory.path)' is missing or wrong. The follower repairs it.")
        try await directory.checkCurrent()
        if let damage = directory.damage { notice(damage) }
    }

    /// Throws if the version is deleted, or if the alias has gone back or was deleted after this revision.
    private func requireStanding(_ version: ModelVersion, since revision: Revision) async throws(HoldfastError) {
        let (store, ref) = (store.withTimeout(milliseconds: 4_000), plan.goal?.ref ?? reference.version)
        var question = ModelLogQuestion(
            name: version.name, after: ModelLog.Place(revision: revision), isNewestFirst: false,
            resolving: version.version)
        while question.after != nil {
            let page = try await store.router.call(
                ModelLogRequests.log, question, .atLeast(self.revision), deadline: store.deadline)
            let isTakenBack = page.events.contains {
                $0.revision > revision && $0.alias == ref
                    && ($0.kind != .aliasSet || $0.model?.revision ?? 0 < version.revision)
            }
            guard !isTakenBack, let found = page.resolved, found.root == version.root, !found.isDeleted
            else { throw HoldfastError(.notFound, "\(version.reference) was taken back.") }
            question.after = page.next
        }
    }

    // MARK: Fetches

    private func run(_ fetch: FollowerPlan.Fetch) async {
        var (removal, result): (HoldfastError?, Result<FollowerPlan.Cost, HoldfastError>) = (nil, .success((0, 0)))
        do throws(HoldfastError) {
            try await directory.prune(keeping: fetch.keeping)
        } catch {
            removal = error
        }
        do throws(HoldfastError) {
            if let version = fetch.version { result = .success(try await prepare(version)) }
        } catch {
            result = .failure(error)
        }
        change { $0.fetchEnded(result, removal: removal, now: now) }
    }

    private func prepare(_ version: ModelVersion) async throws(HoldfastError) -> FollowerPlan.Cost {
        if !options.allowIncomplete, version.root != directory.current?.root { try version.requireWhole() }
        let event = FollowerEvent(kind: .progress, name: reference.name, version: version.version, root: version.root)
        let shownAt = Mutex(ContinuousClock.now)
        let done = try await directory.prepare(version, from: store.chunkSource) { [report] progress in
            shownAt.withLock { shownAt in
                guard .now - shownAt >= .milliseconds(200) else { return }
                var event = event
                (shownAt, event.progress) = (.now, progress)
                report(event)
                Task { await self.noteProgress() }
            }
        }
        if let file = done.files.first(where: \.isMarked),
            try await store.resolve(version.reference, consistency: .atLeast(version.revision)).allowsCode != true
        {
            notice(
                "Warning: '\(file.path)' (\(file.content)) may run code when it is loaded. "
                    + "See all such files with: holdfast model show \(version.reference)")
        }
        return (done.fetchedBytes, done.wireBytes)
    }

    private func noteProgress() { plan.fetchProgressed(now: now) }
}

extension FollowerPlan.Disk {
    fileprivate init(_ directory: FollowedDirectory) {
        self.init(current: directory.current, previous: directory.previous, position: directory.position)
    }
}
