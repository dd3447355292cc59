import HoldfastBase
import ReplicaCore
import Synchronization
import TestSupport
import Testing

@testable import ModelFiles

@Suite struct PushOrderTests {
    @Test func `a new upload reads files in turns, and one of an older release keeps its order`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 1)
        let files = [4_194_305, 0, 4_194_306, 5, 4_194_307, 6].map { random.noise($0) }
        for (index, bytes) in files.enumerated() { try scratch.write("\(index)", bytes) }
        func push(_ upload: String?) async throws -> (result: PushResult, lengths: [Int]) {
            let plane = MemoryPlane()
            let result = try await Pusher.push(scratch.path, as: "m", upload: upload, plane: plane)
            let model = try await Model.load(result.model, from: plane)
            #expect(model.files.map(\.sha256) == files.map { digest($0).hex })
            let state = plane.state.withLock { $0 }
            let ids = try #require(state.everAdded.values.first)
            return (result, (0..<8).compactMap { ids[$0] }.compactMap { state.chunks[$0]?.count })
        }
        let (new, old, whole) = (try await push(nil), try await push(String(repeating: "5", count: 32)), 4 << 20)
        #expect(old.lengths == [whole, 1, whole, 2, 5, whole, 3, 6])
        #expect(new.lengths == [whole, whole, 5, whole, 1, 2, 3, 6])
        #expect(try await push(new.result.upload).lengths == new.lengths)
        #expect(new.result.model.root == old.result.model.root)
    }
}
