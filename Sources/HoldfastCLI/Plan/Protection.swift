/// How much protection a setup gives. All probabilities are for one year.
struct Protection: Encodable {
    /// The cluster loses too many disks at once to keep a quorum.
    var quorumLost: Double
    /// The same if nobody replaces a disk for the whole year.
    var quorumLostWithoutRepair: Double
    /// Every disk that holds the newest write is lost.
    var newestWritesLost: Double
    /// Every disk of the site is lost.
    var allDisksLost: Double
    /// A backup cannot help when it is needed: 1 without backups, and nil without a drill.
    var backupFails: Double?
    /// Data is lost for good; nil if `backupFails` is unknown.
    var dataLost: Double?
    /// Data is lost for good if no backup helps.
    var dataLostAtMost: Double
    /// The expected time without a quorum in a year.
    var outageSeconds: Double
    /// The same without common causes, if one node is restarted at a time.
    var outageSecondsWithOneRepairAtATime: Double
    /// Whether a kind of common cause is left out, so that the real numbers are worse.
    var isBestCase: Bool
    /// What each kind of disaster costs.
    var recoveries: [Recovery]
    /// The time until a stopped node works again, or another node in its place.
    var nodeRecoverySeconds: Double
    /// The bytes on all nodes and in the buckets of all sites, and in the backups.
    var storageBytes: Double
    /// The price of nodes and storage.
    var monthlyCost: Double

    init(_ setup: PlanSetup) {
        let (nodes, year) = (setup.nodes, Reliability.yearSeconds)
        func lost(_ count: Int, share: Double = 1) -> Double {
            let alone = Reliability.probability(expected: share / setup.meanYears(untilGone: count))
            return Reliability.either(alone, setup.siteLoss)
        }
        let stopping = Reliability.failuresThatStop(nodes)
        quorumLost = lost(stopping)
        quorumLostWithoutRepair = Reliability.either(
            Reliability.atLeast(stopping, of: setup.diskFailures), setup.siteLoss)
        allDisksLost = lost(nodes)
        let share = Reliability.shareWithNewestWrite(rates: setup.diskRates)
        newestWritesLost = max(allDisksLost, lost(Reliability.quorum(of: nodes), share: share))

        // Replicas and a standby copy a mistake, so only a backup helps against it.
        // The disks have the names, and the bucket has the bytes. So the site needs both.
        let siteLost = setup.bucket.map { [allDisksLost] in Reliability.either(allDisksLost, $0.loss) } ?? allDisksLost
        let atMost = Reliability.either(siteLost * (setup.hasStandby ? setup.standbyFails : 1), setup.mistakes)
        dataLostAtMost = atMost
        backupFails =
            setup.hasBackups ? Reliability.nextDrillFails(passed: setup.drillsPassed, failed: setup.drillsFailed) : 1
        dataLost = backupFails.map { $0 * atMost }

        let (rate, restart) = (1 / setup.stopEverySeconds, setup.restartSeconds)
        outageSeconds =
            year
            * Reliability.unavailability(nodes: nodes, rate: rate, repairTime: restart, commonShare: setup.commonCause)
        outageSecondsWithOneRepairAtATime =
            year * Reliability.unavailability(nodes: nodes, rate: rate, repairTime: restart, oneAtATime: true)
        isBestCase = nodes > 1 && (setup.commonCause == 0 || setup.siteLoss == 0)

        recoveries = Recovery.Disaster.allCases.map { Recovery(from: $0, in: setup) }
        // A new node can only take the place of a stopped one while the others have a quorum.
        let back = stopping > 1 ? min(restart, setup.copySeconds) : restart
        nodeRecoverySeconds = setup.responseSeconds + back + Recovery.electionSeconds

        let machines = Double(nodes * setup.sites)
        let backupBytes = setup.hasBackups ? setup.backupBytes : 0
        storageBytes = machines * setup.nodeBytes + setup.bucketBytes + backupBytes
        let perMachine = setup.nodePrice + setup.nodeBytes / 1e12 * setup.diskPrice
        let bucketCost = setup.bucketBytes / 1e12 * (setup.bucket?.price ?? 0)
        monthlyCost = machines * perMachine + bucketCost + backupBytes / 1e12 * setup.backupPrice
    }
}
