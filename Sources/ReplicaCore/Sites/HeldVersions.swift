/// Whether a quorum of a cluster holds every published byte, according to the members' own reports (`Completeness`).
///
/// Before a version is published, a quorum confirms that it has the chunks. The members report the new version as
/// complete a moment later. Until then the version counts as held. If members reported a version as complete and now
/// lack some of it, the version counts as missing at once.
package struct HeldVersions: Sendable, Hashable {
    /// The highest revision up to which a quorum held everything when somebody last looked; nil before the first look.
    private var seen: UInt64?
    /// When that was.
    private var seenAt: UInt64 = 0

    package init() {}

    /// The highest revision up to which a quorum reports that it holds everything.
    package static func through(_ words: [Completeness], members: Members) -> UInt64 {
        Set(words.map(\.through)).sorted(by: >).first { through in
            members.isQuorum(words.filter { $0.through >= through }.map(\.node))
        } ?? 0
    }

    /// Compares the present reports. Returns false if a version published above `through` may be missing.
    ///
    /// - Parameters:
    ///   - through: the answer of `through(_:members:)`.
    ///   - published: the highest revision that published a version.
    ///   - now: nanoseconds of a monotonic clock.
    package mutating func isWhole(through: UInt64, published: UInt64, now: UInt64) -> Bool {
        if through >= published || through > seen ?? .max {
            seen = min(through, published)
            seenAt = now
        }
        guard let seen, through >= seen else { return false }
        return through >= published || now - min(now, seenAt) < Limits.heldWordTime
    }
}
