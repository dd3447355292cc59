import Testing

@testable import HoldfastBase
@testable import ModelFiles

@Suite struct WholenessTests {
    /// The first path of each finding against these files.
    private func findings(_ files: [String: String]) throws -> [String] {
        let paths = files.keys.sorted()
        let check = WholenessCheck(paths.map { (path: $0, bytes: UInt64(files[$0, default: ""].utf8.count)) })
        for path in paths {
            try check.look(at: FileBytes(Array(files[path, default: ""].utf8)), path: path, hasTable: false)
        }
        return check.verdict().findings.compactMap { $0.paths.first }
    }

    @Test func theStateOfATrainerIsNoWeights() {
        for path in ["optimizer.pt", "a/scheduler.pt", "rng_state_12.pth", "scaler.pt", "training_args.bin"] {
            #expect(!FileName(path).isOfWeights, "\(path)")
        }
        for path in ["model.pt", "0.bin", "optimizer/model.safetensors", "sampler_net.pt"] {
            #expect(FileName(path).isOfWeights, "\(path)")
        }
    }

    @Test func shardsBesideAConfigurationNeedTheirIndex() throws {
        var files = ["pytorch_model-00001-of-00002.bin": "1", "pytorch_model-00002-of-00002.bin": "2"]
        #expect(try findings(files) == [])
        files["config.json"] = "{}"
        #expect(try findings(files) == ["pytorch_model.bin.index.json"])
        files["pytorch_model.bin"] = "3"
        #expect(try findings(files) == [])
        let split = ["config.json": "{}", "model-00001-of-00002.gguf": "1", "model-00002-of-00002.gguf": "2"]
        #expect(try findings(split) == [])
    }

    @Test func aDocumentMustBeClosed() throws {
        for text in ["", "{", #"{"a": {"b": NaN}"#, #"[{"a": 1}, "#, #"{"a": "\"}"#] {
            #expect(try findings(["tokenizer.json": text]) == ["tokenizer.json"], "\(text)")
        }
        for text in [#"{"a": -Infinity}"#, #"{"a": "[\\"}"#, "{\"a\": 1}\n{\"a\": 2}\n", "[1, // [\n2]", "[Xx", "1"] {
            #expect(try findings(["tokenizer.json": text]) == [], "\(text)")
        }
    }
}
