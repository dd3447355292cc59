import Foundation
import RaftCore
import ReplicaCore
import Storage
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    /// A quorum acknowledged these writes, and all but one of its members have lost them.
    @Suite struct NodeOrphanTests {
        /// The others went on with more writes than they had lost, or with fewer and in an earlier term.
        @Test(arguments: [40, 3])
        func aNodeWithWritesThatTheOthersLackKeepsThemUntilTheyAreExported(_ newer: Int) async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                for number in 0..<10 { try await client.put(Key("k\(number)"), "both") }
                try await cluster.agree()
                let (holder, copied, away) = try await cluster.copyOneAndGoOnInTwo()
                let others = [copied, away]
                // A campaign raises the term by 2¹⁵ on average, and by 2¹⁶ at most.
                for _ in 0..<(newer < 20 ? 4 : 0) {
                    for id in [copied, holder] { try await client.transferLeadership(to: id) }
                }
                for number in 10..<30 { try await client.put(Key("k\(number)"), "acknowledged") }
                for id in cluster.running { try await cluster.stop(id) }
                // All nodes that knew of the writes are down, and one of them loses them. The other two go on.
                try cluster.setBack(copied, to: "copy")
                for id in others { try await cluster.start(id) }
                let rest = try await cluster.client(others)
                #expect(try await rest.text("k29") == nil)
                for number in 0..<newer { try await rest.put(Key("other\(number)"), "new") }

                try await cluster.start(holder)
                // At once, before it has compared itself with the others.
                let haste = await refusal { _ = try await rest.removeMember(holder) }
                #expect(haste?.message.contains("cluster orphans export \(holder)") == true, "\(haste?.message ?? "")")
                let own = try await cluster.client([holder], timeoutMilliseconds: 2_000)
                try await eventually("node \(holder) says what to do") {
                    let status = try #require(try await cluster.statuses().first { $0.id == holder })
                    #expect(!status.complete, "nobody knows yet whether the others have what it has")
                    do {
                        _ = try await own.get("k29", consistency: .stale)
                        return false
                    } catch let error as HoldfastError {
                        return error.message.contains("cluster orphans export \(holder)")
                    }
                }
                // A comparison of the feeds may end later, and must not change the advice.
                await (try #require(try cluster.node(holder).member)).quarantine
                    .enterDiffering(at: 30, own: .zero, right: Digest(1, 2, 3, 4))
                let advice = await refusal { _ = try await own.get("k29", consistency: .stale) }
                #expect(advice?.message.contains("cluster orphans export") == true, "\(advice?.message ?? "")")
                #expect(await refusal { try await rest.rebuild(holder) }?.code == .preconditionFailed)
                // The nodes record this a moment after they have heard it.
                try await eventually("the others know") {
                    try others.allSatisfy { other in
                        let path = cluster.directory(other) + "/remembered"
                        return try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
                            .contains { $0.hasPrefix("\(holder)=") && $0.hasSuffix(" 1") }
                    }
                }
                let removal = await refusal { _ = try await rest.removeMember(holder) }
                #expect(
                    removal?.message.contains("cluster orphans export \(holder)") == true,
                    "\(removal?.message ?? "")")

                var orphans: [SiteOrphan] = []
                while true {
                    let page = try await rest.nodeOrphans(of: holder, after: orphans.last)
                    guard !page.isEmpty else { break }
                    orphans += page
                }
                let kept = orphans.flatMap(\.changes).compactMap { change -> String? in
                    if case .put(let key, let value) = change, value == Array("acknowledged".utf8) {
                        "\(key)"
                    } else {
                        nil
                    }
                }
                #expect(kept == (10..<30).map { "k\($0)" })
                #expect(try await rest.nodeOrphans(of: copied).isEmpty)
                #expect(await refusal { try await rest.settleNodeOrphans(of: copied) }?.code == .notFound)

                // The node stays quarantined after a restart, until somebody has exported its writes or given them up.
                try await cluster.stop(holder)
                try await cluster.start(holder)
                #expect(try await rest.nodeOrphans(of: holder).count == min(orphans.count, 64))
                // If that cannot be recorded, nothing has changed.
                let renewal = cluster.directory(holder) + "/repair-renewal"
                try FileManager.default.createDirectory(atPath: renewal + "/full", withIntermediateDirectories: true)
                let unasked = await refusal { try await rest.settleNodeOrphans(of: holder) }
                #expect(unasked?.losses?.contains("the value of the key 'k10'") == true)
                let unrecorded = await refusal { try await rest.settleNodeOrphans(of: holder, allowingLoss: true) }
                #expect(unrecorded?.code == .resourceExhausted)
                #expect(try await rest.nodeOrphans(of: holder).count == min(orphans.count, 64))
                try FileManager.default.removeItem(atPath: renewal)
                try await rest.settleNodeOrphans(of: holder, allowingLoss: true)
                try await cluster.stop(holder)
                try await expectRecovered(from: cluster, holder)
                try await cluster.start(holder)
                try await cluster.agree()
                try await cluster.votes(holder)
                #expect(try await own.text(Key("other\(newer - 1)")) == "new")
                #expect(try await own.text("k29") == nil)
            }
        }

        /// A cluster that is made of a copy of the node serves the writes that only the node has.
        private func expectRecovered(from cluster: TestCluster, _ holder: UInt64) async throws {
            let copy = cluster.scratch("recovered")
            try copyDataDirectory(cluster.directory(holder), to: copy)
            _ = try await HoldfastNode.recover(directory: copy, logger: quiet)
            let node = try HoldfastNode(NodeConfiguration(.member(directory: copy)), logger: quiet)
            try await node.start()
            let found = try? await node.store.text("k29")
            await node.stop()
            #expect(found == "acknowledged")
        }

        /// Leaves one node down with 20 writes that the others lack. Their logs no longer reach back to these writes.
        private func goOnPastCompaction(_ cluster: TestCluster) async throws -> (holder: UInt64, others: [UInt64]) {
            let client = try await cluster.client()
            for number in 0..<10 { try await client.put(Key("k\(number)"), "both") }
            try await cluster.agree()
            let (holder, copied, away) = try await cluster.copyOneAndGoOnInTwo()
            let others = [copied, away]
            for number in 10..<30 { try await client.put(Key("k\(number)"), "acknowledged") }
            let had = try await cluster.applied(holder)
            for id in cluster.running { try await cluster.stop(id) }
            try cluster.setBack(copied, to: "copy")
            for id in others { try await cluster.start(id) }
            let rest = try await cluster.client(others)
            // Into a later term than that of the lost writes: else the node that has them would lead, and take no snapshot.
            for id in 0..<12 { try await rest.transferLeadership(to: others[id % 2]) }
            for number in 0..<200 { try await rest.put(Key("other\(number)"), "new") }
            try await cluster.compacted(past: had)
            try await cluster.agree()
            return (holder, others)
        }

        @Test func `a node that has just returned with them cannot be removed, also after a compaction`() async throws {
            try await withCluster(configure: Snapshots.impatient) { cluster in
                let (holder, others) = try await goOnPastCompaction(cluster)
                let rest = try await cluster.client(others)
                try await cluster.start(holder)
                let haste = await refusal { _ = try await rest.removeMember(holder) }
                #expect(haste?.message.contains("cluster orphans export \(holder)") == true, "\(haste?.message ?? "")")
            }
        }

        @Test func aStateSnapshotDoesNotReplaceThemWhileOnlyOneOtherAnswers() async throws {
            try await withCluster(configure: Snapshots.impatient) { cluster in
                let (holder, others) = try await goOnPastCompaction(cluster)
                let away = others[1]
                let rest = try await cluster.client(others)

                // One of those that went on is away. The other one leads with the vote of the node that has the writes.
                try await cluster.stop(away)
                try await cluster.start(holder)
                try await eventually("node \(holder) has decided about a state snapshot") {
                    let installed = try await cluster.figure("snapshots_installed", at: holder) ?? 0
                    let failed = try await cluster.figure("snapshots_failed", at: holder) ?? 0
                    return installed + failed > 0
                }
                #expect(try await cluster.store(holder).text("k29", consistency: .stale) == "acknowledged")
                let own = try cluster.store(holder)
                #expect(await refusal { _ = try await own.nodeOrphans(of: holder) }?.code == .unavailable)
                try await cluster.start(away)
                try await eventually("node \(holder) keeps them for an operator") {
                    do {
                        return try await rest.nodeOrphans(of: holder).count >= 20
                    } catch let error as HoldfastError where error.code == .unavailable {
                        return false
                    }
                }
            }
        }
    }
}

/// What a member concludes from where another one stands.
@Suite struct HistoryPositionTests {
    private static let own = Digest(1, 2, 3, 4)
    private static let other = Digest(5, 6, 7, 8)

    /// Whether a member has entry 100 of term 3. `there` is the asking member's term at the index of the last entry that this one has committed.
    private func holds(_ term: Term, _ last: EntryID, _ hash: Digest? = nil, there: Term? = nil) -> Bool? {
        HistoryPosition(term: term, committed: last, hash: hash)
            .holds(EntryID(term: 3, index: 100), hash: Self.own, there: there)
    }

    @Test
    func `a member lacks an entry if it has another one there, or committed later terms without it`() {
        #expect(holds(4, EntryID(term: 4, index: 200)) == false)
        #expect(holds(0, EntryID(term: 4, index: 80)) == false)
    }

    @Test
    func `a shorter log with another committed entry is of another history, whatever its term`() {
        #expect(holds(0, EntryID(term: 2, index: 80), there: 3) == false)
        #expect(holds(0, EntryID(term: 2, index: 80), there: 2) == nil, "it is behind")
        #expect(holds(0, EntryID(term: 3, index: 80)) == nil, "nobody knows")
    }

    @Test
    func `a member whose log is the same has every write, whatever its rows say`() {
        #expect(holds(3, EntryID(term: 4, index: 200), Self.other) == true)
        #expect(holds(0, EntryID(term: 3, index: 200), Self.other) == true)
    }

    @Test
    func `if the log no longer reaches back, the feed tells`() {
        #expect(holds(0, EntryID(term: 4, index: 200)) == nil)
        #expect(holds(0, EntryID(term: 4, index: 200), Self.own) == true)
        #expect(holds(0, EntryID(term: 4, index: 200), Self.other) == false)
    }
}
