import Foundation
import Glibc
import Storage
import TestSupport
import Testing

@testable import Holdfast

extension TestCluster {
    /// Copies a member's directory as it is now. If the member runs, its files are from different moments, and some
    /// disappear before they are read.
    func copyDirectory(_ id: UInt64, as name: String) throws {
        try copy(directory(id), to: scratch(name))
    }

    private func copy(_ from: String, to target: String) throws {
        try FileManager.default.createDirectory(atPath: target, withIntermediateDirectories: true)
        for name in try FileManager.default.contentsOfDirectory(atPath: from).sorted() {
            var isDirectory: ObjCBool = false
            guard FileManager.default.fileExists(atPath: "\(from)/\(name)", isDirectory: &isDirectory) else { continue }
            if isDirectory.boolValue {
                try copy("\(from)/\(name)", to: "\(target)/\(name)")
            } else if let bytes = FileManager.default.contents(atPath: "\(from)/\(name)") {
                try bytes.write(to: URL(fileURLWithPath: "\(target)/\(name)"))
            }
        }
    }

    /// Replaces a stopped member's directory by a copy.
    func setBack(_ id: UInt64, to name: String) throws {
        try FileManager.default.removeItem(atPath: directory(id))
        try copy(scratch(name), to: directory(id))
    }

    /// Stops all members but the leader, copies the disk of one of them as "copy", and starts that one again. So only these two
    /// get the writes that come next.
    func copyOneAndGoOnInTwo() async throws -> (leader: UInt64, copied: UInt64, away: UInt64) {
        let leader = try await leader()
        let others = running.filter { $0 != leader }
        for id in others { try await stop(id) }
        try copyDirectory(others[0], as: "copy")
        try await start(others[0])
        return (leader, others[0], others[1])
    }

    /// Waits until the member has its vote and no repair is under way.
    func votes(_ id: UInt64) async throws {
        try await eventually("node \(id) has its vote") {
            try await self.store(id).metrics().contains("holdfast_vote_withheld 0")
        }
    }
}

extension ClusterTests {
    /// An older copy of its own disk is put back under one of three members.
    @Suite struct SetBackTests {
        private func write(_ numbers: Range<Int>, _ store: Store) async throws {
            for number in numbers { try await store.put(Key("k\(number)"), "v\(number)") }
        }

        private func expect(_ numbers: Range<Int>, _ cluster: TestCluster) async throws {
            for id in cluster.running {
                let store = try await cluster.client([id])
                let listed = try await store.list(.prefix("k")).keys
                let values = Dictionary(uniqueKeysWithValues: listed.map { ($0.key, $0.value) })
                for number in numbers {
                    #expect(values[Key("k\(number)")] == Array("v\(number)".utf8), "at node \(id)")
                }
                // A get may be answered from memory, so it is asked too.
                for number in stride(from: numbers.upperBound - 1, through: numbers.lowerBound, by: -10) {
                    #expect(try await store.text(Key("k\(number)")) == "v\(number)", "at node \(id)")
                }
            }
        }

        private func repairs(_ id: UInt64, _ cluster: TestCluster) async throws -> Bool {
            try await cluster.store(id).metrics().contains("holdfast_log_repairs_total 1")
        }

        @Test func aMemberThatReturnsWithLessUnderTheSameLeaderIsRepaired() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                try await write(0..<20, client)
                try await cluster.agree()
                let victim = try await cluster.follower()
                try await cluster.stop(victim)
                try cluster.copyDirectory(victim, as: "copy")
                try await cluster.start(victim)
                try await write(20..<60, client)
                try await cluster.agree()
                try await cluster.stop(victim)
                try cluster.setBack(victim, to: "copy")
                try await cluster.start(victim)
                try await cluster.agree()
                try await cluster.votes(victim)
                #expect(try await repairs(victim, cluster), "nobody noticed")
                try await expect(0..<60, cluster)
                // The others need this member's vote to elect another leader.
                let leader = try await cluster.leader()
                try await cluster.stop(leader)
                try await write(60..<61, client)
                try await cluster.start(leader)
                try await cluster.agree()
            }
        }

        @Test func aNodeThatIsReadyHasHeardWhatItLacks() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                try await write(0..<20, client)
                try await cluster.agree()
                let (leader, copied, away) = try await cluster.copyOneAndGoOnInTwo()
                // The third one is away: the leader alone knows what the other one acknowledges.
                try await write(20..<60, client)
                try await cluster.stop(copied)
                try cluster.setBack(copied, to: "copy")
                try await cluster.start(copied)
                try await cluster.node(copied).ready()
                // Whoever restarts one node after another goes on now.
                let metrics = try await cluster.store(copied).metrics()
                #expect(
                    metrics.contains("holdfast_vote_withheld 1") || metrics.contains("holdfast_log_repairs_total 1"),
                    "nobody told it")
                try await cluster.stop(leader)
                try await cluster.start(away)
                try await cluster.start(leader)
                try await cluster.agree()
                try await expect(0..<60, cluster)
            }
        }

        @Test func aNodeIsReadyWhileAnotherOneIsAway() async throws {
            try await withCluster { cluster in
                let (away, next) = (try await cluster.follower(), try await cluster.leader())
                try await cluster.stop(away)
                try await cluster.stop(next)
                try await cluster.start(next)
                try await cluster.node(next).ready()
                let client = try await cluster.client()
                try await client.put("k", "v")
                try await eventually("its vote counts") {
                    try await cluster.statuses().allSatisfy { !$0.voteWithheld }
                }
            }
        }

        @Test func aNodeIsCompleteOnlyOnceAQuorumHasTheSameHistory() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                try await client.put("k", "v")
                try await cluster.agree()
                let (first, others) = (cluster.ids[0], cluster.ids[1...])
                for id in cluster.ids { try await cluster.stop(id) }
                try await cluster.start(first)
                func status() async throws -> ClusterStatus.Node {
                    try #require(try await cluster.statuses().first { $0.id == first })
                }
                try await eventually("it has found every published chunk") {
                    let node = try await status()
                    return node.revision > 0 && node.completeRevision == node.revision
                }
                #expect(try await !status().complete, "nobody could say whether its history is the others'")
                for id in others { try await cluster.start(id) }
                try await eventually("it is complete") { try await status().complete }
            }
        }

        @Test func whatOnlyOneOtherHasSurvivesARestartOfAll() async throws {
            // An election takes three seconds here. By then, all nodes run again.
            try await withCluster(configure: { $0.electionMilliseconds = 3_000 }) { cluster in
                let client = try await cluster.client(timeoutMilliseconds: 60_000)
                try await write(0..<20, client)
                try await cluster.agree()
                let (leader, copied, away) = try await cluster.copyOneAndGoOnInTwo()
                // The third node is stopped and knows nothing of these writes.
                try await write(20..<60, client)
                for id in cluster.running { try await cluster.stop(id) }
                try cluster.setBack(copied, to: "copy")
                for id in [away, copied, leader] { try await cluster.start(id) }
                try await cluster.agree()
                try await expect(0..<60, cluster)
                try await cluster.votes(copied)
                #expect(try await repairs(copied, cluster), "nobody noticed")
            }
        }

        @Test func aCopyOfARunningMemberIsRepairedToo() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                try await write(0..<20, client)
                try await cluster.agree()
                let victim = try await cluster.follower()
                let writes = Task { try await write(20..<400, client) }
                try cluster.copyDirectory(victim, as: "copy")
                // This begins a new term. Some files of the copy may not know it.
                try await client.transferLeadership(to: victim)
                try cluster.copyDirectory(victim, as: "later")
                try await writes.value
                let next = try #require(cluster.running.first { $0 != victim })
                try await client.transferLeadership(to: next)
                try await cluster.agree()
                try await cluster.stop(victim)
                // The member gets the log of the first copy and the rows of the second.
                try cluster.setBack(victim, to: "later")
                try FileManager.default.removeItem(atPath: cluster.directory(victim) + "/log")
                try FileManager.default.copyItem(
                    atPath: cluster.scratch("copy") + "/log", toPath: cluster.directory(victim) + "/log")
                try await cluster.start(victim)
                try await cluster.agree()
                try await cluster.votes(victim)
                try await expect(0..<400, cluster)
            }
        }
    }
}
