/// What one kind of disaster loses, and how long it takes until clients can work again.
struct Recovery: Encodable, Equatable {
    /// A kind of disaster.
    enum Disaster: String, Encodable, CaseIterable {
        /// One node stops, and keeps its disk.
        case nodeStops
        /// The disks that are left are no quorum.
        case quorumLost
        /// Every disk of the site is lost.
        case siteLost
        /// A mistake, a defect or an attack deletes data on all nodes and sites.
        case mistake
    }

    /// What is lost.
    enum Loss: String, Encodable {
        /// No acknowledged write.
        case nothing
        /// Perhaps the writes that only the lost disks had.
        case newestWrites
        /// The writes of the last `pointSeconds`. If that is nil, the size of the loss is unknown.
        case recentWrites
        /// All that the disaster has hit.
        case everything
    }

    /// What brings the service back.
    enum Remedy: String, Encodable {
        case election, restart, survivor, standby, backup, nothing
    }

    /// The time to notice that the leader is gone and to elect another, rounded up.
    static let electionSeconds = 1.0
    /// The assumed time to upload one piece of the archive.
    static let uploadSeconds = 1.0

    var disaster: Disaster
    var loses = Loss.recentWrites
    var remedy: Remedy
    /// The recovery point; nil if it is unknown, or if the loss is not a span of time.
    var pointSeconds: Double?
    /// The recovery time; nil if the data does not come back.
    var timeSeconds: Double?

    init(from disaster: Disaster, in setup: PlanSetup) {
        self.disaster = disaster
        let overhead = setup.responseSeconds + Self.electionSeconds
        switch disaster {
        case .nodeStops:
            let goesOn = Reliability.failuresThatStop(setup.nodes) > 1
            (loses, remedy, pointSeconds) = (.nothing, goesOn ? .election : .restart, 0)
            timeSeconds = goesOn ? Self.electionSeconds : overhead + setup.restartSeconds
        case .quorumLost where setup.nodes > 1:
            (loses, remedy, timeSeconds) = (.newestWrites, .survivor, overhead + setup.copySeconds)
        case .quorumLost where setup.hasStandby, .siteLost where setup.hasStandby:
            (remedy, pointSeconds, timeSeconds) = (.standby, setup.standbyLagSeconds, overhead)
        case _ where setup.hasBackups:
            // A backup that takes longer than its interval delays the next one.
            let backup = setup.backupIntervalSeconds.map { max($0, setup.backupSeconds) + setup.backupSeconds }
            let archive = setup.archiveIntervalSeconds.map { $0 + Self.uploadSeconds }
            pointSeconds = [backup, archive].compactMap { $0 }.min()
            (remedy, timeSeconds) = (.backup, overhead + setup.drillSeconds)
        default:
            (loses, remedy) = (.everything, .nothing)
        }
    }
}
