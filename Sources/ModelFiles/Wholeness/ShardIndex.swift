internal import HoldfastBase

/// What `model.safetensors.index.json` and its like say about the files of a version.
struct ShardIndex {
    /// The shards that the version has, and the first ones of those that it lacks.
    private(set) var present: Set<String> = []
    private(set) var missing: Set<String> = []
    /// The file that transformers takes instead of the shards, if the version has it.
    private(set) var shadow: String?
    /// Whether all its shards were left out, as by `--exclude '*.bin'`, and a loader finds the weights in another format.
    private(set) var isOfFormatLeftOut = false

    static func isNamed(_ file: FileName) -> Bool { file.ending == "json" && file.name.contains(".index.") }

    /// Whether a loader of weights reads an index of this name.
    static func isOfWeights(_ file: FileName) -> Bool { FileName(single(of: file)).isOfTensors }

    /// The first indexes without which transformers and diffusers find no weights beside a `config.json`. They write
    /// the index last, so a save that was killed lacks it.
    static func lacking(in files: VersionFiles) -> [String] {
        let stems: Set<Substring> = ["model", "pytorch_model", "diffusion_pytorch_model", "tf_model", "flax_model"]
        var wanted: [Substring: String] = [:]
        var served: Set<Substring> = []
        for path in files.paths {
            let file = FileName(path)
            if isNamed(file) { served.insert(file.folder) }
            guard ["safetensors", "bin", "h5", "msgpack"].contains(file.ending) else { continue }
            let stem = file.name.prefix { $0 != "." && $0 != "-" }
            guard stems.contains(stem) else { continue }
            let pieces = file.name.split(separator: "-")
            if pieces.count == 1 {
                served.insert(file.folder)
            } else if pieces.count == 4, pieces[1].first == "0", pieces[2] == "of", !pieces[3].hasPrefix("00001.") {
                wanted[file.folder] = "\(file.folder)\(stem).\(file.ending).index.json"
            }
        }
        let lacking = wanted.filter { !served.contains($0.key) && files.has("\($0.key)config.json") }
        return Array(lacking.values.sorted().prefix(InspectionLimits.findingsMax))
    }

    /// Nil if the file is no such document.
    init?(_ file: FileBytes, named name: FileName, among files: VersionFiles) throws(HoldfastError) {
        guard file.count <= InspectionLimits.indexBytesMax else { throw FileBytes.tooMuch }
        var scanner = JSONScanner(try file.read(Int(file.count), at: 0))
        var (present, missing, last) = (Set<String>(), Set<String>(), String?.none)
        do throws(JSONFault) {
            try scanner.object { (key, scanner) throws(JSONFault) in
                guard key == "weight_map" else { return try scanner.skipValue() }
                try scanner.object { (_, scanner) throws(JSONFault) in
                    let shard = try scanner.string()
                    guard shard != last else { return }
                    last = shard
                    let path = VersionFiles.path(shard, in: name.folder)
                    if files.hasContent(path) {
                        present.insert(path)
                    } else if missing.count < InspectionLimits.findingsMax {
                        missing.insert(path)
                    }
                }
            }
        } catch {
            return nil
        }
        (self.present, self.missing) = (present, missing)
        let single = Self.single(of: name)
        if !present.isEmpty, files.has(single), !present.contains(single) { shadow = single }
        if present.isEmpty, !missing.isEmpty {
            // A save without shards removes the old ones, but leaves their index. Loaders then take the one file.
            isOfFormatLeftOut =
                files.has(single)
                || files.below(name.folder).prefix(InspectionLimits.neighboursMax).contains {
                    Self.serves(FileName($0), insteadOf: FileName(single))
                }
        }
    }

    /// What the weights are called without shards: `model.safetensors.index.fp16.json` gives `model.fp16.safetensors`.
    private static func single(of index: FileName) -> String {
        let pieces = index.name.split(separator: ".", omittingEmptySubsequences: false).dropLast()
        guard let place = pieces.lastIndex(of: "index"), place > 0 else { return index.path }
        return index.folder
            + (pieces[..<(place - 1)] + pieces[(place + 1)...] + [pieces[place - 1]]).joined(separator: ".")
    }

    /// Whether a loader gets the model from `other` if the weights that are called `wanted` are not there.
    private static func serves(_ other: FileName, insteadOf wanted: FileName) -> Bool {
        if other.ending == "gguf" || other.ending == "onnx" { return true }
        // Shards of another count are in the same format, and the index hides them.
        let stem = wanted.name.dropLast(wanted.ending.count + 1)
        let isSame = other.ending == wanted.ending && other.name.hasPrefix(stem + "-")
        guard other.folder == wanted.folder, other.isOfWeights, !isSame else { return false }
        // Loaders prefer safetensors, so such an index hides the other formats, unless it is of a variant.
        if wanted.ending == "safetensors", other.ending != "safetensors", !stem.contains(".") {
            return other.name.hasPrefix("consolidated")
        }
        return ["model", "pytorch_model", "diffusion_pytorch_model", "tf_model", "flax_model", "consolidated"].contains
        {
            other.name.hasPrefix($0 + ".") || other.name.hasPrefix($0 + "-")
        }
    }
}
