internal import Primitives
internal import Logging
internal import ModelFiles
internal import NIOCore
internal import ReplicaCore

/// Tells a `Switcher` which version the followers of an alias serve, which they prepare, and how far a rollout has come.
///
/// It reads them, and then watches the model's history. A move to a version that it knows needs no request. After any
/// failure it reads the present again, so it never depends on old revisions.
///
/// Invariant: only a linearizable answer can take it to a lower revision. Then the old one was of another history.
struct AliasTracker {
    /// Long enough to get past one frozen node.
    private static let timeoutMilliseconds = 4_000
    private static let pauses = Duration.milliseconds(50) ... .seconds(4)

    /// The name that was asked for. While a goal is read and watched, it is the model that this name means.
    private(set) var model: String
    let alias: String
    let options: Follower.Options
    let switcher: Switcher
    let given: Store

    /// Runs until it is cancelled, or returns why the store is closed.
    func run() async -> HoldfastError? {
        var given = given
        var (pause, rollback) = (RetryPause(Self.pauses), Revision?.none)
        while !Task.isCancelled {
            let store = await switcher.store.withTimeout(milliseconds: Self.timeoutMilliseconds)
            let history = store.router.history
            var readAt: NIODeadline?
            do throws(HoldfastError) {
                var tracker = self
                var goal = try await tracker.readAtHome(from: store, after: switcher.revision, in: history)
                goal.isRollback = rollback.take() != nil
                readAt = .now()
                await switcher.pursue(goal)
                // What the name means may change in the history of another spelling, which is not watched.
                // A standby may get no more moves.
                // A rollout may have been lost in a recovery, before anybody writes that down.
                let isBrief =
                    goal.mayBeStale || goal.named == nil || tracker.model != model || goal.rollout != nil
                rollback = try await Self.watching(briefly: isBrief) { [tracker, goal] in
                    try await goal.rollout == nil ? tracker.watch(store, from: goal) : tracker.awaitWave(store, goal)
                }
                pause.reset()
            } catch {
                if Task.isCancelled { break }
                if given.router.isClosed { return error }
                if store.router.history !== history { continue }
                if let readAt {
                    if .now() - readAt > store.timeout { pause.reset() }
                    store.router.logger.info("The watch of \(model) has ended.", metadata: ["reason": "\(error)"])
                } else if let renewed = await renewedStore() {
                    given = renewed
                    await switcher.use(renewed.forFollower())
                    continue
                } else {
                    await switcher.wait(because: error)
                }
                await pause.wait()
            }
        }
        return nil
    }

    /// Runs a watch. A brief one is cancelled after ten seconds and gives nil, so that its caller reads the present again.
    private static func watching(briefly: Bool, _ watch: @escaping @Sendable () async throws -> Revision?)
        async throws(HoldfastError) -> Revision?
    {
        do {
            guard briefly else { return try await watch() }
            return try await withThrowingTaskGroup(of: Revision?.self) { group in
                group.addTask { try await watch() }
                group.addTask {
                    _ = await Router.sleeps(.seconds(10))
                    return nil
                }
                defer { group.cancelAll() }
                return try await group.next() ?? nil
            }
        } catch {
            throw HoldfastError(wrapping: error)
        }
    }

    private func renewedStore() async -> Store? {
        do {
            return try await options.renewStore?()
        } catch {
            given.router.logger.warning("The follower keeps its old token.", metadata: ["reason": "\(error)"])
            return nil
        }
    }

    /// If the name has no such version, this goes on at the model that the name means in another spelling.
    private mutating func readAtHome(from store: Store, after seen: Revision, in history: ClientHistory)
        async throws(HoldfastError) -> FollowerPlan.Goal
    {
        var goal = try await read(from: store, after: seen, in: history)
        guard goal.named == nil, goal.hubMove == nil else { return goal }
        let (asked, home) = (model, try await store.home(of: model, consistency: .atLeast(goal.revision)))
        guard let other = home.fallback, other != asked else { return goal }
        model = other
        guard home.name == nil else { return try await read(from: store, after: seen, in: history) }
        // That model was pushed since. Only a node can say which of its fetched versions the name still means.
        do throws(HoldfastError) {
            goal.named = try await store.resolve(
                ModelReference(name: asked, version: alias), consistency: .atLeast(goal.revision))
            goal.absence = nil
        } catch {
            guard error.code == .notFound else { throw error }
        }
        return goal
    }

    private func read(from store: Store, after seen: Revision, in history: ClientHistory) async throws(HoldfastError)
        -> FollowerPlan.Goal
    {
        func resolve(_ word: String, _ consistency: ReadConsistency) async throws(HoldfastError) -> ModelLogPage {
            let question = ModelLogQuestion(name: model, isNewestFirst: false, resolving: word, withRollout: true)
            return try await store.router.call(
                ModelLogRequests.log, question, consistency, deadline: store.deadline, in: history)
        }
        let page: ModelLogPage
        var mayBeStale = false
        do throws(HoldfastError) {
            page = try await resolve(alias, options.allowsStale ? .atLeast(seen) : .linearizable)
        } catch {
            if Task.isCancelled { throw error }
            // Without a quorum or a primary, any node that is not behind will do.
            page = try await resolve(alias, options.allowsStale ? .linearizable : .atLeast(seen))
            mayBeStale = !options.allowsStale
        }
        var goal = FollowerPlan.Goal(revision: page.revision, mayBeStale: mayBeStale)
        if let found = page.resolved, !found.isDeleted {
            (goal.named, goal.isRestored) = (found, page.isRolledBack == true)
        } else {
            goal.absence = try await absence(at: page, in: store)
        }
        (goal.ref, goal.hubMove, goal.rollout, goal.next) = (page.ref, page.hubMove, page.rollout, page.rolledOut)
        if seen > 0, page.revision < seen || Leaps.isFar(page.revision, above: seen) {
            await switcher.notice(
                "The cluster has had a failover, a recovery or a restore, and may have lost moves of \(model)@\(alias). "
                    + "The follower goes on with what the cluster has now.")
        }
        return goal
    }

    /// Why the alias names nothing.
    private func absence(at page: ModelLogPage, in store: Store) async throws(HoldfastError) -> HoldfastError {
        if let move = page.hubMove { return HoldfastError(.notFound, move.message) }
        if let found = page.resolved {
            return HoldfastError(Refusal.isDeleted(model, found.version, isFreed: found.freedAfterMilliseconds == nil))
        }
        let aliases = try await store.aliases(of: model, consistency: .atLeast(page.revision)).map(\.alias)
        guard !aliases.isEmpty else { return HoldfastError(Refusal.noVersion(model, nil)) }
        return HoldfastError(
            .notFound,
            "\(model) has no alias or version '\(alias)'. Its aliases are: \(aliases.joined(separator: ", ")). "
                + "See what happened with: holdfast model log \(model)")
    }

    /// Returns when the record of the rollout changes. Every move of the alias changes it too.
    private func awaitWave(_ store: Store, _ goal: FollowerPlan.Goal) async throws(HoldfastError) -> Revision? {
        let request = WatchRequest(keys: .key(Rollout.key(model, alias)), space: .system, from: goal.revision + 1)
        let reader = WatchReader(router: store.router, request: request, timeout: store.timeout)
        while let changes = try await reader.nextPage(), changes.isEmpty {}
        return nil
    }

    /// Passes on moves to known versions, until anything else happens to the model. Returns its revision if the alias was rolled back.
    private func watch(_ store: Store, from first: FollowerPlan.Goal) async throws(HoldfastError) -> Revision? {
        var goal = first
        let request = WatchRequest(keys: .prefix(ModelLog.keys(of: model)), space: .system, from: goal.revision + 1)
        let reader = WatchReader(router: store.router, request: request, timeout: store.timeout)
        let known = [goal.named, goal.next].compactMap(\.self)
        while let changes = try await reader.nextPage() {
            var (moved, needsRead) = (goal, false)
            moved.isRollback = false
            for change in changes {
                let entry: ModelLogEntry
                do throws(DecodeError) {
                    entry = try ModelLogEntry(decoding: change.keyValue.value[...])
                } catch {
                    throw HoldfastError(error, ModelLogEntry.codedName)
                }
                moved.revision = entry.revision
                let isMove = entry.alias == goal.ref ?? alias
                if isMove {
                    moved.isRestored = entry.kind == .aliasRolledBack
                    moved.isRollback = moved.isRollback || moved.isRestored
                }
                // A Hub commit moves a ref to a new version, so never to a known one.
                guard isMove, let version = known.first(where: { $0.version == entry.version }) else {
                    needsRead = true
                    continue
                }
                (moved.named, moved.absence, moved.next, moved.hubMove) = (version, nil, nil, nil)
            }
            if needsRead { return moved.isRollback ? moved.revision : nil }
            guard moved.revision != goal.revision else { continue }
            goal = moved
            await switcher.pursue(goal)
        }
        return nil
    }
}
