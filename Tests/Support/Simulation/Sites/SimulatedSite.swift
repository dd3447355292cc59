internal import ReplicaCore

/// A process' part in a pair of sites: the program's own procedures over `SimulatedServices`, and what operators ask.
///
/// It is `Sendable` because everything in a world runs on one thread.
final class SimulatedSite: @unchecked Sendable {
    let services: SimulatedServices
    private let leader: SiteLeader<SimulatedServices>
    private var isRejoining = false

    init(_ services: SimulatedServices, of sites: TwoSites) {
        self.services = services
        leader = SiteLeader(node: services, settings: sites.settings)
        _ = services.start { [leader] in await leader.run() }
    }

    /// How much may be lost, as a standby's leader says, in nanoseconds; nil if it does not know.
    func recoveryPoint(_ record: SiteRecord) -> UInt64? { leader.recoveryPoint(record) }

    /// Proposes a command; nobody waits for what it comes to.
    func propose(_ command: SiteCommand) {
        services.run { [services] () throws(Refusal) in try await services.propose(command) }
    }

    /// Lets this site give up what only it has, unless it does already.
    func rejoin() {
        guard !isRejoining else { return }
        isRejoining = true
        services.run { () throws(Refusal) in
            try await self.leader.rejoin(patience: .seconds(20))
        } then: { _ in
            self.isRejoining = false
        }
    }
}
