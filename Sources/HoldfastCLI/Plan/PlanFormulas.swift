/// The formulas of a plan, with its numbers put in.
struct PlanFormulas {
    var setup: PlanSetup
    var result: Protection

    /// One formula a line, under headings.
    var lines: [String] { [disks, data, outage, recovery, cost].joined(separator: [""]).map { $0 } }

    private func text(_ value: Double) -> String { PlanUnits.number(value) }
    private func span(_ seconds: Double) -> String { PlanUnits.span(seconds) }

    private var disks: [String] {
        let (nodes, site) = (setup.nodes, text(setup.siteLoss))
        let (stopping, quorum) = (Reliability.failuresThatStop(nodes), Reliability.quorum(of: nodes))
        let rates = Set(setup.diskRates).count == 1 ? Array(setup.diskRates.prefix(1)) : setup.diskRates
        let repairs = text(Reliability.yearSeconds / setup.effectiveRepairSeconds)
        let share = text(Reliability.shareWithNewestWrite(rates: setup.diskRates))
        let times = Set([stopping, quorum, nodes]).sorted().map { "T(\($0)) = \(text(setup.meanYears(untilGone: $0)))" }
        return [
            "Disks. \"a or b\" means a + b - a × b.",
            "  λ = -ln(1 - disk failures) = \(rates.map(text).joined(separator: ", ")) a year",
            "  copy = \(PlanUnits.bytes(setup.nodeBytes)) / (0.7 × \(Units.rate(setup.bytesPerSecond))) "
                + "= \(span(setup.copySeconds))",
            "  μ = 1 / max(repair \(span(setup.repairSeconds)), copy) = \(repairs) a year",
            "  T(k) = t(0) + … + t(k-1) is the mean time until k disks are gone at once.",
            "  t(i) = (1 + μ × t(i-1)) / f(i), and t(-1) = 0",
            rates.count == 1
                ? "  f(i) = (\(nodes) - i) × λ"
                : "  f(i) = (i+1) × s(i+1) / s(i), where s(i) sums all products of i rates λ",
            "  \(times.joined(separator: ", ")) years",
            "  quorum lost = (1 - e^(-1/T(\(stopping)))) or site loss \(site) = \(text(result.quorumLost))",
            "  all disks lost = (1 - e^(-1/T(\(nodes)))) or \(site) = \(text(result.allDisksLost))",
            "  newest writes lost = max(all disks lost, (1 - e^(-\(share)/T(\(quorum)))) or \(site))",
            "    = \(text(result.newestWritesLost))",
            "  quorum lost without repair = P(\(stopping) or more of \(nodes) fail) or \(site) "
                + "= \(text(result.quorumLostWithoutRepair))",
        ]
    }

    private var data: [String] {
        let fails = result.backupFails.map(text) ?? "unknown"
        let drills = "(\(setup.drillsFailed) failed + 1) / (\(setup.drillsPassed + setup.drillsFailed) drills + 2)"
        let backup =
            !setup.hasBackups
            ? "1, because there are no backups"
            : result.backupFails == nil ? "unknown, because there was no drill" : "\(drills) = \(fails)"
        let standby = text(setup.hasStandby ? setup.standbyFails : 1)
        let lost =
            setup.bucket.map {
                ("(all disks lost or bucket loss)", "(\(text(result.allDisksLost)) or \(text($0.loss)))")
            }
            ?? ("all disks lost", text(result.allDisksLost))
        return [
            "Data",
            "  backup fails = \(backup)",
            "  data lost = ((\(lost.0) × standby fails) or mistakes) × backup fails",
            "    = ((\(lost.1) × \(standby)) or \(text(setup.mistakes))) × \(fails) "
                + "= \(result.dataLost.map(text) ?? "unknown")",
        ]
    }

    private var outage: [String] {
        let (nodes, every, restart) = (setup.nodes, span(setup.stopEverySeconds), span(setup.restartSeconds))
        let stopping = Reliability.failuresThatStop(nodes)
        return [
            "Time without a quorum, with the common cause β = \(text(setup.commonCause))",
            "  r = restart \(restart) / \(every) = \(text(setup.restartSeconds / setup.stopEverySeconds))",
            "  w(k) weighs the time with k nodes down, and w(0) = 1.",
            "  w(k+1) = r × ((\(nodes) - k) × (1 - β) × w(k) + β × (w(0) + … + w(k))) / (k+1)",
            "  down = 8766 h × (sum of w from w(\(stopping)) on) / (sum of all w) = \(span(result.outageSeconds))",
            "  With β = 0 and one restart at a time, it is \(span(result.outageSecondsWithOneRepairAtATime)).",
        ]
    }

    private var recovery: [String] {
        let replaces = Reliability.failuresThatStop(setup.nodes) > 1
        let restart = "restart \(span(setup.restartSeconds))"
        var lines = [
            "Recovery",
            "  time = response \(span(setup.responseSeconds)) + work + election \(span(Recovery.electionSeconds))",
            "  work = copy for a survivor, 0 for a standby, \(span(setup.drillSeconds)) for a backup",
            "  a stopped node: work = \(replaces ? "min(\(restart), copy)" : restart), "
                + "time = \(span(result.nodeRecoverySeconds))",
        ]
        if let interval = setup.backupIntervalSeconds {
            let takes = span(setup.backupSeconds)
            lines.append("  point of a backup = max(interval \(span(interval)), \(takes)) + duration \(takes)")
        }
        if let interval = setup.archiveIntervalSeconds {
            lines.append("  point of the archive = \(span(interval)) + upload \(span(Recovery.uploadSeconds))")
        }
        return lines
    }

    private var cost: [String] {
        let (machines, size) = (setup.nodes * setup.sites, text(setup.nodeBytes / 1e12))
        let backups = text(setup.hasBackups ? setup.backupBytes / 1e12 : 0)
        let inBuckets = "+ \(text(setup.bucketBytes / 1e12)) TB"
        let (stored, paid) =
            setup.bucket.map { ("\(inBuckets) in buckets ", "\(inBuckets) × \(text($0.price)) ") } ?? ("", "")
        return [
            "Storage and cost",
            "  storage = \(machines) × \(size) TB \(stored)+ \(backups) TB of backups "
                + "= \(PlanUnits.bytes(result.storageBytes))",
            "  cost = \(machines) × (\(text(setup.nodePrice)) + \(size) TB × \(text(setup.diskPrice))) "
                + "\(paid)+ \(backups) TB × \(text(setup.backupPrice)) = \(text(result.monthlyCost)) a month",
        ]
    }
}
