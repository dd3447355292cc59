import Foundation
import ReplicaCore
import TestSupport
import Testing

@testable import HoldfastBase
@testable import ModelFiles

/// A directory or a file that was pushed into memory. A test may make its manifest lie.
struct Pushed {
    var manifest: Manifest
    private let chunks: VerifiedChunks

    init(_ path: String) async throws {
        let plane = MemoryPlane()
        chunks = VerifiedChunks(plane)
        manifest = try await chunks.manifest(of: Pusher.push(path, as: "m", plane: plane).model)
    }

    func marks() async throws(HoldfastError) -> [FileMark] {
        try await Inspection.run(manifest, from: chunks) { (look) throws(HoldfastError) in try look.marks() }
    }

    /// "signed", or why not.
    func verdict(_ question: SignatureQuestion) async throws(HoldfastError) -> String {
        try await Inspection.run(manifest, from: chunks) { (look) throws(HoldfastError) in
            guard case .failure(let fault) = try look.endorsement(question, marks: look.marks()) else {
                return "signed"
            }
            return fault.reason
        }
    }
}

@Suite struct FileMarkTests {
    private func samples() throws -> ScratchDirectory {
        let scratch = try ScratchDirectory()
        let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let process = try Process.run(tests.appending(path: "file-samples"), arguments: [scratch.path])
        process.waitUntilExit()
        try #require(process.terminationStatus == 0)
        return scratch
    }

    @Test func `files are marked by what they are (CVE-2025-1889, CVE-2026-4372, CVE-2026-5241)`() async throws {
        let scratch = try samples()
        let pushed = try await Pushed(scratch.path)
        let marks = try await pushed.marks()
        for (file, mark) in zip(pushed.manifest.files, marks) { #expect(file.path.hasPrefix("\(mark)/")) }
        #expect(Set(marks) == Set(FileMark.allCases))
    }

    @Test func `CVE-2026-7482, wrong sizes never lead beyond the end of a file`() throws {
        let scratch = try samples()
        var random = SeededRandom(seed: 1)
        for file in try PushPlan(path: scratch.path).files where (1..<600).contains(file.identity.bytes) {
            let sample = try scratch.read(file.path)
            for _ in 0..<40 {
                var bytes = sample
                let byte: UInt8 = Bool.random(using: &random) ? 0xFF : .random(in: 0...255, using: &random)
                let places = bytes.indices.dropFirst(.random(in: bytes.indices, using: &random))
                for place in places.prefix(.random(in: 1...8, using: &random)) { bytes[place] = byte }
                let source = FileBytes(count: UInt64(bytes.count)) { count, offset in
                    #expect(Int(offset) + count <= bytes.count, "\(file.path)")
                    return Array(bytes.dropFirst(Int(offset)).prefix(count))
                }
                _ = try FileExaminer().mark(of: source, named: file.path)
            }
        }
    }

    @Test func `a file without end uses up the work, and what is left counts as code`() throws {
        let examiner = FileExaminer()
        examiner.work = 200_000
        let spaces = FileBytes(count: 1 << 40) { count, _ in [UInt8](repeating: 0x20, count: count) }
        #expect(try examiner.mark(of: spaces, named: "a") == .unchecked && FileMark.unchecked.isCode)
    }

    @Test func `a manifest that lies about tensors, formats or lengths is refused`() async throws {
        let scratch = try ScratchDirectory()
        try scratch.write("a.safetensors", safetensors([("a", [1, 2]), ("b", [3, 4])]))
        try scratch.write("b", Array("cos\ngetpid\n)R.".utf8))
        let honest = try await Pushed(scratch.path)
        #expect(try await honest.marks() == [.safetensors, .pickle])
        let lies: [(inout Manifest) -> Void] = [
            { ($0.tensors[0].name, $0.tensors[1].name) = ("b", "a") },
            { ($0.tensors, $0.files[0].kind) = ([], .plain) },
            { $0.files[1].kind = .safetensors },
            { $0.files[1].path = "b.safetensors" },
            { $0.files[1].path = "b.gguf" },
            { ($0.files[1].bytes, $0.chunks[$0.files[1].firstChunk].bytes) = (99, 99) },
        ]
        for lie in lies {
            var pushed = honest
            lie(&pushed.manifest)
            try #require(pushed.manifest.fault() == nil)
            await #expect(throws: HoldfastError.self) { try await pushed.marks() }
        }
    }
}
