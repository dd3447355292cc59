import Testing

@testable import ModelFiles

@Suite struct ChunkPairsTests {
    /// Makes a file whose first chunk is its header. Each tensor follows, in chunks of the given lengths.
    private func file(_ path: String, header: UInt32 = 9, _ tensors: KeyValuePairs<String, [UInt32]>) -> FileLayout {
        var layout = FileLayout(
            path: path, bytes: UInt64(header), kind: .plain, tensors: [], notes: [], chunks: [header])
        for (name, chunks) in tensors {
            let bytes = UInt64(chunks.reduce(0, +))
            layout.tensors.append(
                Manifest.Tensor(name: name, type: .u8, shape: [bytes], file: 0, offset: layout.bytes, bytes: bytes))
            layout.bytes += bytes
            layout.chunks += chunks
        }
        return layout
    }

    /// The chunks of these files, each named by its file and its place.
    private func pairs(_ files: FileLayout...) -> ChunkPairs<String> {
        var pairs = ChunkPairs<String>()
        for file in files { pairs.add(file, bases: file.chunks.indices.map { "\(file.path)\($0)" }) }
        return pairs
    }

    @Test func `the same layout pairs in order`() {
        let layout = file("a", ["x": [4, 4, 2], "y": [4]])
        #expect(pairs(layout).bases(of: layout) == ["a0", "a1", "a2", "a3", "a4"])
    }

    @Test func `tensors are found in other shards`() {
        let earlier = pairs(file("a", ["x": [4, 2]]), file("b", ["y": [4], "z": [4, 1]]))
        #expect(
            earlier.bases(of: file("c", header: 7, ["z": [4, 1], "x": [4, 2]])) == [nil, "b2", "b3", "a1", "a2"])
    }

    @Test func `a longer tensor and a new one disturb no other`() {
        let later = file("a", ["x": [4, 4, 3], "new": [1], "y": [4, 2]])
        #expect(
            pairs(file("a", ["x": [4, 2], "y": [4, 2]])).bases(of: later) == ["a0", "a1", nil, nil, nil, "a3", "a4"])
    }

    @Test func `a tensor of the same file comes before one of another file`() {
        #expect(pairs(file("a", ["x": [4]]), file("b", ["x": [4]])).bases(of: file("b", ["x": [4]])) == ["b0", "b1"])
    }

    @Test func `a file without tensors pairs only with its own path`() {
        #expect(pairs(file("a", [:])).bases(of: file("a", [:])) == ["a0"])
        #expect(pairs(file("a", [:])).bases(of: file("b", [:])) == [nil])
    }
}
