import Synchronization
import TestSupport
import Testing

@testable import ModelFiles

@Suite struct DifferenceTests {
    private let plane = MemoryPlane()

    private func model(_ files: [String: [UInt8]]) async throws -> Model {
        let scratch = try ScratchDirectory()
        for (path, bytes) in files { try scratch.write(path, bytes) }
        return try await Model.load(try await Pusher.push(scratch.path, as: "m", plane: plane).model, from: plane)
    }

    @Test func `only tensors with other values have changed, whatever chunk or file they are in`() async throws {
        let old = try await model([
            "same": [1], "gone": [2],
            "a.safetensors": safetensors([
                ("out", [1]), ("kept", [2, 3]), ("moved", [4]), ("w", [5, 6, 7]), ("grown", [8]),
            ]),
        ])
        let new = try await model([
            "same": [1], "a.safetensors": safetensors([("kept", [2, 3]), ("w", [0, 6, 0]), ("grown", [8, 8])]),
            "b.safetensors": safetensors([("in", [9]), ("moved", [4])]),
        ])
        let found = try await old.difference(to: new)
        #expect(found.files.map(\.path) == ["a.safetensors", "b.safetensors", "gone"])
        try #require(found.tensors.map(\.name) == ["grown", "in", "out", "w"])
        #expect(found.tensors.map(\.changedBytes) == [nil, nil, nil, 2])
        #expect(found.tensors[1].before == nil && found.tensors[2].after == nil)
    }

    @Test func `shared chunks are not read, and equal names are told apart by their files`() async throws {
        let large = [UInt8](repeating: 1, count: 4 << 20)
        let twin = safetensors([("w", [1])])
        let old = try await model(["a.safetensors": twin, "b.safetensors": safetensors([("w", large + [1, 2])])])
        let new = try await model(["a.safetensors": twin, "b.safetensors": safetensors([("w", large + [1, 3])])])
        plane.state.withLock { $0.reads = 0 }
        let found = try await old.difference(to: new)
        #expect(found.tensors.map(\.changedBytes) == [1] && found.newBytes == 2)
        #expect(plane.state.withLock { $0.reads } == 2)
    }
}
