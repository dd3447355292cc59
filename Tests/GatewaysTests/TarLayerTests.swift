import Holdfast
import NIOCore
import TestSupport
import Testing

@testable import Gateways

@Suite struct TarLayerTests {
    private func file(_ path: String, _ bytes: UInt64) -> ModelFile { ModelFile(path: path, bytes: bytes, sha256: "") }

    /// The byte at each offset of a file is that offset's last seven bits, and 128.
    private func read(_ range: Range<UInt64>, of layer: TarLayer) async throws -> [UInt8] {
        var all: [UInt8] = []
        let pieces = layer.bytes(in: range) { _, part in
            var piece: ByteBuffer? = ByteBuffer(bytes: part.map { UInt8(truncatingIfNeeded: $0) | 128 })
            return ByteSource(next: { piece.take() })
        }
        for try await piece in pieces { all += piece.readableBytesView }
        return all
    }

    @Test("any range of a layer is that part of the whole")
    func ranges() async throws {
        var dice = SeededRandom(seed: 3)
        let layer = TarLayer([
            file("a/b/empty", 0), file("a/é", 512), file("c/" + String(repeating: "d", count: 120), 7),
        ])
        let whole = try await read(0..<layer.bytes, of: layer)
        var wrong: [Range<UInt64>] = []
        for _ in 0..<300 {
            let start = dice.next() % layer.bytes
            let range = start..<min(layer.bytes, start + dice.next() % 1_500)
            if try await read(range, of: layer) != Array(whole[Int(start)..<Int(range.upperBound)]) {
                wrong.append(range)
            }
        }
        #expect(whole.count == Int(layer.bytes) && wrong.isEmpty)
    }

    @Test("a file of 8 GiB has its size in an extended header")
    func hugeFile() async throws {
        let (below, huge) = (TarLayer([file("w", 1 << 33 - 1)]), TarLayer([file("w", 1 << 33)]))
        let heads = [String(buffer: below.head(at: 0)), String(buffer: huge.head(at: 0))]
        let end = try await read((huge.bytes - 1_025)..<(huge.bytes - 1_023), of: huge)
        #expect(heads.map(\.utf8.count) == [512, 1_536] && end == [255, 0])
        #expect(heads[0].contains("77777777777\0") && heads[1].contains("\019 size=8589934592\n\0"))
    }

    @Test("many large files share a hundred layers evenly")
    func manyFiles() {
        let files = (100..<350).map { file("\($0)", 2 << 20) } + [file("small", 1 << 20)]
        let layers = TarLayer.layers(of: files)
        #expect(layers.count == 100 && layers.flatMap(\.files) == files && layers.allSatisfy { $0.files.count <= 3 })
    }
}
