import ArgumentParser
import Foundation
import Processes
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite struct PlanTests {
    private func plan(_ line: String = "", known: KnownFacts = KnownFacts()) throws -> PlanDocument {
        try PlanDocument(PlanOptions.parse(line.split(separator: " ").map(String.init)), known: known)
    }

    @Test(arguments: [
        ("2%", "24h", [6.7e-6, 3.7e-10, 3.7e-9]), ("2%", "1w", [4.7e-5, 1.8e-8, 1.8e-7]),
        ("5%", "24h", [4.3e-5, 6.1e-9, 6.1e-8]),
    ])
    func `the yearly losses equal the known values`(failures: String, repair: String, expected: [Double]) throws {
        let plan = try plan("--disk-failures \(failures) --repair \(repair)")
        let three = plan.protection
        let found = [three.quorumLost, three.allDisksLost, plan.changes[0].protection.quorumLost]
        #expect(found.map { Double(String(format: "%.1e", $0)) } == expected)
        #expect(isClose(three.newestWritesLost, three.quorumLost / 3, within: 1e-4))
    }

    @Test func `the outages equal the known values`() throws {
        for (share, seconds) in ["0%": 182.0, "1%": 544, "5%": 1_994, "10%": 3_806] {
            #expect(try plan("--common-cause \(share)").protection.outageSeconds.rounded() == seconds)
        }
        #expect(try plan().protection.outageSecondsWithOneRepairAtATime.rounded() == 364)
        let five = try plan("--nodes 5").protection
        #expect(Units.decimal(five.outageSeconds, 1) == "0.8")
        #expect(Units.decimal(five.outageSecondsWithOneRepairAtATime, 1) == "5.1")
    }

    @Test func `a plan without common causes says that it is the best case`() throws {
        #expect(try plan("--common-cause 5%").lines.contains { $0.contains("best case") })
        let shared = try plan("--common-cause 5% --site-loss 1%")
        #expect(!shared.lines.contains { $0.contains("best case") })
        #expect(isClose(shared.protection.allDisksLost, 0.01, within: 1e-6))
    }

    @Test func `only drills say whether a backup helps, and they never make it certain`() throws {
        #expect(try plan("--no-backups").protection.backupFails == 1)
        let untested = try plan("--backup-every 1d").protection
        #expect(untested.backupFails == nil && untested.dataLost == nil)
        let tested = try plan("--backup-every 1d --drills-passed 3").protection
        #expect(isClose(tested.dataLost, tested.dataLostAtMost / 5))
        #expect(try plan("--backup-every 1d --drills-passed 3 --drills-failed 3").protection.backupFails == 0.5)
    }

    @Test func `a standby helps against a lost site, and not against a mistake`() throws {
        #expect(isClose(try plan("--standby --nodes 9 --mistakes 2%").protection.dataLost, 0.02))
        let fire = try plan("--standby --mistakes 0% --site-loss 1% --standby-fails 10%").protection
        #expect(isClose(fire.dataLost, 0.001, within: 1e-6))
        #expect(fire.recoveries.map(\.remedy) == [.election, .survivor, .standby, .nothing])
    }

    @Test func `what the cluster knows goes before assumptions, and options go before both`() throws {
        let known = KnownFacts(
            voters: 5, modelBytes: 2_000_000_000_000, hasStandby: true, backupIntervalSeconds: 3_600,
            backupSeconds: 60, backupBytes: 3_000_000_000_000, drillsPassed: 7, drillsFailed: 1, drillSeconds: 99)
        let plan = try plan("--nodes 3", known: known)
        let sources = ["nodes", "size", "repair"].map { name in plan.inputs.first { $0.option == name }?.source }
        #expect(sources == [.given, .cluster, .assumed])
        #expect(plan.protection.backupFails == 0.2)
        #expect(plan.protection.recoveries.map(\.pointSeconds) == [0, nil, nil, 3_660])
        #expect(plan.protection.recoveries.last?.timeSeconds == 1_900)
        #expect(plan.protection.storageBytes == 15e12)
        #expect(plan.protection.monthlyCost == 1_230)
        #expect(plan.changes.map(\.name) == ["5 nodes"])
        #expect(try self.plan("--archive-every 10s", known: known).protection.recoveries.last?.pointSeconds == 11)
        #expect(try self.plan("--no-backups", known: known).protection.recoveries.last?.loses == .everything)
    }

    @Test func `no repair is faster than the copy of the data`() throws {
        let slow = try plan("--size 2TiB --bandwidth 1Gbit/s --repair 1m")
        #expect(isClose(slow.setup.effectiveRepairSeconds, 7 * 3_600, within: 0.01))
        #expect(slow.protection.nodeRecoverySeconds == 5_401)
    }

    @Test(arguments: [
        "--nodes 0", "--nodes -1", "--nodes 10", "--nodes 99999999999999999999", "--disk-failures 0%",
        "--disk-failures 100%", "--disk-failures nan%", "--disk-failures 2", "--disk-failures 1%,,2%",
        "--nodes 3 --disk-failures 1%,2%", "--repair 0s", "--repair -1h", "--restart 999y", "--common-cause 101%",
        "--site-loss -1%", "--size 0", "--size 99999999PB", "--bandwidth 0", "--node-price inf", "--disk-price nan",
        "--drills-passed -1", "--no-backups --backup-every 1h",
    ])
    func `absurd input is a usage error`(line: String) {
        #expect(#expect(throws: Failure.self) { try plan(line) }?.status == ExitStatus.usage)
    }

    @Test(arguments: 1...9)
    func `extreme setups give ordered probabilities and fit 80 columns`(nodes: Int) throws {
        for line in [
            "", "--disk-failures 0.000001% --repair 1s --size 1 --stop-every 100y --restart 1s --mistakes 0%",
            "--disk-failures 99% --repair 100y --size 1000PB --bandwidth 1kB --stop-every 1s --restart 100y "
                + "--common-cause 100% --site-loss 100% --standby --backup-every 100y --disk-price 1e9",
        ] {
            let plan = try plan("--nodes \(nodes) \(line)")
            let result = plan.protection
            #expect(0 < result.allDisksLost && result.allDisksLost <= result.newestWritesLost)
            #expect(result.newestWritesLost <= result.quorumLost && result.quorumLost <= 1)
            #expect(result.outageSeconds <= Reliability.yearSeconds)
            #expect(!["NaN", "Infinity", "nan", " inf"].contains(where: JSON.text(plan).contains))
            #expect(Report.fitted(plan.lines + plan.formulas).split(separator: "\n").allSatisfy { $0.count <= 80 })
        }
    }

    @Test func `the program plans without a store, with a directory, and not with a silent cluster`() async throws {
        #expect(try await Program.run(["plan"]).text.hasPrefix("assumed "))
        let scratch = try ScratchDirectory()
        let local = ["HOLDFAST_LOCAL": scratch.path + "/store"]
        #expect(try await Program.run(["key", "put", "k", "v"], environment: local).status == 0)
        #expect(try await Program.run(["plan"], environment: local).text.hasPrefix("from cluster  --nodes=1 "))
        let silent = [
            "HOLDFAST_ENDPOINT": "127.0.0.1:1", "HOLDFAST_TIMEOUT": "0.05",
            "HOLDFAST_TOKEN_FILE": scratch.path + "/store/admin.token",
        ]
        let failed = try await Program.run(["plan"], environment: silent)
        #expect(failed.status == ExitStatus.unavailable && failed.error.contains("--no-cluster"))
        #expect(try await Program.run(["plan", "--no-cluster", "--json"], environment: silent).status == 0)
    }
}
