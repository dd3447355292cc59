/// A path of a version, in its pieces.
package struct FileName {
    let path: String
    /// Empty, or with a slash at its end.
    let folder: Substring
    let name: Substring
    /// What follows the last dot, in small letters; empty without a dot.
    package let ending: String

    package init(_ path: String) {
        let start = path.utf8.lastIndex(of: UInt8(ascii: "/")).map(path.utf8.index(after:)) ?? path.startIndex
        (self.path, folder, name) = (path, Substring(path.utf8[..<start]), Substring(path.utf8[start...]))
        let dot = path.utf8[start...].lastIndex(of: UInt8(ascii: "."))
        ending = dot.map { Substring(path.utf8[$0...].dropFirst()).lowercased() } ?? ""
    }

    /// Whether files of this ending usually hold tensors.
    var isOfTensors: Bool { Self.weightEndings.contains(ending) }

    /// Whether the file usually holds weights. Trainers give the same endings to their own state: `rng_state_0.pth`.
    package var isOfWeights: Bool {
        guard isOfTensors else { return false }
        var stem = name.prefix { $0 != "." && !$0.isNumber }
        if stem.last == "_" || stem.last == "-" { stem = stem.dropLast() }
        return !Self.trainerStems.contains(stem)
    }

    /// Whether the file describes a model, so that a loader looks for weights beside it.
    package var asksForWeights: Bool { ["config.json", "adapter_config.json", "model_index.json"].contains(name) }

    /// What transformers and accelerate save beside the weights of a checkpoint.
    private static let trainerStems: Set<Substring> = [
        "optimizer", "scheduler", "scaler", "sampler", "rng_state", "random_states", "dl_state_dict", "training_args",
    ]

    private static let weightEndings: Set<String> = [
        "safetensors", "safetensor", "sft", "gguf", "bin", "pt", "pth", "ckpt", "h5", "msgpack", "onnx", "npz", "keras",
        "nemo", "ot", "pb", "pdparams", "tflite", "distcp", "engine", "flashpack",
    ]
}

/// The names and lengths of the files of a version.
struct VersionFiles {
    /// In the order of their bytes.
    let paths: [String]
    private let lengths: [String: UInt64]

    /// - Parameter files: in the order of their paths' bytes.
    init(_ files: [(path: String, bytes: UInt64)]) {
        paths = files.map(\.path)
        lengths = Dictionary(files.lazy.map { ($0.path, $0.bytes) }) { first, _ in first }
    }

    func has(_ path: String) -> Bool { lengths[path] != nil }

    /// Whether the file is there, and is not empty.
    func hasContent(_ path: String) -> Bool { lengths[path, default: 0] > 0 }

    /// The files in and below a folder, which is empty or ends with a slash.
    func below(_ folder: some StringProtocol) -> ArraySlice<String> {
        let prefix = String(folder)
        let first = paths.leadingCount { ModelPath.precedes($0, prefix) }
        let end = paths.leadingCount { ModelPath.precedes($0, prefix) || $0.utf8.starts(with: prefix.utf8) }
        return paths[first..<end]
    }

    /// The path that a file in `folder` means by `named`.
    static func path(_ named: String, in folder: Substring) -> String {
        var parts: [String] = []
        for part in ModelPath.parts(of: folder + named.shortened(toBytes: 4_096)) where part != "." {
            if part == "..", parts.last.map({ $0 != ".." }) == true { parts.removeLast() } else { parts.append(part) }
        }
        return parts.joined(separator: "/")
    }
}
