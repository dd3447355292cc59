import NIOCore
import TestSupport
import Testing

@testable import Holdfast

@Suite struct VitalsTests {
    @Test(arguments: [1, 2]) func `the lowest limit of a cgroup and its parents counts`(version: Int) throws {
        let scratch = try ScratchDirectory()
        let first = [
            "proc/self/cgroup": "4:memory:/pod/node\n3:cpu,cpuacct:/pod/node\n0::/\n",
            // The container sees only its own part of the second tree.
            "proc/self/mountinfo": "1 0 0:1 / /m rw shared:1 - cgroup cgroup rw,memory\n"
                + "2 0 0:2 /pod/node /c rw - cgroup cgroup rw,cpu,cpuacct\n",
            "m/pod/node/memory.limit_in_bytes": "9223372036854771712\n", "m/pod/memory.limit_in_bytes": "4096\n",
            "c/cpu.cfs_quota_us": "150000\n", "c/cpu.cfs_period_us": "100000\n",
        ]
        let second = [
            "proc/self/cgroup": "0::/pod/node\n", "proc/self/mountinfo": "1 0 0:1 / /g rw - cgroup2 cgroup2 rw\n",
            "g/pod/node/memory.max": "max\n", "g/pod/memory.max": "4096\n",
            "g/pod/node/cpu.max": "150000 100000\n", "g/pod/cpu.max": "max 100000\n",
        ]
        try scratch.write("proc/self/status", Array("RssAnon:\t   2 kB\nCpus_allowed:\t00,0000000b\n".utf8))
        try scratch.write("proc/meminfo", Array("MemTotal:    8 kB\n".utf8))
        let bare = ProcessUse(root: scratch.path, processors: 8)
        for (name, text) in version == 1 ? first : second { try scratch.write(name, Array(text.utf8)) }
        let use = ProcessUse(root: scratch.path, processors: 8)
        let found = [bare, use].map { "\($0.memoryBytes) \($0.memoryBytesMax) \($0.processorsMax)" }
        #expect(found == ["2048 8192 3.0", "2048 4096 1.5"])
    }

    @Test func `a disk that fills steadily is a condition, and one push is none`() {
        func conditions(megabytesAt used: (Int) -> Int) -> Set<String> {
            var (history, found) = (VitalsHistory(), Set<String>())
            for point in 0..<500 {
                var vitals = NodeVitals(node: 1, timeMilliseconds: 0)
                vitals.diskFreeBytes = UInt64(100_000 - used(point)) << 20
                vitals.diskFullInSeconds = history.seconds(until: vitals.diskFreeBytes)
                history.add(vitals, at: .uptimeNanoseconds(UInt64(point) * 15_000_000_000))
                found.formUnion(history.conditions(at: "h:1", isStandby: false, isDiskFull: false).map(\.id))
            }
            return found
        }
        // Full in 4 hours; in 20 hours; and 80 GB within 20 minutes.
        let found = [
            conditions { $0 * 100 }, conditions { $0 * 20 }, conditions { min(max($0 - 250, 0), 80) * 1_000 },
        ]
        #expect(found == [["disk-filling"], [], []])
    }

    @Test func `the comparison blames a node, a link, or the whole cluster`() {
        typealias Change = (inout [UInt64: Latencies]) -> Void
        func found(nodes: UInt64 = 3, learning: Change = { _ in }, _ fault: Change) -> String {
            let members = Array(1...nodes)
            var comparison = PeerComparison(learningSamples: 5, electionSeconds: 0.3)
            for sample in 0..<60 {
                var heard: [UInt64: Latencies] = [:]
                for node in members {
                    let trips = members.map { Latencies.RoundTrip(node: $0, seconds: 0.001) }
                    heard[node] = Latencies(disk: 0.000_1, processor: 0.001, roundTrips: trips)
                }
                if sample < 5 { learning(&heard) } else { fault(&heard) }
                comparison.take(heard, removed: [])
            }
            return comparison.conditions(of: members, leader: 1, isPaused: false) { _ in "h:1" }
                .map { "\($0.id) \($0.node ?? 0)" }.joined(separator: ", ")
        }
        let slowDisk: Change = { $0[3]?.disk = 0.1 }
        let cases: [(found: String, wanted: String)] = [
            (found(slowDisk), "node-slow 3"),
            (found { $0[3]?.disk = 0.004 }, ""),
            (found(learning: slowDisk, slowDisk), ""),
            (found(learning: slowDisk) { _ in }, ""),
            (found { for node: UInt64 in 1...2 { $0[node]?.roundTrips[2].seconds = 0.1 } }, "node-slow 3"),
            (found { $0[1]?.roundTrips[2].seconds = 0.1 }, "link-slow 0"),
            (found(nodes: 2) { $0[1]?.roundTrips[1].seconds = 0.1 }, "link-slow 0"),
            (found { for node: UInt64 in 1...3 { $0[node]?.disk = 0.6 } }, "cluster-slow 0"),
            (
                found { for node: UInt64 in 1...3 { $0[node] = Latencies(disk: node == 3 ? 0.1 : 0, processor: 0.1) } },
                ""
            ),
        ]
        #expect(cases.map { $0.found } == cases.map { $0.wanted })
    }
}
