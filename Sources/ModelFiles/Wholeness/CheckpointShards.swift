internal import HoldfastBase

/// The files that a folder of `torch.distributed.checkpoint` must have.
enum CheckpointShards {
    static let metadata = ".metadata"
    private static let ending = ".distcp"

    /// The first shards that the metadata names and the version lacks; nil if it names none. The metadata is a pickle,
    /// so it is searched as bytes and never loaded.
    static func missing(
        by file: FileBytes, in folder: Substring, among files: VersionFiles
    ) throws(HoldfastError) -> [String]? {
        var (missing, namesAny) = (Set<String>(), false)
        try NamedFiles.search(file, for: Array(ending.utf8)) { before, _ in
            let stem = before.suffix(16).reversed().prefix { "0123456789_".utf8.contains($0) }
            let shard = String(decoding: stem.reversed(), as: UTF8.self) + ending
            guard rank(ofShard: shard[...]) != nil else { return }
            namesAny = true
            if !files.has(folder + shard), missing.count < InspectionLimits.findingsMax {
                missing.insert(folder + shard)
            }
        }
        return namesAny ? missing.sorted() : nil
    }

    /// For each other folder with shards, the first files that their names show to be missing.
    static func gaps(in files: VersionFiles, except described: Set<Substring>) -> [[String]] {
        var ranks: [Substring: Set<Int>] = [:]
        for path in files.paths where path.utf8.reversed().starts(with: ending.utf8.reversed()) {
            let name = FileName(path)
            if let rank = rank(ofShard: name.name) { ranks[name.folder, default: []].insert(rank) }
        }
        let gaps = ranks.sorted { $0.key < $1.key }.lazy.filter { !described.contains($0.key) }.map { folder, found in
            // Ranks that save without a coordinator each write their own metadata.
            let hasMetadata = files.hasContent(folder + metadata) || files.has(folder + "__0" + metadata)
            let lacking = (0...(found.max() ?? 0)).lazy.filter { !found.contains($0) }
            return (hasMetadata ? [] : [folder + metadata])
                + Array(lacking.prefix(InspectionLimits.findingsMax)).map { "\(folder)__\($0)_0\(ending)" }
        }
        return Array(gaps.filter { !$0.isEmpty }.prefix(InspectionLimits.findingsMax))
    }

    /// The rank in a name such as `__3_0.distcp`.
    private static func rank(ofShard name: Substring) -> Int? {
        let numbers = name.dropLast(ending.count).split(separator: "_").map { UInt($0) }
        guard name.hasPrefix("__"), numbers.count == 2, numbers[1] != nil, let rank = numbers[0] else { return nil }
        return rank <= ModelLimits.seriesFilesMax ? Int(rank) : nil
    }
}
