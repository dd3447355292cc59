import Foundation
import TestSupport
import Testing

@testable import HoldfastBase
@testable import ModelFiles

@Suite struct GGUFTests {
    /// Written by the Python package gguf, with an alignment of 64 and nested lists in its metadata.
    private let sample: [UInt8]
    /// Where the name of its second tensor stands. Two dimensions, the type and the offset follow.
    private let second = 252

    init() throws {
        let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        sample = Array(try Data(contentsOf: tests.appending(path: "Support/Fuzz/Corpus/gguf/two-tensors")))
    }

    private func read(_ bytes: [UInt8]) throws(HoldfastError) -> GGUFHeader? {
        try GGUFHeader.read(file: "f", fileBytes: UInt64(bytes.count)) { Array(bytes.dropFirst(Int($1)).prefix($0)) }
    }

    private func changed(at place: Int, to bytes: [UInt8]) -> [UInt8] {
        Array(sample[..<place]) + bytes + sample[(place + bytes.count)...]
    }

    @Test func `a GGUF file has a tensor table and comes back byte for byte`() async throws {
        let (scratch, plane) = (try ScratchDirectory(), MemoryPlane())
        try scratch.write("config.json", [1])
        try scratch.write("m.gguf", sample)
        let model = try await Model.load(try await Pusher.push(scratch.path, as: "m", plane: plane).model, from: plane)
        #expect(model.tensors.map(\.dtype) == ["F32", "Q4_0"])
        #expect(model.tensors.map(\.shape) == [[2, 3], [2, 32]])
        #expect(try await model.tensor("a").summary()?.mean == 2.5)
        #expect(try await model.tensor("q").withBytes { Array($0) } == [UInt8](repeating: 7, count: 36))
        #expect(try await model.data(of: "m.gguf") == sample)
    }

    @Test func `the header is cut off, and a large tensor begins a chunk`() throws {
        var large = changed(at: second + 13, to: littleEndian(1 << 18))
        large.removeLast(64)
        large += [UInt8](repeating: 0, count: 18 << 18)
        let header = try #require(try read(large))
        #expect(ChunkCuts.gguf(header, fileBytes: UInt64(large.count)) == [320, 64, 4_194_304, 524_288])
    }

    @Test func `a newer version or type gives no table, and no error`() throws {
        #expect(try read(changed(at: 4, to: [4])) == nil)
        #expect(try read(changed(at: second + 21, to: [150]))?.absence?.hasSuffix("type 150") == true)
    }

    @Test func `short files, double names, broken blocks and overlaps are refused`() {
        let short = (0..<420).map { Array(sample[..<$0]) }
        let wrong = [
            changed(at: second, to: [97]), changed(at: second + 5, to: [31]), changed(at: second + 25, to: [8]),
        ]
        for bytes in short + wrong { #expect(throws: HoldfastError.self) { try read(bytes) } }
    }

    @Test func `no number in a header leads outside of the file`() {
        for place in 0..<(second + 33) {
            for number: UInt64 in [0, 1 << 62, .max] {
                guard let header = try? read(changed(at: place, to: littleEndian(number))) else { continue }
                #expect(header.tensors.allSatisfy { $0.offset + $0.bytes <= sample.count })
                #expect(ChunkCuts.gguf(header, fileBytes: UInt64(sample.count)).reduce(0, +) == UInt32(sample.count))
            }
        }
    }
}
