import Foundation
import NIOCore
import Synchronization
import TestSupport
import Testing

@testable import HoldfastBase
@testable import ModelFiles

/// Gives `bytes` in pieces of `step`, each only when it is asked for.
private func pieces(
    _ bytes: [UInt8], step: Int = 100_003, given: @escaping @Sendable (Int) -> Void = { _ in }
) -> AsyncStream<ByteBuffer> {
    let rest = Mutex(bytes.withUnsafeBytes { ByteBuffer(bytes: $0) })
    return AsyncStream {
        let piece = rest.withLock { $0.readSlice(length: min(step, $0.readableBytes)) }
        given(piece?.readableBytes ?? 0)
        return piece?.readableBytes == 0 ? nil : piece
    }
}

private func source(_ path: String, _ bytes: [UInt8], stated: Int?, sha256: String? = nil) -> FileSource {
    FileSource(path: path, bytes: stated.map(UInt64.init), sha256: sha256) { pieces(bytes) }
}

private func push(_ files: [FileSource], _ plane: MemoryPlane) async throws(HoldfastError) -> PushResult {
    try await Pusher.push(try await StreamPlan(files), as: "m", plane: plane) { upload in
        plane.state.withLock { $0.uploads[upload] = nil }
    }
}

private func collect(_ stream: FileStream) async throws -> [UInt8] {
    var bytes: [UInt8] = []
    for try await piece in stream { piece.withUnsafeReadableBytes { bytes += $0 } }
    return bytes
}

private func noise(_ count: Int, seed: UInt64) -> [UInt8] {
    var random = SeededRandom(seed: seed)
    return random.noise(count)
}

@Suite struct StreamTests {
    @Test func `streams, spooled streams and copies give the root of a directory`() async throws {
        let (scratch, plane) = (try ScratchDirectory(), MemoryPlane())
        let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let weights = safetensors(
            [("small", [1, 2, 3]), ("large", noise(5 << 20, seed: 1)), ("last", [4])],
            notes: "{\"long\":\"\(String(repeating: "x", count: 600_000))\"}")
        let files: [String: [UInt8]] = [
            "w.safetensors": weights, "sub/empty": [], "plain": weights,
            "m.gguf": Array(try Data(contentsOf: tests.appending(path: "Support/Fuzz/Corpus/gguf/two-tensors"))),
        ]
        for (path, bytes) in files { try scratch.write(path, bytes) }
        let wanted = try await Pusher.push(scratch.path, as: "m", plane: plane).model
        let model = try await Model.load(wanted, from: plane)
        let reads = plane.state.withLock { $0.reads }
        let copies = files.keys.map { FileSource(path: $0, copying: $0, of: model) }
        var roots = [try await push(copies, plane).model.root]
        #expect(plane.state.withLock { $0.reads } == reads, "a copy moves no bytes")

        let swapped = ["plain": "w.safetensors", "w.safetensors": "plain"]
        let ways: [[FileSource]] = [
            files.map { source($0, $1, stated: $1.count, sha256: digest($1).hex) },
            files.map { source($0, $1, stated: nil) },
            files.map { FileSource(path: $0, content: $1) },
            files.keys.map { FileSource(path: $0, copying: swapped[$0] ?? $0, of: model) },
            copies,
        ]
        for way in ways {
            let other = MemoryPlane()
            roots.append(try await push(way, other).model.root)
            other.checkRules()
        }
        #expect(Set(roots) == [wanted.root])
    }

    @Test func `tiny files do not keep the buffers that large ones need`() async throws {
        let tiny = (0..<250).map { FileSource(path: "a\($0)", content: Array("\($0)".utf8)) }
        let large = [15, 8].map { source("z\($0)", noise($0 << 20, seed: UInt64($0)), stated: $0 << 20) }
        let plane = MemoryPlane()
        #expect(try await push(tiny + large, plane).model.files == 252)
        plane.checkRules()
    }

    @Test func `a file that is not as stated publishes nothing, and ends the upload`() async throws {
        let file = FileSource(path: "a", content: [1])
        let cases: [(String, [FileSource])] = [
            ("ends after 2 bytes", [source("a", [1, 2], stated: 3)]),
            ("more than the 1 bytes", [source("a", [1, 2], stated: 1)]),
            ("more than the 0 bytes", [source("a", [1], stated: 0)]),
            ("has the SHA-256", [source("a", [1], stated: 1, sha256: digest([2]).hex)]),
            ("64 hex digits", [source("a", [1], stated: 1, sha256: "ab")]),
            ("too many bytes", [source("a", [1], stated: .max)]),
            ("not a valid safetensors", [FileSource(path: "a.safetensors", content: [1])]),
            ("has a part '..'", [FileSource(path: "../a", content: [])]),
            ("is there twice", [file, file]),
            ("a file and a directory", [file, FileSource(path: "a/b", content: [])]),
            ("and not 0", []),
        ]
        for (words, files) in cases {
            let plane = MemoryPlane()
            let error = await failure { () async throws(HoldfastError) in try await push(files, plane) }
            let isClean = plane.state.withLock { $0.published.isEmpty && $0.uploads.isEmpty }
            let isRefused = error?.code == .invalidArgument && error?.message.contains(words) == true
            #expect(isRefused && isClean, "\(words): \(String(describing: error))")
        }
    }

    @Test(arguments: [true, false])
    func `after a node was lost, a stream is opened once more and must give the same bytes`(isSame: Bool) async throws {
        let publishes = Atomic(0)
        let opens = Atomic(0)
        let plane = MemoryPlane(beforePublish: { (plane) throws(HoldfastError) in
            if publishes.add(1, ordering: .relaxed).newValue == 1 { plane.state.withLock { $0.chunks.removeAll() } }
        })
        // The second chunk repeats the first, so the second reading must pass over it.
        let bytes = [UInt8](repeating: 7, count: 8 << 20) + [8]
        let file = FileSource(path: "a", bytes: UInt64(bytes.count)) {
            pieces(opens.add(1, ordering: .relaxed).newValue == 1 || isSame ? bytes : [9] + bytes)
        }
        let result = await Result.of { () async throws(HoldfastError) in try await push([file], plane) }
        let count = opens.load(ordering: .relaxed)
        #expect(count == 2)
        switch result {
        case .success(let pushed):
            let stored = try await collect(Model.load(pushed.model, from: plane).bytes(of: "a"))
            #expect(isSame && areEqual(stored, bytes))
        case .failure(let error): #expect(!isSame && error.code == .preconditionFailed)
        }
    }

    @Test(arguments: [true, false])
    func `every range is right, and small ranges fetch a chunk once`(isLocal: Bool) async throws {
        let scratch = try ScratchDirectory()
        let plane = MemoryPlane(directory: isLocal ? scratch.path : nil)
        let (chunk, block) = (ModelLimits.chunkBytesMax, ModelLimits.blockBytes)
        let bytes = noise(2 * chunk + 5, seed: 2)
        let model = try await Model.load(push([FileSource(path: "a", content: bytes)], plane).model, from: plane)
        let edges = [0, 1, block - 1, block, block + 1, chunk - 1, chunk, chunk + 1, bytes.count - 1, bytes.count]
        for (index, start) in edges.enumerated() {
            for end in edges[index...] {
                let read = try await collect(model.bytes(of: "a", in: UInt64(start)..<UInt64(end)))
                #expect(areEqual(read, Array(bytes[start..<end])), "\(start)..<\(end)")
            }
        }
        // Other tests of this process share the room for chunks, and may push one out.
        let fetches = plane.state.withLock { $0.readsByID[digest(Array(bytes[..<chunk]))] ?? 0 }
        #expect(isLocal ? fetches == 0 : fetches < 10)
        let behind = await failure { () throws(HoldfastError) in try model.bytes(of: "a", in: 0..<UInt64.max) }
        #expect(behind?.code == .invalidArgument)
    }

    @Test func `a chunk's file that changes after its check gives no wrong byte`() async throws {
        let scratch = try ScratchDirectory()
        let plane = MemoryPlane(directory: scratch.path)
        let bytes = noise(8 * ModelLimits.blockBytes, seed: 3)
        let model = try await Model.load(push([FileSource(path: "a", content: bytes)], plane).model, from: plane)
        var read: [UInt8] = []
        for try await piece in try model.bytes(of: "a") {
            if read.isEmpty { try scratch.write(digest(bytes).hex, bytes.dropLast() + [~bytes[bytes.count - 1]]) }
            piece.withUnsafeReadableBytes { read += $0 }
        }
        #expect(areEqual(read, bytes))
    }

    @Test func `a push takes a stream no faster than the cluster stores it`() async throws {
        let taken = Atomic(0)
        let lead = Atomic(0)
        let plane = MemoryPlane(beforeSend: { (plane, _) throws(HoldfastError) in
            let count = taken.load(ordering: .relaxed)
            lead.max(count - plane.state.withLock { $0.chunks.count } * ModelLimits.chunkBytesMax, ordering: .relaxed)
        })
        let bytes = (0..<16).map { [UInt8](repeating: $0, count: ModelLimits.chunkBytesMax) }.reduce([], +)
        let file = FileSource(path: "a", bytes: UInt64(bytes.count)) {
            pieces(bytes, step: 1 << 20) { taken.add($0, ordering: .relaxed) }
        }
        _ = try await push([file], plane)
        let most = lead.load(ordering: .relaxed)
        #expect(most <= ModelLimits.streamPushBytesMax + ModelLimits.chunkBytesMax)
    }
}
