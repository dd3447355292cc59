@testable import ChunkReplication

import NIOCore
import ReplicaCore
import TestSupport
import Testing

/// After a publish, a node checks only the new version and those that lacked chunks.
@Suite(.serialized) struct SurveyGrowthTests {
    /// No regular look comes in between.
    private func cluster() throws -> ChunkCluster {
        var options = ChunkCluster.quietOptions
        options.lookMilliseconds = 3_600_000
        return try ChunkCluster(options: options)
    }

    /// Publishes on the word of nodes 1 and 2, so that only the look after the publish reads rows at node 3.
    private func publish(_ material: Material, in cluster: ChunkCluster) async throws -> UInt64 {
        let publication = Publication(
            upload: material.upload, name: "m", version: nil, root: material.root, bytes: material.totals.bytes,
            chunks: UInt64(material.ids.count), files: 1,
            durableOn: [1, 2].map { .init(node: $0, incarnation: Incarnation($0, 77)) })
        try await cluster.propose(.publish(publication))
        return try cluster.replica(1).revision
    }

    private func waitUntilComplete(_ revision: UInt64, _ cluster: ChunkCluster) async throws {
        try await eventually("the cluster knows that all are complete") {
            try cluster.nodes.allSatisfy { try cluster.replica(1).completeness(of: $0) == revision }
        }
    }

    /// Begins the upload, and puts its chunks on the disks of these nodes without telling anybody.
    private func place(_ material: Material, at nodes: [UInt64], in cluster: ChunkCluster) async throws {
        try await cluster.begin(material)
        for node in nodes {
            for (id, bytes) in zip(material.ids, material.chunks) {
                _ = try bytes.withUnsafeReadableBytes {
                    try cluster.replica(node).store.write(id, $0, isVerified: true)
                }
            }
        }
    }

    @Test func `a publish costs a node as many rows with 100 versions as with 5`() async throws {
        let cluster = try cluster()
        var material = try Material.model(seed: 61, count: 1)
        var costs: [Int] = []
        for number in 1...100 as ClosedRange<UInt64> {
            material.upload = UploadID(61, number)
            try await place(material, at: number == 1 ? cluster.nodes : [], in: cluster)
            let before = try cluster.replica(3).rowsRead.value
            try await waitUntilComplete(publish(material, in: cluster), cluster)
            costs.append(try cluster.replica(3).rowsRead.value - before)
        }
        #expect(costs[4] > 0 && costs[99] == costs[4], "\(costs)")
        let before = try cluster.replica(1).rowsRead.value
        try await cluster.chunks(1).sweeper.expire()
        #expect(try cluster.replica(1).rowsRead.value == before, "the open uploads are in memory")
        await cluster.stop()
    }

    @Test func `a later publish does not hide a version that is missing`() async throws {
        let cluster = try cluster()
        let (missing, later) = (try Material.model(seed: 62, count: 2), try Material.model(seed: 63, count: 2))
        cluster.state.withLock { $0.spoilt = [1: [missing.ids[0]], 2: [missing.ids[0]]] }
        try await place(missing, at: [1, 2], in: cluster)
        let first = try await publish(missing, in: cluster)
        try await eventually("node 3 knows what it lacks") { try cluster.chunks(3).completeness.missingBytes > 0 }
        try await place(later, at: [1, 2], in: cluster)
        let second = try await publish(later, in: cluster)
        try await eventually("node 3 has the later version") { try cluster.count(later, at: 3) == later.ids.count }
        #expect(try cluster.chunks(3).completeness.through < first)
        #expect(try cluster.replica(1).completeness(of: 3) ?? 0 < first)
        cluster.state.withLock { $0.spoilt = [:] }
        try await waitUntilComplete(second, cluster)
        #expect(try cluster.count(missing, at: 3) == missing.ids.count)
        await cluster.stop()
    }

    @Test func `a look that fails does not lose the new version`() async throws {
        let cluster = try cluster()
        let (first, second) = (try Material.model(seed: 64, count: 2), try Material.model(seed: 65, count: 2))
        try await place(first, at: cluster.nodes, in: cluster)
        try await waitUntilComplete(publish(first, in: cluster), cluster)
        try await place(second, at: [1, 2], in: cluster)
        try cluster.replica(3).set(failsReads: true)
        let revision = try await publish(second, in: cluster)
        // Looks take turns. So after this one, some look has taken the new version and has failed.
        #expect(await failure { try await cluster.chunks(3).look(since: .now()) } != nil)
        try cluster.replica(3).set(failsReads: false)
        try await waitUntilComplete(revision, cluster)
        #expect(try cluster.count(second, at: 3) == second.ids.count)
        await cluster.stop()
    }
}
