internal import ReplicaCore

/// The tokens and grants that the primary had withdrawn, and that a forced promotion of the standby brings back.
///
/// The standby hears of them with every poll, also while the link is paused or busy with a model. It cannot know what
/// was withdrawn after the primary's last answer. That shows among the orphans when the old primary rejoins.
public struct ReturningAccess: Codable, Sendable, Equatable {
    /// Each token with the state that it had at the primary: revoked or suspended.
    public var tokens: [TokenInfo]
    /// Each role with only the grants that the primary had withdrawn or narrowed.
    public var roles: [AccessRole]
    /// The patterns of models whose policy the primary had changed, for example to withdraw a signing key.
    public var policies: [String]
    /// Whether the primary had more changes than fit its list, which holds about 4,000 tokens.
    public var isCutOff: Bool

    /// Whether the site has heard of nothing.
    public var isEmpty: Bool { tokens.isEmpty && roles.isEmpty && policies.isEmpty && !isCutOff }
}

extension ReturningAccess {
    init(at state: ReplicatedState) throws(HoldfastError) {
        let time = WallClock.milliseconds
        do throws(DecodeError) {
            let found = try AccessComeback(at: state, time: time)
            self.init(
                tokens: found.tokens.map { TokenInfo($0, at: time) }, roles: found.roles.map { AccessRole($0) },
                policies: found.policies, isCutOff: !found.isWhole)
        } catch {
            throw HoldfastError(.corrupted, "The primary's list of revoked tokens cannot be read: \(error)")
        }
    }
}
