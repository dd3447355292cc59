/// When a node last knew every revocation. Times are nanoseconds of a clock that goes on while the machine sleeps.
package struct AccessFreshness: Sendable {
    private static let limit = AccessLimits.isolationMillisecondsMax * 1_000_000

    /// Whether the node has caught up with a leader since its start.
    package private(set) var isConfirmed = false
    /// Until then, the node answers with what it knows.
    private var end: UInt64

    package init(startedAt now: UInt64) { end = now + Self.limit }

    /// A node whose time is over.
    package static var expired: AccessFreshness {
        var freshness = AccessFreshness(startedAt: 0)
        freshness.end = 0
        return freshness
    }

    /// The node has applied everything that was committed at this time.
    package mutating func confirm(at time: UInt64) { (isConfirmed, end) = (true, time + Self.limit) }

    /// Whether it is time to ask the leader again.
    package func isDue(at now: UInt64) -> Bool { !isConfirmed || now + Self.limit - Self.limit / 20 >= end }

    /// Why a token gets no answer although the node's table allows it, if so.
    package func refusal(of access: Access, at now: UInt64) -> Refusal? {
        guard now >= end, access.showsData else { return nil }
        return Refusal(
            .unavailable,
            "This node has been out of touch with the leader for \(AccessLimits.isolationMillisecondsMax / 60_000) "
                + "minutes, so it cannot tell whether the token was revoked. Ask another node.")
    }
}

extension Access {
    /// False for what an operator needs to find out why a node is isolated.
    fileprivate var showsData: Bool {
        switch self {
        case .keys, .models, .somewhere: true
        case .cluster(let verb): verb == .snapshot || verb == .audit || verb == .access
        case .all(let parts), .either(let parts): parts.contains(where: \.showsData)
        default: false
        }
    }
}
