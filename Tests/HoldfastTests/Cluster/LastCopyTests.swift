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
