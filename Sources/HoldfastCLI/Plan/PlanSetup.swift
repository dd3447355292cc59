/// Everything that a plan is computed from. `PlanOptions` makes it, and keeps each number in its range.
struct PlanSetup: Encodable, Equatable {
    /// For each voter, the probability that it loses its disk within a year.
    var diskFailures: [Double]
    /// The time from the loss of a disk until its replacement has all data.
    var repairSeconds: Double
    /// The mean time that a node runs before it stops, for any reason.
    var stopEverySeconds: Double
    /// The mean time until a stopped node runs again.
    var restartSeconds: Double
    /// The share of a node's stops that hit all nodes.
    var commonCause: Double
    /// The probability that one event destroys all disks within a year.
    var siteLoss: Double
    /// The probability that a mistake, a defect or an attack deletes data within a year.
    var mistakes: Double
    /// The time that people need to notice a disaster and to decide.
    var responseSeconds: Double

    /// Whether a second site follows this one.
    var hasStandby: Bool
    /// The standby's recovery point; nil if it is unknown.
    var standbyLagSeconds: Double?
    /// The probability that the standby cannot help when it is needed.
    var standbyFails: Double

    /// The time between two backups; nil without a schedule.
    var backupIntervalSeconds: Double?
    /// The time between two uploads to the archive of changes; nil without an archive.
    var archiveIntervalSeconds: Double?
    /// How long a backup takes.
    var backupSeconds: Double
    /// The size of all backups together.
    var backupBytes: Double
    /// How many test restores worked.
    var drillsPassed: Int
    /// How many test restores failed.
    var drillsFailed: Int
    /// How long a restore takes.
    var drillSeconds: Double

    /// The size of the data, counted once.
    var bytes: Double
    /// The slowest of disk, network and backup target.
    var bytesPerSecond: Double
    /// The monthly price of a node without its disk.
    var nodePrice: Double
    /// The monthly price of a terabyte on a node.
    var diskPrice: Double
    /// The monthly price of a terabyte of backups.
    var backupPrice: Double
    /// Nil if every node holds everything. Each site has its own.
    var bucket: Bucket?

    struct Bucket: Encodable, Equatable {
        /// The most that one node keeps of the models.
        var cacheBytes: Double
        /// The probability that the bucket or its key is lost within a year.
        var loss: Double
        /// The monthly price of a terabyte.
        var price: Double
        /// What the scrub of one site downloads in 30 days.
        var scrubBytesPerMonth: Double
    }
}

extension PlanSetup {
    /// The number of voters at each site.
    var nodes: Int { diskFailures.count }
    /// The number of sites.
    var sites: Int { hasStandby ? 2 : 1 }
    /// Whether there is anything to restore.
    var hasBackups: Bool { backupIntervalSeconds != nil || archiveIntervalSeconds != nil }
    /// For each voter, the lost disks a year.
    var diskRates: [Double] { diskFailures.map(Reliability.expected(probability:)) }
    /// The size of the data on one node. With a bucket, that is its cache, and 150 bytes of rows for each 4 MiB.
    var nodeBytes: Double { bucket.map { min($0.cacheBytes, bytes) + bytes * 150 / 4_194_304 } ?? bytes }
    /// The size of the data in the buckets of all sites, before packing.
    var bucketBytes: Double { bucket == nil ? 0 : bytes * Double(sites) }
    /// The time to copy all data of one node.
    var copySeconds: Double { Reliability.copySeconds(bytes: nodeBytes, bytesPerSecond: bytesPerSecond) }
    /// The repair time that counts: no repair is faster than the copy of the data.
    var effectiveRepairSeconds: Double { max(repairSeconds, copySeconds) }

    /// The mean time until `count` disks are gone at once.
    func meanYears(untilGone count: Int) -> Double {
        Reliability.meanTime(
            untilGone: count, rates: diskRates, repairTime: effectiveRepairSeconds / Reliability.yearSeconds)
    }

    /// The setups that differ from this one by one improvement, each with its name.
    var improvements: [(name: String, setup: PlanSetup)] {
        var (larger, twoSites, hourly) = (self, self, self)
        var found: [(name: String, setup: PlanSetup)] = []
        if let count = [3, 5, 7, 9].first(where: { $0 > nodes }) {
            larger.diskFailures += repeatElement(diskFailures.reduce(0, +) / Double(nodes), count: count - nodes)
            found.append(("\(count) nodes", larger))
        }
        if !hasStandby {
            twoSites.hasStandby = true
            found.append(("a second site", twoSites))
        }
        if min(backupIntervalSeconds ?? .infinity, archiveIntervalSeconds ?? .infinity) > 3_600 {
            hourly.backupIntervalSeconds = 3_600
            found.append(("hourly backups", hourly))
        }
        return found
    }
}
