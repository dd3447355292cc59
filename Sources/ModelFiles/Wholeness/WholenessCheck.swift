internal import HoldfastBase

/// Looks at the files of a version one by one, and then reaches the verdict. It blocks on their bytes.
///
/// Invariants: (1) a finding rests on what a file says, and never on a guess, so what would cost too much to read gives
/// none; (2) beyond the paths, it keeps at most `InspectionLimits.findingsMax` names for each of as many findings.
package final class WholenessCheck {
    private let files: VersionFiles
    private var found = Wholeness()
    /// The files that an index names. It knows better than their numbers which ones belong together.
    private var indexed: Set<String> = []
    /// The folders whose `.metadata` names their shards.
    private var checkpoints: Set<Substring> = []
    private var work = InspectionLimits.workBytes

    /// - Parameter lengths: the path and the bytes of every file.
    init(_ lengths: [(path: String, bytes: UInt64)]) { files = VersionFiles(lengths) }

    package convenience init(of manifest: Manifest) { self.init(manifest.files.map { ($0.path, $0.bytes) }) }

    /// Looks at one file.
    ///
    /// - Parameters:
    ///   - hasTable: whether its table of tensors was held against its length already.
    ///   - isShorterThanOnHub: counts unless its format shows that it is whole, because people save over a download.
    func look(at bytes: FileBytes, path: String, hasTable: Bool, isShorterThanOnHub: Bool = false) throws(HoldfastError)
    {
        if hasTable { return }
        let (name, file) = (FileName(path), counted(bytes))
        work += InspectionLimits.workOfFileBytes
        do throws(HoldfastError) {
            let head = try bytes.read(FileEnd.headBytes, at: 0)
            if let fault = StandIn.fault(of: name, head: head, among: files) { return found.note(path, fault) }
            switch try FileEnd(of: file, head: head, named: name) {
            case .cut(let fault): found.note(path, "\(fault) Save or download it again.")
            case .unknown where isShorterThanOnHub: found.note(path, "is shorter than on the Hub. Download it again.")
            case .unknown, .whole: try follow(file, named: name)
            }
        } catch {
            guard error == FileBytes.tooMuch else { throw error }  // Keeps (1).
        }
    }

    /// What the files that were looked at say, together with the names of all.
    package func verdict() -> Wholeness {
        var verdict = found
        for missing in ShardSeries.gaps(in: files, except: indexed) {
            verdict.note(missing: missing, "from a numbered series of shards.")
        }
        for missing in CheckpointShards.gaps(in: files, except: checkpoints) {
            verdict.note(missing: missing, Self.ofCheckpoint)
        }
        verdict.note(missing: ShardIndex.lacking(in: files), "beside numbered shards, so loaders do not find these.")
        return verdict
    }

    private static let ofCheckpoint =
        "from a distributed checkpoint. If each rank has its own files, push them with --folder and --part."

    /// Looks for the files that this one names.
    private func follow(_ file: FileBytes, named name: FileName) throws(HoldfastError) {
        if ShardIndex.isNamed(name) {
            try spend(InspectionLimits.workOfIndexBytes)
            try followIndex(file, named: name)
        } else if name.name == "model_index.json" {
            try spend(InspectionLimits.workOfIndexBytes)
            found.note(
                missing: try NamedFiles.emptyComponents(of: file, in: name.folder, among: files),
                "or without weights, but '\(name.path)' needs that.")
        } else if name.ending == "onnx" {
            found.note(
                missing: try NamedFiles.missingData(ofGraph: file, in: name.folder, among: files),
                "from the external data of '\(name.path)'.")
        } else if name.name == CheckpointShards.metadata,
            let missing = try CheckpointShards.missing(by: file, in: name.folder, among: files)
        {
            checkpoints.insert(name.folder)
            found.note(missing: missing, Self.ofCheckpoint)
        }
    }

    private func followIndex(_ file: FileBytes, named name: FileName) throws(HoldfastError) {
        guard let index = try ShardIndex(file, named: name, among: files) else {
            if ShardIndex.isOfWeights(name) { found.note(name.path, "is no valid index of shards.") }
            return
        }
        indexed.formUnion(index.present)
        if let single = index.shadow {
            found.note(
                "'\(single)' hides the shards of '\(name.path)' from loaders. Remove the older one of the two.",
                paths: [single, name.path])
        } else if !index.isOfFormatLeftOut {
            found.note(missing: index.missing.sorted(), "from the shards that '\(name.path)' names.")
        }
    }

    private func counted(_ file: FileBytes) -> FileBytes {
        FileBytes(count: file.count) { (wanted, offset) throws(HoldfastError) in
            try self.spend(max(wanted, InspectionLimits.readBytesMin))
            return try file.source(wanted, offset)
        }
    }

    private func spend(_ bytes: Int) throws(HoldfastError) {
        guard bytes <= work else { throw FileBytes.tooMuch }
        work -= bytes
    }
}
