/// The limits of tokens and roles. Every node keeps all of them in memory.
package enum AccessLimits {
    /// With this many tokens, a new one replaces the oldest that is revoked or has expired.
    package static let tokensMax = 10_000
    package static let rolesMax = 1_000
    package static let quotasMax = 1_000
    /// Open uploads of one token, unless it is an administrator's: an eighth of all places.
    package static let uploadsMax = Limits.openUploadsMax / 8
    /// Open uploads of an administrator's token. It is above seven eighths of all places, where idle uploads expire early.
    static let administratorUploadsMax = Limits.openUploadsMax * 15 / 16
    /// Patterns of one role, and of one token; also the grants of one role.
    package static let patternsMax = 32
    package static let patternBytesMax = 256
    /// How long a node that hears no leader goes on answering stale reads of tokens.
    package static let isolationMillisecondsMax: UInt64 = 10 * 60 * 1000
}
