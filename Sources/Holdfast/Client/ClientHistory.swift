internal import NIOCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// The history of writes that a client began with. The client accepts no answers from another history.
///
/// A history is identified by the lineage of its cluster, or by the two lineages of a pair of sites. `cluster recover`
/// and `snapshot restore` make a cluster with another lineage. It may have the same name and the same addresses.
///
/// Invariants:
/// 1. The first cluster that answers begins the history. Afterwards, only a cluster of this history can add another one
///    to it.
/// 2. The client asks a node of any other cluster nothing.
/// 3. The client goes on with another history only if no node of this one has answered for at least `patience`, counted
///    from the first answer of the other one.
final class ClientHistory: Sendable {
    private struct State {
        /// The clusters of this history, with the latest at the end; empty until one has answered.
        var clusters: [Lineage]
        /// Another cluster that answered at this history's addresses, and the first such answer since a node of the
        /// history last answered.
        var stranger: (lineage: Lineage, since: NIODeadline)?
        /// A node with unknown certificates has answered since then.
        var hasMetStranger = false
        /// The history that judges all further hellos in the place of this one.
        var judge: ClientHistory?
    }

    /// Longer than it takes to restart all nodes and elect a leader.
    static let patience = TimeAmount.seconds(10)
    /// A pair has two clusters. Each site that was replaced adds one.
    private static let clustersMax = 8

    private let state: Mutex<State>

    /// A history that begins with the given cluster, or otherwise with the first one that answers.
    init(of cluster: Lineage? = nil) { state = Mutex(State(clusters: cluster.map { [$0] } ?? [])) }

    /// The lineage of the cluster that began the history; nil until one has answered.
    var lineage: Lineage? { state.withLock { $0.clusters.first } }

    /// Why the client must not ask a node that has answered its hello; nil if the node belongs to the history. Keeps
    /// (1) and (2).
    func refusal(of node: PeerIdentity, now: NIODeadline = .now()) -> TransportError? {
        if let judge = state.withLock({ $0.judge }) { return judge.refusal(of: node, now: now) }
        let lineage = Lineage(node.lineage) ?? .zero
        if take(lineage, otherSite: Lineage(node.otherSite) ?? .zero) { return nil }
        return state.withLock { state in
            guard lineage != .zero else {
                return .refused(.unavailable, "The node does not know its cluster yet. Try again in a moment.")
            }
            state.stranger = (lineage, state.stranger?.since ?? now)
            return .refused(
                .unavailable,
                "This node belongs to another cluster than the one that the client began with. Its cluster ID "
                    + "is \(lineage). One of the two may have been recovered or restored.")
        }
    }

    /// Takes what a node says about its own cluster and the cluster at the other site. Returns false if the node's
    /// cluster does not belong to the history. Keeps (1).
    @discardableResult
    func take(_ lineage: Lineage, otherSite: Lineage) -> Bool {
        state.withLock { state in
            guard state.clusters.isEmpty || state.clusters.contains(lineage) else { return false }
            Self.add(lineage, to: &state)
            Self.add(otherSite, to: &state)
            return true
        }
    }

    /// This history was only a trial, and its cluster belongs to `other`.
    func giveWay(to other: ClientHistory) { state.withLock { $0.judge = other } }

    /// Adds a cluster that a node of the history has named.
    func add(_ cluster: Lineage) { state.withLock { Self.add(cluster, to: &$0) } }

    private static func add(_ cluster: Lineage, to state: inout State) {
        guard cluster != .zero, !state.clusters.contains(cluster) else { return }
        if state.clusters.count == clustersMax { state.clusters.remove(at: 1) }
        state.clusters.append(cluster)
    }

    /// Whether a node of another cluster has answered, and no node of the history has answered since.
    var isReplaced: Bool { state.withLock { $0.stranger != nil || $0.hasMetStranger } }

    /// A node has shown certificates of another cluster, so nobody asked it for its lineage.
    func metStranger() { state.withLock { $0.hasMetStranger = true } }

    /// A node of the history has answered.
    func answered() { state.withLock { ($0.stranger, $0.hasMetStranger) = (nil, false) } }

    /// The history to go on with, if this one is silent and another one answers; nil otherwise. Keeps (3).
    func successor(now: NIODeadline = .now()) -> ClientHistory? {
        state.withLock { state in
            guard let stranger = state.stranger, now - stranger.since >= Self.patience else { return nil }
            return ClientHistory(of: stranger.lineage)
        }
    }
}

extension HoldfastError {
    /// The error for a call that began with one history while the client had to go on with another.
    static func otherHistory(_ lineage: Lineage?, before: Lineage?) -> HoldfastError {
        HoldfastError(
            .incompatible,
            "The cluster was recovered or restored while this client ran. Read again what you rely on.",
            details: ["lineage": lineage?.hex ?? "", "lineageBefore": before?.hex ?? ""])
    }

    /// The error for a watch that would have to continue in another history. A new watch from `next` misses nothing, or
    /// is told which revisions were lost.
    static func watchOfOtherHistory(_ next: UInt64) -> HoldfastError {
        HoldfastError(
            .compacted,
            "The cluster was recovered or restored, so changes that this watch has shown may be "
                + "lost. Read again, and "
                + (next == 0 ? "begin another watch" : "watch from revision \(next)"),
            details: next == 0 ? [:] : ["earliest": String(next)])
    }
}
