import Foundation
import Holdfast
import Logging
import Synchronization
import TestSupport
import Testing

// The example of Docs/Embedding.md, word for word: `theReadmesExampleIsThisOne` compares them.

// README begin
func serve(directory: String, logger: Logger) async throws {
    let configuration = NodeConfiguration(.local(directory: directory))
    let node = try HoldfastNode(configuration, logger: logger)
    try await node.start()
    do {
        try await follow("all-minilm@prod", in: node.store, logger: logger)
    } catch {
        await node.stop()
        throw error
    }
    await node.stop()
}

func follow(_ name: String, in store: Store, logger: Logger) async throws {
    var weights: Tensor?
    // First comes the version that the alias names now, then every move.
    for try await version in store.follow(try ModelReference(parsing: name)) {
        do {
            let model = try await store.model(version.reference)
            weights = try await model.tensor("embeddings.LayerNorm.weight")
        } catch {
            logger.error("Keeping the old weights. \(error)")
        }
        if let weights { print("serving", weights.info.shape) }
    }
}
// README end

/// What the example has printed.
private enum Printed {
    static let lines = Mutex<[String]>([])
}

/// Takes the example's lines instead of standard output.
private func print(_ items: Any...) {
    let line = items.map { "\($0)" }.joined(separator: " ")
    Printed.lines.withLock { $0.append(line) }
}

extension ClusterTests {
    @Suite struct Readme {
        private func between(_ text: String, _ begin: String, _ end: String) throws -> String {
            let start = try #require(text.range(of: begin)).upperBound
            let stop = try #require(text.range(of: end, range: start..<text.endIndex)).lowerBound
            return text[start..<stop].trimmingCharacters(in: .whitespacesAndNewlines)
        }

        @Test func theReadmesExampleIsThisOne() throws {
            let file = URL(fileURLWithPath: #filePath)
            let readme = try String(
                contentsOf: file.deletingLastPathComponent().appendingPathComponent("../../Docs/Embedding.md"),
                encoding: .utf8)
            let example = try between(readme, "```swift\nimport Holdfast\nimport Logging\n", "\n```")
            let own = try between(
                try String(contentsOf: file, encoding: .utf8), "// README begin\n", "\n// README end")
            #expect(example == own)
        }

        /// Pushes a version whose only tensor has this name and length, and lets `prod` name it.
        private func release(_ tensor: String, length: Int, to store: Store, _ scratch: ScratchDirectory) async throws {
            let header = "{\"\(tensor)\":{\"dtype\":\"U8\",\"shape\":[\(length)],\"data_offsets\":[0,\(length)]}}"
            var file = withUnsafeBytes(of: UInt64(header.utf8.count).littleEndian) { Data($0) }
            file.append(contentsOf: Array(header.utf8) + [UInt8](repeating: 7, count: length))
            try file.write(to: URL(fileURLWithPath: scratch("model.safetensors")))
            _ = try await store.push(scratch("model.safetensors"), as: "all-minilm")
            _ = try await store.setAlias("prod", of: "all-minilm", to: "latest")
        }

        private func expectServed(_ lengths: Int...) async throws {
            try await eventually("the example serves") { Printed.lines.withLock { $0.count >= lengths.count } }
            #expect(Printed.lines.withLock { $0 } == lengths.map { "serving [\($0)]" })
        }

        @Test func theReadmesExampleFollowsTheAliasThroughABadVersionAndARestart() async throws {
            let scratch = try ScratchDirectory()
            let directory = scratch("store")
            let serving = Task { try await serve(directory: directory, logger: quiet) }
            try await eventually("the example runs") { FileManager.default.fileExists(atPath: directory + "/socket") }
            let terminal = try HoldfastNode(NodeConfiguration(.local(directory: directory)), logger: quiet)
            try await terminal.start()
            try await release("embeddings.LayerNorm.weight", length: 1, to: terminal.store, scratch)
            try await expectServed(1)
            try await release("another.tensor", length: 2, to: terminal.store, scratch)
            try await expectServed(1, 1)
            try await release("embeddings.LayerNorm.weight", length: 3, to: terminal.store, scratch)
            try await expectServed(1, 1, 3)
            serving.cancel()
            try await serving.value

            for _ in 0..<2 { _ = try await terminal.store.rollBack("prod", of: "all-minilm") }
            await terminal.stop()
            let again = Task { try await serve(directory: directory, logger: quiet) }
            try await expectServed(1, 1, 3, 1)
            again.cancel()
            try await again.value
        }
    }
}
