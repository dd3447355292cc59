import Foundation
import ReplicaCore
import Testing

@testable import Holdfast
@testable import HoldfastCLI

@Suite struct SiteReportTests {
    private let cluster = ClusterStatus(
        cluster: "c", lineage: "l", term: 1, leader: 1, revision: 9,
        nodes: (1...3).map {
            ClusterStatus.Node(id: $0, endpoint: "h:\($0)", role: $0 == 1 ? .leader : .follower, complete: true)
        })

    private func standby(_ change: (inout SiteStatus) -> Void = { _ in }) -> SiteStatus {
        var status = SiteStatus(
            role: .standby, epoch: 1, lineage: "l", link: .unreachable, revision: 9, peer: ["p:1"], isFrozen: false)
        status.recoveryPointSeconds = 0.4
        status.peerRevision = 9
        status.lastDrill = SiteDrillResult(
            SiteDrill(begun: 0, milliseconds: 1_500, node: 2, revision: 8, failure: "", chunks: 3))
        change(&status)
        return status
    }

    private func codes(_ status: SiteStatus, _ cluster: ClusterStatus? = nil) -> [String] {
        status.objections(in: cluster ?? self.cluster).map(\.id)
    }

    @Test func `nothing stands against a whole standby whose primary is gone`() {
        #expect(codes(standby()) == [])
        #expect(
            ObjectionsDocument([], standby()).lines
                == [
                    "Nothing speaks against promoting this site.",
                    "A promotion now loses at most the writes of the last 400 ms.",
                ])
    }

    @Test func `each thing that stands against a promotion is named`() {
        #expect(codes(standby { $0.role = .alone }) == ["not-standby"])
        #expect(codes(standby { $0.role = .primary }) == ["not-standby"])
        #expect(codes(standby { $0.role = .fenced }) == ["site-fenced"])
        #expect(codes(standby { $0.isReplaced = true }) == ["site-replaced"])
        #expect(codes(standby { $0.link = .connected }) == ["primary-answers"])
        #expect(codes(standby { $0.link = .paused }) == ["primary-answers", "site-paused"])
        #expect(codes(standby { $0.link = .diverged }) == ["sites-diverged"])
        #expect(codes(standby { $0.link = .reseedRequired }) == ["site-seeding"])
        #expect(codes(standby { $0.recoveryPointSeconds = nil }) == ["loss-unknown"])
        #expect(codes(standby { $0.missingEntries = 4 }) == ["standby-behind"])
        #expect(
            codes(standby { $0.peerRevision = 12 }) == ["standby-behind"],
            "what was heard last, of a primary that is gone")
        #expect(codes(standby { $0.lastDrill = nil }) == ["never-drilled"])
        #expect(codes(standby { $0.lastDrill?.failure = "no room" }) == ["site-drill-failed"])
        var cluster = cluster
        cluster.nodes[1].role = .unreachable
        cluster.nodes[2].complete = false
        cluster.conditions = ConditionFacts(node: 1, quarantine: ("it differs", "rebuild")).conditions
        cluster.conditions += ConditionFacts(node: 3, isDiskFull: true).conditions
        cluster.conditions += cluster.nodes.compactMap(\.condition)
        #expect(codes(standby(), cluster) == ["quarantined", "disk-full", "node-silent", "incomplete"])
    }

    @Test func `a condition stands against a promotion once, even if this release does not know it`() {
        var cluster = cluster
        let site = standby { $0.missingEntries = 4 }
        cluster.conditions = site.conditions + [Condition(id: "later", severity: .info, text: "It is new.")]
        #expect(codes(site, cluster) == ["standby-behind", "later"])
    }

    @Test func `what is missing is not called nothing where nobody counted it`() {
        var status = standby {
            $0.link = .connected
            $0.missingEntries = 2
            $0.missingBytes = 123
        }
        #expect(SiteDocument(status).lines.contains("standby lacks   2 changes, about 123 B without models"))
        status.missingBytes = nil
        #expect(SiteDocument(status).lines.contains("standby lacks   2 changes, size unknown"))
        status.role = .primary
        #expect(SiteDocument(status).lines.contains { $0.hasPrefix("headroom        none") })
        status.retentionHeadroomBytes = 5
        #expect(SiteDocument(status).lines.contains { $0.hasPrefix("headroom        5 B") })
    }

    @Test func `a promotion without its options suggests one whole command`() {
        let advice = SiteCommand.Promote.advice
        #expect(advice(standby()).hasSuffix("holdfast site promote --force --accept-loss 301"))
        #expect(advice(standby { $0.recoveryPointSeconds = nil }).hasSuffix("--force --accept-loss unknown"))
        #expect(advice(standby { $0.link = .connected }).hasSuffix("holdfast site switchover --endpoint p:1"))
    }

    @Test func `a recovery point is rounded up, never down`() {
        let shown = [0.05611222, 0.9991, 1.01, 10.1, 3_601].map(Report.loss)
        #expect(shown == ["57 ms", "1.0 s", "1.1 s", "11 s", "1 h 01 min"])
    }

    @Test func `a status leaves out what does not apply, and fits 80 columns`() {
        #expect(SiteDocument(standby { $0.role = .alone }).lines.count == 1)
        #expect(!SiteDocument(standby()).lines.joined().contains("limit"))
        let troubled = standby {
            $0.peer = (1...5).map { "node-\($0).far-away.example.org:7001" }
            $0.link = .diverged
            $0.recoveryPointSeconds = nil
            $0.copying = .init(model: "m@1", bytes: 91_600_000, fetchedBytes: 40_000_000)
        }
        let lines = Report.fitted(SiteDocument(troubled).lines, after: ["--endpoint", "s:1"]).split(separator: "\n")
        #expect(lines.contains("   holdfast site rejoin --endpoint s:1"))
        #expect(lines.allSatisfy { $0.count <= 80 })
        #expect(lines.contains("copying         m@1: 40.0 MB of at most 91.6 MB"))
    }

    @Test func `every objection has a sentence for people and a name for programs`() throws {
        let objections = standby {
            $0.link = .paused
            $0.recoveryPointSeconds = nil
            $0.lastDrill?.failure = "no room"
        }.objections(in: cluster)
        let document = ObjectionsDocument(objections, standby { $0.recoveryPointSeconds = nil })
        #expect(document.lines.count == 4 && document.lines.allSatisfy { $0.hasPrefix("- ") })
        let parsed = try object(JSON.text(document))
        #expect(parsed["recoveryPointSeconds"] is NSNull)
        let listed = try #require(parsed["objections"] as? [[String: String]])
        #expect(listed.map { $0["id"] } == ["primary-answers", "site-paused", "loss-unknown", "site-drill-failed"])
    }

    @Test func `what a verification found is said loudly, and only then`() {
        var found = SiteVerification(
            revision: 9, agreement: .equal, silence: "", firstRevision: 1, revisionsChecked: 9, wrongReason: "",
            chunks: 4, chunksChecked: 4, badChunks: [])
        #expect(found.isSound)
        #expect(
            SiteVerificationDocument.lines(found) == [
                "Both sites have the same history up to revision 9.",
                "The data of revisions 1 to 9 is undamaged.", "Read 4 of 4 parts of models, and found no damage.",
            ])
        found.agreement = .unknown
        #expect(found.isSound, "nothing is known against it")
        found.agreement = .different
        #expect(!found.isSound && SiteVerificationDocument.lines(found)[0].hasPrefix("FAILED"))
        found.agreement = .equal
        found.wrongRevision = 3
        #expect(!found.isSound && SiteVerificationDocument.lines(found)[1].contains("FAILED: Revision 3"))
        found.wrongRevision = nil
        found.badChunks = ["ab"]
        #expect(!found.isSound && SiteVerificationDocument.lines(found).last == "  ab")
    }

    @Test func `a drill says what came of it`() throws {
        let passed = DrillDocument(try #require(standby().lastDrill))
        #expect(
            passed.lines == [
                "The drill passed on node 2, at revision 8.",
                "A copy of the node took a write after 1.5 s. It checked 3 parts of models.",
            ])
        let failed = DrillDocument(
            SiteDrillResult(SiteDrill(begun: 0, milliseconds: 20, node: 2, revision: 8, failure: "no room", chunks: 0)))
        #expect(failed.lines == ["The drill FAILED on node 2, at revision 8.", "no room"])
    }
}
