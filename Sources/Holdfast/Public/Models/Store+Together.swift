internal import Logging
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
    /// The followers learn of the version from the alias `ALIAS-next`. This call sets it, and deletes it after the move.
    /// If the call gives up waiting, that alias stays, and the followers go on preparing.
    ///
    /// - Parameter waiting: is told again and again, in a sentence, what the move waits for.
    /// - Throws: `deadlineExceeded` with the detail `reason`, `late` or `silent`, if the followers are not prepared;
    ///   `preconditionFailed` if somebody else has moved one of the two aliases; and what `setAlias` throws.
    @discardableResult
    public func setAliasTogether(
        _ alias: String, of name: String, to version: String, options: TogetherOptions = TogetherOptions(),
        waiting: (@Sendable (String) -> Void)? = nil
    ) async throws(HoldfastError) -> TogetherResult {
        if let refusal = Command.alias(AliasChange(name: name, alias: alias, .set(version))).refusal {
            throw HoldfastError(refusal)
        }
        guard let next = FollowerReport.nextAlias(of: alias) else {
            throw HoldfastError(
                .invalidArgument,
                "The alias is too long to move together with its followers. With '-next' at its end, it must fit "
                    + "\(Limits.versionBytesMax) characters.")
        }
        let target = try await resolve(ModelReference(parsing: "\(name)@\(version)"))
        if !options.allowIncomplete { try target.requireWhole() }
        let previous = try await find(name, alias)?.version
        try await check(alias, naming: previous, becoming: target, options.condition)
        if let user = try await followers(of: name).followers.first(where: { $0.alias == next && !$0.isSilent }) {
            throw HoldfastError(
                .preconditionFailed,
                "\(user.name) follows \(name)@\(next). Moving together would change and then delete that alias, so "
                    + "nothing was changed. Let it follow an alias with another name.")
        }
        var condition: ModelAlias.Condition = previous.map { .names($0) } ?? .absent
        var prepared = 0
        if previous != target.version {
            try await setAlias(next, of: name, to: target.version, allowIncomplete: options.allowIncomplete)
            if let count = try await awaitFollowers(of: alias, preparing: target, as: next, options, waiting) {
                prepared = count
            } else if options.condition == nil {
                condition = .names(target.version)
            }
        }
        do throws(HoldfastError) {
            let event = try await setAlias(
                alias, of: name, to: target.version, if: condition, allowIncomplete: options.allowIncomplete)
            await withdraw(next, from: target)
            return TogetherResult(event: event, prepared: prepared)
        } catch {
            if error.code == .preconditionFailed { await withdraw(next, from: target) }
            throw error
        }
    }

    /// Refuses what the move would refuse, before any follower fetches a byte.
    private func check(
        _ alias: String, naming previous: String?, becoming target: ModelVersion, _ condition: ModelAlias.Condition?
    ) async throws(HoldfastError) {
        let name = target.name
        guard previous != alias else {
            throw HoldfastError(.alreadyExists, "\(name)@\(alias) is a version. Choose another name for the alias.")
        }
        var holds = condition != .absent || previous == nil
        if case .names(let word) = condition { holds = try await find(name, word)?.version ?? word == previous }
        guard holds else {
            let now = previous.map { "names version \($0)" } ?? "does not exist"
            throw HoldfastError(
                .preconditionFailed,
                "\(name)@\(alias) \(now), so nothing was changed. See what happened with: holdfast model log \(name)")
        }
        guard target.signers?.isEmpty != false,
            let policy = try await policies(of: name).first(where: { $0.signedAliases.contains(alias) })
        else { return }
        throw HoldfastError(PolicyTable.Breach.unsigned(models: policy.models).refusal(name, target.version))
    }

    /// Returns how many followers are prepared; nil if somebody else has made the same move meanwhile.
    private func awaitFollowers(
        of alias: String, preparing target: ModelVersion, as next: String, _ options: TogetherOptions,
        _ waiting: (@Sendable (String) -> Void)?
    ) async throws(HoldfastError) -> Int? {
        let end = NIODeadline.now() + TimeAmount(min(options.timeout ?? .seconds(600), .seconds(1_000_000_000)))
        var pause = TimeAmount.milliseconds(50)
        var gapsSince: [ServingStatus.Gap: NIODeadline] = [:]
        while true {
            let aliases = try await find(target.name, target.version)?.aliases ?? []
            if aliases.contains(alias) { return nil }
            guard aliases.contains(next) else {
                throw HoldfastError(
                    .preconditionFailed,
                    "Somebody else has changed \(target.name)@\(next), so \(alias) was not moved. See what happened "
                        + "with: holdfast model log \(target.name)")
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
                        + "preparing version \(target.version) as long as \(target.name)@\(next) names it.",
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

    /// Deletes `ALIAS-next`, unless it names another version by now. It would keep its version from being deleted.
    private func withdraw(_ next: String, from target: ModelVersion) async {
        do throws(HoldfastError) {
            try await deleteAlias(next, of: target.name, if: .names(target.version))
        } catch {
            guard error.code != .preconditionFailed else { return }
            router.logger.error("The alias \(target.name)@\(next) may be left.", metadata: ["error": "\(error)"])
        }
    }
}
