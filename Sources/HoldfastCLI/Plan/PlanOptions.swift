internal import ArgumentParser

/// The options that describe a setup. Each takes the next word, even `-1`, so that the error can say what is allowed.
struct PlanOptions: ParsableArguments {
    @Option(parsing: .unconditional, help: ArgumentHelp("The number of voters, from 1 to 9.", valueName: "n"))
    var nodes: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "How likely a node loses its disk in a year. Or one for each node: 1%,2%,5%.", valueName: "percent"))
    var diskFailures: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The time to replace and fill a lost disk.", valueName: "time"))
    var repair: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("How often a node stops, for any reason.", valueName: "time"))
    var stopEvery: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The time until a stopped node runs again.", valueName: "time"))
    var restart: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The share of stops that hit all nodes, such as power cuts.", valueName: "percent"))
    var commonCause: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("How likely one event destroys all disks in a year, such as a fire.", valueName: "percent"))
    var siteLoss: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("How likely a mistake, a defect or an attack deletes data in a year.", valueName: "percent"))
    var mistakes: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The time to notice a disaster and decide. It is part of the RTO.", valueName: "time"))
    var response: String?
    @Flag(inversion: .prefixedNo, exclusivity: .exclusive, help: "Whether there is a second site.")
    var standby: Bool?
    @Option(parsing: .unconditional, help: ArgumentHelp("The standby's recovery point (RPO).", valueName: "time"))
    var standbyLag: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The probability that the standby fails when you need it.", valueName: "percent"))
    var standbyFails: String?
    @Flag(help: "Plan without backups.")
    var noBackups = false
    @Option(parsing: .unconditional, help: ArgumentHelp("The time between two backups.", valueName: "time"))
    var backupEvery: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The time between two uploads of changes.", valueName: "time"))
    var archiveEvery: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("How long a backup takes.", valueName: "time"))
    var backupTakes: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The size of all backups together.", valueName: "size"))
    var backupSize: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("How many test restores worked.", valueName: "n"))
    var drillsPassed: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("How many test restores failed.", valueName: "n"))
    var drillsFailed: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("How long a test restore takes.", valueName: "time"))
    var drillTakes: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The size of one copy of the data.", valueName: "size"))
    var size: String?
    @Flag(inversion: .prefixedNo, exclusivity: .exclusive, help: "Whether a bucket holds the models.")
    var bucket: Bool?
    @Option(parsing: .unconditional, help: ArgumentHelp("With a bucket: the cache size of a node.", valueName: "size"))
    var cacheBytes: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("How likely the bucket or its key is lost in a year.", valueName: "percent"))
    var bucketLoss: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The monthly price of 1 TB in the bucket.", valueName: "price"))
    var bucketPrice: String?
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The lowest throughput of disk, network and backup target, such as 125MB/s or 10Gbit/s.", valueName: "speed"
        ))
    var bandwidth: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The monthly price of a node.", valueName: "price"))
    var nodePrice: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The monthly price of 1 TB on a node.", valueName: "price"))
    var diskPrice: String?
    @Option(parsing: .unconditional, help: ArgumentHelp("The monthly price of 1 TB of backups.", valueName: "price"))
    var backupPrice: String?
}

extension PlanOptions {
    /// The setup that the options describe. What they leave open comes from `known`, or else is assumed.
    func setup(with known: KnownFacts) throws(Failure) -> (setup: PlanSetup, inputs: [PlanInputs.Input]) {
        var inputs = PlanInputs()
        let disks = try disks(with: known, &inputs)
        let bytes = try inputs.choose("size", .size, size, known: known.modelBytes.map { Double($0) }, assumed: 1e12)
        let speed = try inputs.choose("bandwidth", .speed, bandwidth, assumed: 125e6)
        let copySeconds = Reliability.copySeconds(bytes: bytes, bytesPerSecond: speed)
        let (hasStandby, lag) = try secondSite(with: known, &inputs)
        var backups = noBackups ? KnownFacts() : known
        // What the cluster has measured holds only for its own size.
        if size != nil { (backups.backupSeconds, backups.backupBytes, backups.drillSeconds) = (nil, nil, nil) }
        let (interval, archive) = try schedule(with: backups, &inputs)
        let hasBackups = interval != nil || archive != nil
        func backup(
            _ option: String, _ kind: PlanInputs.Kind, _ given: String?, _ known: Double?, assumed: Double
        ) throws(Failure) -> Double {
            try inputs.choose(option, kind, given, known: known, assumed: assumed, matters: hasBackups)
        }
        let (passed, failed) = (backups.drillsPassed.map { Double($0) }, backups.drillsFailed.map { Double($0) })
        var setup = try PlanSetup(
            diskFailures: disks,
            repairSeconds: inputs.choose("repair", .time, repair, assumed: 86_400),
            stopEverySeconds: inputs.choose("stop-every", .time, stopEvery, assumed: 720 * 3_600),
            restartSeconds: inputs.choose("restart", .time, restart, assumed: 3_600),
            commonCause: inputs.choose("common-cause", .share, commonCause, assumed: 0),
            siteLoss: inputs.choose("site-loss", .share, siteLoss, assumed: 0),
            mistakes: inputs.choose("mistakes", .share, mistakes, assumed: 0.01),
            responseSeconds: inputs.choose("response", .time, response, assumed: 1_800),
            hasStandby: hasStandby, standbyLagSeconds: lag,
            standbyFails: inputs.choose("standby-fails", .share, standbyFails, assumed: 0.01),
            backupIntervalSeconds: interval, archiveIntervalSeconds: archive,
            backupSeconds: backup("backup-takes", .time, backupTakes, backups.backupSeconds, assumed: copySeconds),
            backupBytes: backup(
                "backup-size", .size, backupSize, backups.backupBytes.map { Double($0) }, assumed: bytes),
            drillsPassed: Int(backup("drills-passed", .drills, drillsPassed, passed, assumed: 0)),
            drillsFailed: Int(backup("drills-failed", .drills, drillsFailed, failed, assumed: 0)),
            drillSeconds: backup("drill-takes", .time, drillTakes, backups.drillSeconds, assumed: copySeconds),
            bytes: bytes, bytesPerSecond: speed,
            nodePrice: inputs.choose("node-price", .price, nodePrice, assumed: 100),
            diskPrice: inputs.choose("disk-price", .price, diskPrice, assumed: 50),
            backupPrice: inputs.choose("backup-price", .price, backupPrice, assumed: 10))
        setup.bucket = try bucket(with: known, bytes: bytes, &inputs)
        return (setup, inputs.all)
    }

    private func bucket(with known: KnownFacts, bytes: Double, _ inputs: inout PlanInputs) throws(Failure)
        -> PlanSetup.Bucket?
    {
        let isDescribed = cacheBytes != nil || bucketLoss != nil || bucketPrice != nil
        guard bucket != false || !isDescribed else {
            throw .usage("Give either --no-bucket, or --cache-bytes, --bucket-loss and --bucket-price, not both.")
        }
        guard bucket ?? (isDescribed || known.hasBucket) else { return nil }
        inputs.note("bucket", "", bucket != nil || isDescribed ? .given : .cluster)
        // A node without a limit keeps everything.
        let assumed = known.hasBucket ? bytes : min(bytes, 1e12)
        return try PlanSetup.Bucket(
            cacheBytes: inputs.choose(
                "cache-bytes", .size, cacheBytes, known: known.cacheBytes.map { Double($0) }, assumed: assumed),
            loss: inputs.choose("bucket-loss", .share, bucketLoss, assumed: 0.001),
            price: inputs.choose("bucket-price", .price, bucketPrice, assumed: 20),
            scrubBytesPerMonth: Double(known.scrubBytesPerMonth(of: bytes, isPresentSize: size == nil)))
    }

    private func disks(with known: KnownFacts, _ inputs: inout PlanInputs) throws(Failure) -> [Double] {
        let parts = diskFailures?.split(separator: ",", omittingEmptySubsequences: false) ?? []
        guard parts.count > 1 else {
            let voters = known.voters.map { Double(max(1, $0)) }
            let count = try inputs.choose("nodes", .nodes, nodes, known: voters, assumed: 3)
            let each = try inputs.choose("disk-failures", .diskFailure, diskFailures, assumed: 0.02)
            return Array(repeating: each, count: Int(count))
        }
        guard PlanInputs.Kind.nodes.range.contains(Double(parts.count)),
            try inputs.find("nodes", .nodes, nodes ?? "\(parts.count)", known: nil) == Double(parts.count)
        else {
            throw .usage("--disk-failures has \(parts.count) values. Give one value, or one for each of up to 9 nodes.")
        }
        inputs.note("disk-failures", parts.map(\.trimmingSpaces).joined(separator: ","), .given)
        return try parts.map { part throws(Failure) in
            try PlanInputs.Kind.diskFailure.value(of: part.trimmingSpaces, for: "disk-failures")
        }
    }

    private func secondSite(
        with known: KnownFacts, _ inputs: inout PlanInputs
    ) throws(Failure) -> (exists: Bool, lagSeconds: Double?) {
        let exists = standby ?? known.hasStandby ?? false
        let source: PlanInputs.Source = standby != nil ? .given : known.hasStandby != nil ? .cluster : .assumed
        inputs.note(exists ? "standby" : "no-standby", "", source)
        // A real standby may be far behind, so the plan assumes nothing about it.
        if known.hasStandby == true {
            return (exists, try inputs.find("standby-lag", .time, standbyLag, known: known.standbyLagSeconds))
        }
        return (exists, try inputs.choose("standby-lag", .time, standbyLag, assumed: 10))
    }

    private func schedule(
        with known: KnownFacts, _ inputs: inout PlanInputs
    ) throws(Failure) -> (backupSeconds: Double?, archiveSeconds: Double?) {
        guard !noBackups || (backupEvery == nil && archiveEvery == nil) else {
            throw .usage("Give either --no-backups, or a schedule with --backup-every and --archive-every, not both.")
        }
        let backup = try inputs.find("backup-every", .time, backupEvery, known: known.backupIntervalSeconds)
        let archive = try inputs.find("archive-every", .time, archiveEvery, known: known.archiveIntervalSeconds)
        if backup == nil, archive == nil { inputs.note("no-backups", "", noBackups ? .given : .assumed) }
        return (backup, archive)
    }
}
