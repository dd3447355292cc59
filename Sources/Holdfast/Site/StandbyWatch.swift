internal import ReplicaCore
internal import Synchronization

/// What keeps a standby from following, as its leader knows it. Both are empty if nothing does.
struct StandbyTrouble: Codable, Sendable, Equatable {
    /// Why its polls bring nothing.
    var fault = ""
    /// Why it does not take what they bring.
    var obstacle = ""
    /// It is no trouble, but comes with the same answer.
    var traffic: SiteStatus.Traffic?
    /// The addresses that it polls.
    var primary: [String]?
    /// The feature version that its site uses. Release 0.3.0 does not say.
    var featureVersion: UInt32?
}

extension StandbyTrouble {
    /// What a standby with this status tells its primary.
    init(_ status: SiteStatus) {
        guard status.role == .standby else { return }
        (traffic, primary) = (status.traffic, status.peer)
        obstacle = status.link == .diverged ? "It needs a rejoin, because it has other revisions." : status.obstacle
        guard status.link == .unreachable else { return }
        fault =
            status.linkFault.map { "The standby says: \($0)" }
            ?? "The standby gets no answer from \(status.peer.joined(separator: ", ")). Check the network in that direction."
    }
}

/// Asks the standby whether it follows, while this node leads the primary. The primary's own polls cannot tell: they
/// are answered also if the standby gets nothing, or can store nothing.
final class StandbyWatch: Sendable {
    private let node: NodeServices
    private let leader: SiteLeader<NodeServices>
    /// The last answer, and how many answers in a row have named some trouble.
    private let heard = Mutex((trouble: StandbyTrouble(), count: 0))
    private let lastTraffic = Mutex<SiteStatus.Traffic?>(nil)

    /// Trouble counts from this many answers on. After a restart of either site, the standby needs a few seconds.
    private static let countLeast = 5

    init(node: NodeServices, leader: SiteLeader<NodeServices>) {
        self.node = node
        self.leader = leader
    }

    /// The trouble that has lasted.
    var trouble: StandbyTrouble { heard.withLock { $0.count >= Self.countLeast ? $0.trouble : StandbyTrouble() } }

    /// What the standby has last said about its traffic.
    var traffic: SiteStatus.Traffic? { lastTraffic.withLock { $0 } }

    /// Asks once a second, until the task is cancelled.
    func run() async {
        while await node.sleeps(.seconds(1)) {
            guard var trouble = await ask() else { continue }
            let traffic = trouble.traffic.take()
            lastTraffic.withLock { $0 = traffic }
            heard.withLock { $0 = (trouble, trouble == StandbyTrouble() ? 0 : $0.count + 1) }
        }
    }

    /// Nil if the standby does not answer. Silence does not end its trouble.
    private func ask() async -> StandbyTrouble? {
        let (site, known) = (node.state.site, leader.snapshot)
        guard node.leads, site.role == .primary, let peer = site.peer, known.report?.role == .standby
        else { return StandbyTrouble() }
        guard known.link != .unreachable else { return nil }
        do throws(Refusal) {
            return try await node.trouble(at: peer)
        } catch {
            node.log(.debug, "The standby did not say whether it follows.", ["error": error.message])
            // A standby of an older release does not know the question.
            return Attempts.isWorthRepeating(HoldfastError(error).code) ? nil : StandbyTrouble()
        }
    }
}
