internal import NIOCore

/// Which of this node's revisions a standby should have by now. A primary learns only its standby's revision, and a
/// busy standby is always some revisions behind.
struct RevisionAges: Sendable {
    /// How far a standby may lag before that is a warning.
    static let lagSecondsMax: Int64 = 300

    /// The newest revision that is older than `lagSecondsMax`.
    private(set) var overdue: UInt64 = 0
    /// The revisions after `overdue`, oldest first. Each look at the state adds one at most.
    private var recent: [(revision: UInt64, time: NIODeadline)] = []

    /// Takes the revision that a regular look has found.
    mutating func note(_ revision: UInt64, at now: NIODeadline) {
        // A site that rejoins gives up revisions.
        if revision < recent.last?.revision ?? overdue { self = RevisionAges() }
        if revision > recent.last?.revision ?? overdue { recent.append((revision, now)) }
        while let oldest = recent.first, oldest.time + .seconds(Self.lagSecondsMax) < now {
            overdue = recent.removeFirst().revision
        }
    }
}

extension SiteStatus {
    /// Whether the link works, and the standby still lacks old writes.
    ///
    /// - Parameter overdue: see `RevisionAges.overdue`.
    func isLagging(overdue: UInt64) -> Bool {
        guard [.connected, .reseedRequired, .seeding].contains(link) else { return false }
        if role == .standby { return recoveryPointSeconds ?? 0 > Double(RevisionAges.lagSecondsMax) }
        return role == .primary && peerRole == .standby && peerRevision ?? overdue < overdue
    }
}
