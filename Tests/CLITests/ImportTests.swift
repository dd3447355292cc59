import Foundation
import Processes
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite struct ImportTests {
    @Test func `the cache is where the Hugging Face client has it`() {
        #expect(HubCache(nil, environment: ["HOME": "/h"]).path == "/h/.cache/huggingface/hub")
        #expect(HubCache(nil, environment: ["HF_HOME": "/f", "XDG_CACHE_HOME": "/x"]).path == "/f/hub")
        #expect(HubCache(nil, environment: ["HF_HOME": "/f", "HF_HUB_CACHE": "/c"]).path == "/c")
    }

    @Test func `the main branch is imported under its name, also beside a damaged model`() async throws {
        let scratch = try ScratchDirectory()
        try scratch.write("hub/models--bad/snapshots/c/m.gguf", [0])
        try scratch.write("hub/models--bad/refs/main", Array("c".utf8))
        try scratch.write("hub/datasets--d/snapshots/c/x", [0])
        let files: [String: [UInt8]] = [
            "refs/main": Array("b".utf8), "blobs/1": [7], "snapshots/a/x": [1], "snapshots/b/x": [2],
            "snapshots/c/x": [3],
        ]
        for (path, bytes) in files { try scratch.write("hub/models--org--m/\(path)", bytes) }
        #expect(symlink("../../blobs/1", scratch.path + "/hub/models--org--m/snapshots/b/w") == 0)
        func run(_ words: String...) async throws -> Program.Outcome {
            try await Program.run(
                ["model"] + words, environment: ["HOLDFAST_LOCAL": scratch.path + "/store", "HF_HOME": scratch.path])
        }
        #expect(try await run("import", "--json").document.list("models")?.map { $0.text("name") } == ["bad", "org/m"])
        #expect(try await run("import", "org/other").status == 3)
        let all = try await run("import", "--all")
        #expect(all.status == 64 && all.error.contains("bad was not imported"))
        #expect(try await run("pull", "org/m", scratch.path + "/out").status == 0)
        #expect(try tree(scratch.path + "/out") == ["w": [7], "x": [2]])
    }
}
