internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// The passes that a node knows: one for each valid token, one for the members, and one for the other site.
final class KnownPasses: Sendable {
    /// Strangers cannot make the node go through its tokens more often than this.
    private static let pause = TimeAmount.milliseconds(250)

    private let inbox: Inbox
    private let known = Mutex((passes: Set<Pass>(), until: NIODeadline.uptimeNanoseconds(0)))

    init(_ inbox: Inbox) { self.inbox = inbox }

    /// What this node shows when it dials.
    var own: [Pass] { Self.passes(of: [inbox.member?.state.now.lineage]) }

    func contains(_ pass: Pass) -> Bool {
        known.withLock { known in
            if known.until <= .now(), let state = inbox.member?.state {
                let tokens = state.access.validSecretHashes(at: WallClock.milliseconds).map { Pass(hash: $0.bytes) }
                let now = state.now
                known = (Set(tokens + Self.passes(of: [now.lineage, now.site.peer?.site])), .now() + Self.pause)
            }
            return known.passes.contains(pass)
        }
    }

    private static func passes(of clusters: [Lineage?]) -> [Pass] {
        clusters.compactMap { $0.map { Pass(hash: SHA256.digest(of: $0.bytes).bytes) } }
    }
}
