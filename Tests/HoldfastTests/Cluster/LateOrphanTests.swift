import Foundation
import RaftCore
import ReplicaCore
import Storage
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    /// A node returns with writes that the others lack, after a compaction or a change of the members.
    @Suite struct LateOrphanTests {
        /// Runs `write` on two nodes. Then one stays down with those writes, and the other gets its old disk back.
        private func part(_ cluster: TestCluster, write: (Store) async throws -> Void) async throws
            -> (holder: UInt64, others: [UInt64], rest: Store)
        {
            let client = try await cluster.client()
            try await waitForNewestFeatures(cluster)
            // If the lost writes had a new authority, the holder would trust no member that joins later.
            try await eventually("the cluster has its own authority") {
                try cluster.running.allSatisfy {
                    try cluster.node($0).member?.state.now.replicated.trust?.isShared == false
                }
            }
            for number in 0..<10 { try await client.put(Key("k\(number)"), "both") }
            try await cluster.agree()
            let (holder, copied, away) = try await cluster.copyOneAndGoOnInTwo()
            try await write(client)
            try await cluster.agree()
            for id in cluster.running { try await cluster.stop(id) }
            try cluster.setBack(copied, to: "copy")
            for id in [copied, away] { try await cluster.start(id) }
            let rest = try await cluster.client([copied, away])
            for number in 0..<5 { try await rest.put(Key("other\(number)"), "new") }
            return (holder, [copied, away], rest)
        }

        private func waitForNewestFeatures(_ cluster: TestCluster) async throws {
            try await eventually("the feature version has risen") {
                try cluster.running.allSatisfy {
                    try cluster.node($0).member?.state.now.featureVersion == FeatureVersion.known
                }
            }
        }

        private func acknowledge(_ count: Int, _ store: Store) async throws {
            for number in 0..<count { try await store.put(Key("lost\(number)"), "acknowledged") }
        }

        private func waitForQuarantine(_ node: UInt64, _ cluster: TestCluster) async throws {
            try await eventually("node \(node) knows that the others lack its writes") {
                try cluster.node(node).member?.stores.directory.quarantineMark?.cause == .history
            }
        }

        private func waitForDecision(of node: UInt64, _ cluster: TestCluster) async throws {
            try await eventually("node \(node) has decided about a state snapshot") {
                let installed = try await cluster.figure("snapshots_installed", at: node) ?? 0
                let failed = try await cluster.figure("snapshots_failed", at: node) ?? 0
                return installed + failed > 0
            }
        }

        @Test(arguments: [false, true])
        func `a returning node that wins an election does not overwrite the others`(_ isFeedCompacted: Bool)
            async throws
        {
            try await withCluster(configure: Snapshots.impatient) { cluster in
                let (holder, others, rest) = try await part(cluster) { client in
                    // Into a later term than the others will reach.
                    for turn in 0..<14 { try await client.transferLeadership(to: cluster.running[turn % 2]) }
                    try await acknowledge(200, client)
                    if isFeedCompacted { try await client.compact(through: 200) }
                    try await cluster.compacted(past: 80)
                }
                try await cluster.agree()
                let (copied, away) = (others[0], others[1])
                // Only two nodes run, and the holder has the later term, so it wins the election.
                try await cluster.stop(copied)
                try await cluster.start(holder)
                try await waitForDecision(of: away, cluster)
                try await cluster.start(copied)
                try await waitForQuarantine(holder, cluster)
                try await rest.put("afterwards", "new")
                for id in others { #expect(try await cluster.store(id).text("other4", consistency: .stale) == "new") }
            }
        }

        @Test func `a node keeps such writes after the others have compacted their log and their history`() async throws
        {
            try await withCluster(configure: Snapshots.impatient) { cluster in
                let (holder, _, rest) = try await part(cluster) { try await acknowledge(20, $0) }
                for number in 5..<250 { try await rest.put(Key("other\(number)"), "new") }
                try await rest.compact(through: 250)
                try await cluster.compacted(past: 120)
                try await cluster.start(holder)
                #expect(await refusal { _ = try await rest.removeMember(holder) }?.code == .preconditionFailed)
                try await waitForQuarantine(holder, cluster)
                #expect(try await rest.nodeOrphans(of: holder).suffix(20).map(\.revision) == Array(11...30))
            }
        }

        @Test func `a node that is only far behind catches up from a leader that missed its last term`() async throws {
            try await withCluster(configure: Snapshots.impatient) { cluster in
                try await waitForNewestFeatures(cluster)
                let absent = try await cluster.leader()
                try await cluster.stop(absent)
                let (behind, third) = (cluster.running[0], cluster.running[1])
                try await acknowledge(100, cluster.client([behind, third]))
                try await cluster.agree()
                for id in [behind, third] { try await cluster.stop(id) }
                for id in [absent, third] { try await cluster.start(id) }
                let rest = try await cluster.client([absent, third])
                for number in 0..<250 { try await rest.put(Key("other\(number)"), "new") }
                try await rest.compact(through: 340)
                try await cluster.compacted(past: 220)
                try await cluster.agree()
                try await cluster.stop(third)
                try await cluster.start(behind)
                try await cluster.client([absent, behind]).put("afterwards", "new")
                try await cluster.agree()
                #expect(try await cluster.store(behind).text("other249", consistency: .stale) == "new")
            }
        }

        @Test func `a node that has compacted such writes gives no list that lacks them`() async throws {
            try await withCluster { cluster in
                let (holder, _, rest) = try await part(cluster) { client in
                    try await acknowledge(20, client)
                    try await client.compact(through: 25)
                }
                try await cluster.start(holder)
                try await waitForQuarantine(holder, cluster)
                let error = await refusal { _ = try await rest.nodeOrphans(of: holder) }
                #expect(error?.code == .preconditionFailed && error?.message.contains("cluster recover") == true)
                #expect(await refusal { _ = try await rest.removeMember(holder) }?.code == .preconditionFailed)
                try await rest.settleNodeOrphans(of: holder, allowingLoss: true)
            }
        }

        @Test func `the list has every such write after the others have compacted their history`() async throws {
            try await withCluster { cluster in
                let (holder, _, rest) = try await part(cluster) { try await acknowledge(20, $0) }
                for number in 5..<40 { try await rest.put(Key("other\(number)"), "new") }
                try await rest.compact(through: 45)
                try await cluster.agree()
                try await cluster.start(holder)
                try await waitForQuarantine(holder, cluster)
                #expect(try await rest.nodeOrphans(of: holder).suffix(20).map(\.revision) == Array(11...30))
            }
        }

        @Test func `a node finds such writes after the others have replaced a member`() async throws {
            let elastic = try ElasticCluster(founders: 3)
            do {
                let cluster = elastic.base
                try await cluster.start()
                let (holder, others, rest) = try await part(cluster) { try await acknowledge(20, $0) }
                let place = "127.0.0.1:\(try freePorts(1)[0])"
                try await elastic.format(joining: 4, at: place, from: try elastic.endpoint(others[1]))
                try await elastic.restart(4)
                try await rest.replaceMember(others[0], with: 4, endpoint: place)
                try await cluster.stop(others[0])
                try await cluster.start(holder)
                try await waitForQuarantine(holder, cluster)
                #expect(try await rest.nodeOrphans(of: holder).map(\.revision) == Array(11...30))
                #expect(await refusal { _ = try await rest.removeMember(holder) }?.code == .preconditionFailed)
            } catch {
                await elastic.stop()
                throw error
            }
            await elastic.stop()
        }
    }
}
