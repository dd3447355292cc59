/// The document of `plan --json`.
struct PlanDocument: Encodable {
    /// What one improvement would give.
    struct Change: Encodable {
        var name: String
        var protection: Protection
    }

    var inputs: [PlanInputs.Input]
    var setup: PlanSetup
    var protection: Protection
    var changes: [Change]
    var formulas: [String]

    init(_ options: PlanOptions, known: KnownFacts) throws(Failure) {
        (setup, inputs) = try options.setup(with: known)
        protection = Protection(setup)
        changes = setup.improvements.map { Change(name: $0.name, protection: Protection($0.setup)) }
        formulas = PlanFormulas(setup: setup, result: protection).lines
    }
}

// The same for people.
extension PlanDocument {
    /// The inputs, the risks, the disasters, the changes, and what the reader must not overlook.
    var lines: [String] { [sources, risks, disasters, comparison + warnings].joined(separator: [""]).map { $0 } }

    private var sources: [String] {
        zip(PlanInputs.Source.allCases, ["given         ", "from cluster  ", "assumed       "]).compactMap {
            source, label in
            let words = inputs.filter { $0.source == source }.map {
                "--\($0.option)" + ($0.value.isEmpty ? "" : "=\($0.value)")
            }
            return words.isEmpty ? nil : label + words.joined(separator: " ")
        }
    }

    private var risks: [String] {
        let atMost = PlanUnits.probability(protection.dataLostAtMost)
        let dataLost = protection.dataLost.map(PlanUnits.probability) ?? "unknown; \(atMost) if no backup helps"
        var table = Table([("WITHIN A YEAR", .left), ("PROBABILITY", .left)])
        table.add(["quorum lost", PlanUnits.probability(protection.quorumLost)])
        table.add(["newest writes lost", PlanUnits.probability(protection.newestWritesLost)])
        table.add(["all disks lost", PlanUnits.probability(protection.allDisksLost)])
        if let bucket = setup.bucket { table.add(["bucket or its key lost", PlanUnits.probability(bucket.loss)]) }
        table.add(["data lost for good, also by mistake", dataLost])
        return table.lines
    }

    private var disasters: [String] {
        var table = Table([("DISASTER", .left), ("RECOVERY POINT", .left), ("RECOVERY TIME", .left), ("BY", .left)])
        for recovery in protection.recoveries {
            let name =
                switch recovery.disaster {
                case .nodeStops: "a node stops"
                case .quorumLost: "quorum lost"
                case .siteLost: "all disks lost"
                case .mistake: "deleted by mistake"
                }
            let point =
                switch recovery.loses {
                case .nothing: "nothing lost"
                case .newestWrites: "newest writes lost"
                case .recentWrites: recovery.pointSeconds.map(PlanUnits.span) ?? "unknown"
                case .everything: "everything lost"
                }
            let remedy = recovery.remedy == .nothing ? "-" : recovery.remedy.rawValue
            table.add([name, point, recovery.timeSeconds.map(PlanUnits.span) ?? "never", remedy])
        }
        return table.lines
    }

    private var comparison: [String] {
        // A column for the storage would not fit 80 characters, so a sentence states it.
        var table = Table([
            ("SETUP", .left), ("QUORUM LOST", .right), ("DATA LOST", .right), ("DOWN/YEAR", .right),
            ("COST/MONTH", .right),
        ])
        for change in [Change(name: "this one", protection: protection)] + changes {
            let result = change.protection
            table.add([
                change.name, PlanUnits.probability(result.quorumLost),
                result.dataLost.map(PlanUnits.probability) ?? "unknown", PlanUnits.span(result.outageSeconds),
                PlanUnits.number(result.monthlyCost.rounded()),
            ])
        }
        let gains = changes.compactMap { change -> String? in
            guard
                let (_, new) = zip(protection.recoveries, change.protection.recoveries).reversed().first(where: {
                    $1.loses == .recentWrites
                        && ($1.pointSeconds ?? .infinity) < ($0.pointSeconds ?? .infinity)
                }), let point = new.pointSeconds
            else { return nil }
            let disaster = new.disaster == .mistake ? "a mistake" : "a lost site"
            let isSlow = new.remedy == .backup && setup.backupSeconds > 3_600
            let reason = isSlow ? ", because a backup takes \(PlanUnits.span(setup.backupSeconds))" : ""
            return "With \(change.name), \(disaster) loses the writes of the last \(PlanUnits.span(point))\(reason)."
        }
        return table.lines + gains + ["This setup stores \(PlanUnits.bytes(protection.storageBytes)) in all."]
    }

    private var warnings: [String] {
        var lines: [String] = []
        if protection.isBestCase {
            let open = [("--common-cause", setup.commonCause), ("--site-loss", setup.siteLoss)].filter { $0.1 == 0 }
            let options = open.map(\.0).joined(separator: " and ")
            lines.append("This is the best case. Say what the nodes share with \(options).")
        }
        if ([protection] + changes.map(\.protection)).contains(where: { $0.backupFails == nil }) {
            lines.append("Without a test restore (--drills-passed), nobody knows whether a backup helps.")
        }
        if let bucket = setup.bucket {
            lines.append(
                "Each node keeps \(PlanUnits.bytes(setup.nodeBytes)). The bucket is no backup, and its outages are not counted."
            )
            lines.append(
                "The bucket's scrub downloads \(PlanUnits.bytes(bucket.scrubBytesPerMonth)) a month"
                    + "\(setup.hasStandby ? " at each site" : ""). The cost leaves that traffic out; bucketScrubPercent sets it."
            )
        }
        if setup.hasStandby, setup.standbyLagSeconds == nil {
            lines.append("Read the recovery point at the standby, and give it with --standby-lag.")
        }
        return lines
    }
}
