internal import HoldfastBase

/// Which files a loader may take in the place of a version's weights, if they lie in the same directory.
///
/// Loaders are given a directory, and choose by name: transformers, diffusers and PEFT try fixed names in a fixed
/// order, and vLLM reads every safetensors file unless there is an index.
struct RivalWeights {
    private static let endings: Set<Substring> = [
        "safetensors", "bin", "pt", "pth", "ckpt", "h5", "msgpack", "gguf", "onnx", "distcp",
    ]
    private static let triedEndings: Set<Substring> = ["safetensors", "bin", "pth", "h5", "msgpack"]
    private static let triedStems: Set<Substring> = [
        "model", "pytorch_model", "tf_model", "flax_model", "diffusion_pytorch_model", "diffusion_flax_model",
        "adapter_model", "consolidated",
    ]

    /// Whether a loader reads every safetensors file of the directory.
    private let readsAll: Bool

    /// The rivals that lie below `root`, for a version with these paths. Blocks on the disk.
    static func paths(below root: DirectoryHandle, of version: [String]) throws(HoldfastError) -> [String] {
        var folders: [[String]: Set<String>] = [:]
        for parts in version.map(ModelPath.parts) { folders[parts.dropLast(), default: []].formUnion(parts.suffix(1)) }
        var found: [String] = []
        for (parts, names) in folders {
            let folder = parts.joined(separator: "/")
            guard let rivals = RivalWeights(beside: names) else { continue }
            if !parts.isEmpty, try StandingFile(folder, below: root) != .directory { continue }
            var directory = root
            for part in parts { directory = try directory.directory(part) }
            for name in try directory.names(skippingMalformed: true)
            where !names.contains(name) && rivals.includes(name) {
                found.append((parts + [name]).joined(separator: "/"))
            }
        }
        return found
    }

    /// Takes the names that a version has in one directory. Nil if no loader looks for weights there.
    private init?(beside names: Set<String>) {
        let isModel = names.contains("config.json") && names.contains { $0.hasSuffix(".safetensors") }
        guard isModel || names.contains(where: Self.isTried) else { return nil }
        readsAll = isModel && !names.contains("model.safetensors.index.json")
    }

    /// Whether a file of this name, which the version lacks, is such a rival.
    private func includes(_ name: String) -> Bool {
        Self.isTried(name) || readsAll && name.hasSuffix(".safetensors") && !name.hasPrefix(".")
    }

    /// Whether a file is named like weights, or like their index.
    static func isWeights(_ path: String) -> Bool {
        isTried(ModelPath.parts(of: path).last ?? "") || endings.contains(path.split(separator: ".").last ?? "")
    }

    /// Whether a loader looks for this name, also as a variant or a shard: `model.fp16-00001-of-00002.safetensors`.
    private static func isTried(_ name: String) -> Bool {
        // With this file, transformers loads the model that it names, and an adapter on top.
        if name == "adapter_config.json" { return true }
        let pieces = name.split(separator: ".", omittingEmptySubsequences: false)
        let isIndex = pieces.last == "json" && pieces.contains("index")
        guard pieces.count > 1, triedEndings.contains(pieces[isIndex ? 1 : pieces.count - 1]) else { return false }
        let isShard = pieces[0].firstRange(of: "-of-") != nil
        return triedStems.contains(isShard ? pieces[0].prefix { $0 != "-" } : pieces[0])
    }
}
