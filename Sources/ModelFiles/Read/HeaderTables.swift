internal import HoldfastBase
internal import ReplicaCore

/// The tensors of a version: those in its manifest, and those that only the headers of its files list (`TensorTable`).
struct HeaderTables: Sendable {
    /// In order of files and of their data.
    private(set) var tensors: [Manifest.Tensor]
    /// The files that should have tensors, and have no table.
    private(set) var unlisted: [Model.UnlistedFile] = []

    init(tensors: [Manifest.Tensor]) { self.tensors = tensors }

    /// Reads nothing for a usual model.
    static func read(
        _ manifest: Manifest, _ files: [ModelFile], from chunks: VerifiedChunks
    ) async throws(HoldfastError) -> HeaderTables {
        let candidates = files.indices.filter { manifest.files[$0].kind == .plain && mayHaveTensors(files[$0]) }
        guard !candidates.isEmpty else { return HeaderTables(tensors: manifest.tensors) }
        let found = try await Inspection.run(manifest, from: chunks) { (inspection) throws(HoldfastError) in
            HeaderTables(candidates, inspection)
        }
        if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
        return found
    }

    /// Weights can also have the mark of a template or a setting in their metadata.
    private static func mayHaveTensors(_ file: ModelFile) -> Bool {
        TensorTable.isSuggested(byName: file.path) || [.safetensors, .gguf].contains(file.content)
            || [.template, .remoteCode].contains(file.content)
                && !ModelPath.ends(file.path, in: [".json", ".jinja"] + CodeSettings.yamlEndings)
    }
}

extension HeaderTables {
    private init(_ candidates: [Int], _ inspection: Inspection) {
        tensors = inspection.manifest.tensors
        // A header that cannot be fetched must not hide the rest of the version, nor make us wait once for each file.
        var obstacle: String?
        for (count, index) in candidates.enumerated() {
            let file = inspection.manifest.files[index]
            if count >= InspectionLimits.headersMax || tensors.count > ModelLimits.manifestItemsMax {
                obstacle = "the version has too many such files or tensors"
            }
            var table = TensorTable(plainBytes: file.bytes, because: obstacle)
            do throws(HoldfastError) {
                if obstacle == nil {
                    table = try TensorTable.ofContent(file.path, file.bytes, inspection.bytes(of: file).read)
                }
            } catch {
                obstacle = "a header could not be read (\(error.message))"
            }
            if let reason = table.absence ?? obstacle { unlisted.append(.init(path: file.path, reason: reason)) }
            for var tensor in table.tensors {
                tensor.file = index
                tensors.append(tensor)
            }
        }
        tensors.sort { $0.file < $1.file }
    }
}
