internal import NIOCore
internal import ReplicaCore

/// How an alias moves together with its followers.
public struct TogetherOptions: Sendable {
    /// At least so many followers must be prepared.
    public var expected = 0
    /// What must be true of the alias, at the beginning and at the move.
    public var condition: ModelAlias.Condition?
    /// Does not wait for followers that are silent.
    public var skipsSilent = false
    /// Also takes a version that is `incomplete`.
    public var allowIncomplete = false
    /// How long to wait for the followers. Nil waits ten minutes, but gives up at once for a silent one.
    public var timeout: Duration?

    /// Waits for all known followers.
    public init() {}
}

/// The result of `Store.setAliasTogether`.
public struct TogetherResult: Sendable {
    /// The move. If its `previous` equals its `version`, nothing was changed.
    public var event: ModelEvent
    /// How many followers were prepared.
    public var prepared: Int
}

extension Store {
    /// Moves an alias when all its followers have the version, so that each of them only renames a link.
    ///
    /// If the call gives up waiting, the followers go on preparing the version, and nobody can delete it. That ends when
    /// somebody sets the alias, even to the version that it names. The call needs feature version 6.
    ///
    /// - Parameter waiting: is told again and again, in a sentence, what the move waits for.
    /// - Throws: `deadlineExceeded` with the detail `reason`, `late` or `silent`, if the followers are not prepared;
    ///   `preconditionFailed` if somebody else has changed the alias or prepared another move; and what `setAlias` throws.
    @discardableResult
    public func setAliasTogether(
        _ alias: String, of name: String, to version: String, options: TogetherOptions = TogetherOptions(),
        waiting: (@Sendable (String) -> Void)? = nil
    ) async throws(HoldfastError) -> TogetherResult {
        var change = AliasChange(name: name, alias: alias, .prepare(version))
        if let refusal = Command.alias(change).refusal { throw HoldfastError(refusal) }
        let target = try await resolve(ModelReference(parsing: "\(name)@\(version)"))
        if !options.allowIncomplete { try target.requireWhole() }
        var (condition, prepared) = (options.condition, 0)
        let page = try await followed(name, alias)
        if page.resolved?.version != target.version {
            (change.step, change.allowsIncomplete) = (.prepare(target.version), options.allowIncomplete)
            if condition == .absent { change.condition = .absent }
            if case .names(let word) = condition { change.condition = .names(word) }
            let outcome = try await router.command(.alias(change), deadline: deadline)
            guard case .alias(let move) = outcome else { throw HoldfastError.unexpected(outcome) }
            condition = move.previous.map { .names($0) } ?? .absent
            if let count = try await awaitFollowers(of: alias, preparing: target, options, waiting) {
                prepared = count
            } else if options.condition == nil {
                condition = .names(target.version)
            }
        } else if condition == nil, let ref = page.ref, ref == alias {
            condition = .names(page.hubMove?.version ?? target.version)
        }
        let event = try await setAlias(
            alias, of: name, to: target.version, if: condition, allowIncomplete: options.allowIncomplete)
        return TogetherResult(event: event, prepared: prepared)
    }

    /// Returns how many followers are prepared; nil if somebody else has made the same move meanwhile.
    private func awaitFollowers(
        of alias: String, preparing target: ModelVersion, _ options: TogetherOptions,
        _ waiting: (@Sendable (String) -> Void)?
    ) async throws(HoldfastError) -> Int? {
        let end = NIODeadline.now() + TimeAmount(min(options.timeout ?? .seconds(600), .seconds(1_000_000_000)))
        var pause = TimeAmount.milliseconds(50)
        var gapsSince: [ServingStatus.Gap: NIODeadline] = [:]
        while true {
            let page = try await followed(target.name, alias)
            if page.resolved?.version == target.version { return nil }
            guard page.rolledOut?.version == target.version, page.rollout == nil else {
                throw HoldfastError(
                    .preconditionFailed,
                    "Somebody else has changed \(target.name)@\(alias) or prepared another move, so this one was not "
                        + "made. See what happened with: holdfast model log \(target.name)")
            }
            let asked = NIODeadline.now()
            let status = try await followers(of: target.name)
            // The followers of a node that stays away turn to the other nodes.
            gapsSince = Dictionary(status.gaps.map { ($0, gapsSince[$0] ?? .now()) }) { first, _ in first }
            let gaps = status.gaps.filter {
                $0.hasRestarted || asked - gapsSince[$0, default: asked] < FollowerReport.returnTime
            }
            let followers = status.followers.filter { $0.alias == alias && !($0.isSilent && options.skipsSilent) }
            let late = followers.filter { $0.isSilent || ($0.root != target.root && $0.preparedRoot != target.root) }
            var reasons = Self.sentences(about: late) + gaps.map(\.text)
            if followers.count < options.expected {
                reasons.append("Only \(followers.count) of \(options.expected) expected followers are known.")
            }
            guard !reasons.isEmpty else { return followers.count }
            let isSilent = late.contains(where: \.isSilent)
            waiting?(reasons.joined(separator: " "))
            let givesUp = .now() >= end || (isSilent && gaps.isEmpty && options.timeout == nil)
            guard !givesUp, await Router.sleeps(max(.zero, min(pause, end - .now()))) else {
                throw HoldfastError(
                    .deadlineExceeded,
                    "\(target.name)@\(alias) was not moved. \(reasons.joined(separator: " ")) The followers go on "
                        + "preparing version \(target.version) until somebody sets the alias.",
                    details: ["reason": isSilent ? "silent" : "late"])
            }
            pause = min(pause + .milliseconds(50), .seconds(1))
        }
    }

    private static func sentences(about late: [ServingStatus.Entry]) -> [String] {
        let shownMax = 5
        let shown = (late.filter(\.isSilent) + late.filter { !$0.isSilent }).prefix(shownMax).map { follower in
            let state = follower.error.map { "has failed (\($0))" } ?? "is not prepared"
            return "The follower \(follower.name) (\(follower.directory)) \(follower.isSilent ? "is silent" : state)."
        }
        return shown + (late.count > shownMax ? ["\(late.count) followers are late in all."] : [])
    }
}
