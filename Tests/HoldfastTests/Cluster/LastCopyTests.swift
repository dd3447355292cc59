import Foundation
import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

extension TestCluster {
    /// Removes every chunk file of a running member, as an operator might by mistake, or a failing file system.
    func removeChunkFiles(of id: UInt64) throws {
        let root = "\(directory(id))/chunks"
        for path in try FileManager.default.subpathsOfDirectory(atPath: root)
        where path.split(separator: "/").last.map({ $0.utf8.count == 62 }) ?? false {
            try FileManager.default.removeItem(atPath: "\(root)/\(path)")
        }
    }
}

extension ClusterTests {
    /// The last copy of a chunk cannot be removed. Nodes notice if a chunk is missing.
    @Suite struct LastCopy {
        @Test func `the only member with a model's bytes leaves when the others have them again`() async throws {
            try await withCluster { cluster in
                let source = try cluster.scratch.model("m", seed: 61)
                let client = try await cluster.client()
                _ = try await client.push(source, as: "m")
                try await cluster.waitComplete()
                let last = try await cluster.follower()
                for id in cluster.ids where id != last { try cluster.removeChunkFiles(of: id) }
                try await client.removeMember(last)
                try await cluster.stop(last)
                let target = cluster.scratch("pulled")
                _ = try await client.pull(ModelReference(name: "m"), into: target)
                try expectSameFiles(source, target)
            }
        }

        enum Departure: CaseIterable { case learner, voter, replacedVoter }

        @Test(arguments: Departure.allCases)
        func `a corrupted copy is repaired before the only other one leaves`(_ departure: Departure) async throws {
            try await withElasticCluster { cluster in
                let source = try cluster.base.scratch.model("m", seed: 63)
                let client = try await cluster.base.client([1])
                _ = try await client.push(source, as: "m")
                try await cluster.start(joining: 2)
                try await client.addLearner(2, endpoint: cluster.endpoint(2))
                if departure == .voter { try await client.promote(2) }
                try await eventually("the new node has the model") {
                    try cluster.base.chunkFiles(2) == cluster.base.chunkFiles(1)
                }
                let (staying, leaving): (UInt64, UInt64) = departure == .replacedVoter ? (2, 1) : (1, 2)
                try cluster.base.damageChunks(staying)
                if departure == .replacedVoter {
                    try await client.replaceMember(1, with: 2, endpoint: cluster.endpoint(2))
                } else {
                    try await client.removeMember(2)
                }
                try await cluster.stop(leaving)
                let target = cluster.base.scratch("pulled")
                _ = try await cluster.node(staying).store.pull(ModelReference(name: "m"), into: target)
                try expectSameFiles(source, target)
            }
        }

        @Test func `a scrub that is asked for again finds damage in what it has already read`() async throws {
            try await withCluster(configure: { $0.scrubBytesPerSecond = 1_000_000 }) { cluster in
                let client = try await cluster.client()
                _ = try await client.push(try cluster.scratch.model("m", seed: 64, tensors: 3, bytes: 1 << 20), as: "m")
                try await cluster.waitComplete()
                let id = try await cluster.follower()
                try await client.scrub(id)
                try await eventually("the scrub has read weights") {
                    try await client.scrubResult(of: id).bytes >= 1 << 20
                }
                try cluster.damageChunks(id)
                try await client.scrub(id)
                try await eventually("the scrub has ended") { try await !client.scrubResult(of: id).isRunning }
                let ended = try await client.scrubResult(of: id).ended
                try await client.scrub(id)
                try await eventually("another one has ended") { try await client.scrubResult(of: id).ended > ended }
                #expect(try await client.scrubResult(of: id).badChunks == 0)
            }
        }

        @Test func `a scrub fetches what is missing`() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                _ = try await client.push(try cluster.scratch.model("m", seed: 62), as: "m")
                try await cluster.waitComplete()
                let id = try await cluster.follower()
                let count = try cluster.chunkFiles(id)
                try cluster.removeChunkFiles(of: id)
                try await client.scrub(id)
                try await eventually("the scrub has ended") { try await client.scrubResult(of: id).ended == 1 }
                let result = try await client.scrubResult(of: id)
                #expect(result.lackingChunks == 0 && result.missingChunks <= UInt64(count))
                #expect(try cluster.chunkFiles(id) == count)
            }
        }
    }
}
