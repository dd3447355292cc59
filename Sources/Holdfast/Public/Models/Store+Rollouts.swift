internal import NIOCore
internal import ReplicaCore

extension Store {
    /// Begins to move an alias through its followers: one first, then waves, and the alias last. A follower that fails,
    /// or a missed deadline, undoes it. The cluster drives it, so the caller may go away.
    /// If a Hub client has moved the alias, the start moves it back to the version that its followers serve.
    ///
    /// ```swift
    /// let started = try await store.startRollout("prod", of: "llama", to: "8")
    /// let ended = try await store.waitForRollout(started)
    /// if ended.state != .done { print(ended.reason ?? "") }
    /// ```
    ///
    /// - Throws: `preconditionFailed` if another rollout is active, or if the followers are missing, unhealthy or of an
    ///   older release; and what `setAlias` throws.
    @discardableResult
    public func startRollout(
        _ alias: String, of name: String, to version: String, options: RolloutOptions = RolloutOptions()
    ) async throws(HoldfastError) -> RolloutStatus {
        func milliseconds(_ time: Duration) -> UInt64 { min(time, .seconds(1 << 32)).nanoseconds / 1_000_000 }
        guard options.soak >= .zero else { throw HoldfastError(.invalidArgument, "The soak must not be below 0.") }
        let settings = Rollout.Options(
            atOnce: UInt64(clamping: options.atOnce.count), isPercent: options.atOnce.isPercent,
            soakMilliseconds: milliseconds(options.soak), deadlineMilliseconds: milliseconds(options.deadline))
        let command = Command.rollout(RolloutCommand(name: name, alias: alias, .start(version: version, settings)))
        if let refusal = command.refusal { throw HoldfastError(refusal) }
        if !options.allowIncomplete { try await find(name, version)?.requireWhole() }
        // If the names are wrong, or another rollout is active, the command's own refusal says more.
        if try await !records(of: name).contains(where: { $0.alias == alias && $0.isActive }),
            let named = try await served(name, alias), !named.tags.contains(alias), try await find(name, version) != nil
        {
            try await requireFitFollowers(of: alias, serving: named, skipsSilent: options.skipsSilent)
        }
        let outcome = try await router.command(command, deadline: deadline)
        guard case .done(let revision) = outcome else { throw HoldfastError.unexpected(outcome) }
        return try await record(of: name, alias, startedAt: revision)
    }

    /// Waits for the end of a rollout, also through elections and switchovers. Only the state `done` is a success.
    ///
    /// - Parameter progress: is told again and again how the rollout stands.
    /// - Throws: `outcomeUnknown` if the cluster does not answer within the timeout, or if the task is cancelled. The
    ///   rollout then goes on.
    public func waitForRollout(
        _ rollout: RolloutStatus, progress: (@Sendable (RolloutStatus) -> Void)? = nil
    ) async throws(HoldfastError) -> RolloutStatus {
        var (status, pause) = (rollout, TimeAmount.milliseconds(100))
        while status.isActive {
            guard await Router.sleeps(pause) else {
                throw Self.unknownEnd(of: rollout.name, rollout.alias, "The wait was cancelled.")
            }
            let began = NIODeadline.now()
            status = try await record(of: rollout.name, rollout.alias, startedAt: rollout.revision)
            // The picture of the fleet is only for show.
            if status.isActive, let progress, let census = try? await census(of: rollout.name) {
                progress(status.seeing(census))
            }
            pause = min(max(.milliseconds(200), (.now() - began) * 4), .seconds(1))
        }
        return status
    }

    /// The last rollout of each alias of a model, sorted by alias.
    public func rollouts(of name: String, consistency: ReadConsistency = .linearizable) async throws(HoldfastError)
        -> [RolloutStatus]
    {
        let all = try await records(of: name, consistency)
        guard all.contains(where: \.isActive) else { return all }
        let census = try await census(of: name)
        return all.map { $0.seeing(census) }
    }

    /// Undoes the active rollout of an alias, wave by wave. If that is under way already, all followers go back at once.
    /// After a failure, it ends the condition `rollout-failed`.
    ///
    /// - Throws: `preconditionFailed` if there is nothing to abort, as after a rollout that is done.
    @discardableResult
    public func abortRollout(_ alias: String, of name: String) async throws(HoldfastError) -> RolloutStatus {
        let command = Command.rollout(RolloutCommand(name: name, alias: alias, .abort))
        if let refusal = command.refusal { throw HoldfastError(refusal) }
        let outcome = try await router.command(command, deadline: deadline)
        guard case .done(let revision) = outcome,
            let status = try await records(of: name, before: revision + 1).first(where: { $0.alias == alias })
        else { throw HoldfastError.unexpected(outcome) }
        return status
    }

    private func records(of name: String, _ consistency: ReadConsistency = .linearizable, before: Revision? = nil)
        async throws(HoldfastError) -> [RolloutStatus]
    {
        let question = RolloutQuestion(name: name, before: before)
        return try await router.call(RolloutRequests.list, question, consistency, deadline: deadline).rollouts
    }

    /// The record of one rollout, even if later ones have replaced it.
    private func record(of name: String, _ alias: String, startedAt revision: Revision) async throws(HoldfastError)
        -> RolloutStatus
    {
        var before: Revision?
        do throws(HoldfastError) {
            while let found = try await records(of: name, before: before).first(where: { $0.alias == alias }) {
                if found.revision == revision { return found }
                guard found.revision > revision, found.revision < before ?? .max else { break }
                before = found.revision
            }
        } catch {
            throw Self.unknownEnd(of: name, alias, error.message)
        }
        throw Self.unknownEnd(of: name, alias, "Its record was lost in a failover, or was replaced and compacted.")
    }

    private static func unknownEnd(of name: String, _ alias: String, _ reason: String) -> HoldfastError {
        HoldfastError(
            .outcomeUnknown,
            "The rollout of \(name)@\(alias) has started, but its result is unknown. \(reason) See it with: "
                + "holdfast model rollout status \(name) \(alias)")
    }

    /// Refuses a fleet that could not tell a good version from a bad one.
    private func requireFitFollowers(of alias: String, serving named: ModelVersion, skipsSilent: Bool)
        async throws(HoldfastError)
    {
        let name = named.name
        // A report may be under way, as just after a switch.
        let end = NIODeadline.now() + .seconds(2)
        while true {
            let census = try await census(of: name)
            let followers = census.followers(of: alias).filter { !($0.isSilent && skipsSilent) }
            var flaws = followers.compactMap { seen -> String? in
                let report = seen.report
                let flaw: String? =
                    if seen.isSilent {
                        "is silent. If it is gone for good, add --skip-silent."
                    } else if report.place == nil, report.uptimeSeconds == nil {
                        "runs an older release."
                    } else if let error = report.error {
                        "is not healthy. \(error)"
                    } else if report.servedRoot != named.root {
                        "does not serve version \(named.version) yet."
                    } else {
                        nil
                    }
                return flaw.map { "The follower \(report.label) \($0)" }
            }
            if followers.isEmpty { flaws.append("No follower is known. Without any, use 'model alias set'.") }
            if flaws.isEmpty { return }
            guard .now() < end, await Router.sleeps(.milliseconds(100)) else {
                let more = flaws.count > 5 ? ["\(flaws.count) followers stand in the way in all."] : []
                throw HoldfastError(
                    .preconditionFailed,
                    (["The rollout of \(name)@\(alias) has not started."] + census.gaps.map(\.text) + flaws.prefix(5)
                        + more)
                        .joined(separator: " "))
            }
        }
    }
}
