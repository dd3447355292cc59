internal import HoldfastBase

/// What the manifest says about the inside of one file. The client reads it for a push, and the leader reads it again.
struct TensorTable {
    var kind = Manifest.Kind.plain
    /// Their index of the file is 0.
    var tensors: [Manifest.Tensor] = []
    var notes: [SafetensorsHeader.Note] = []
    /// Sentences for whoever pushes the file, if Holdfast cannot list its tensors. They name the file and the reason.
    var warning: String?
    /// The lengths of the chunks that a push cuts the file into.
    let cuts: () -> [UInt32]

    /// Reads the header of a file that is named as safetensors or GGUF. Throws `invalidArgument` if it is not that.
    init(path: String, fileBytes: UInt64, from source: @escaping GGUFHeader.Source) throws(HoldfastError) {
        if SafetensorsHeader.isNamed(path) {
            let length = try SafetensorsHeader.length(prefix: try source(8, 0), file: path, fileBytes: fileBytes)
            guard length <= InspectionLimits.wholeBytesMax else {
                throw HoldfastError(
                    .invalidArgument, "The header of '\(path)' is longer than 16 MiB. Split the file.",
                    details: ["file": path])
            }
            let header = try SafetensorsHeader(json: try source(Int(length), 8), file: path, fileBytes: fileBytes)
            (kind, notes) = (.safetensors, header.notes)
            tensors = header.tensors.map { tensor in
                Manifest.Tensor(
                    name: tensor.name, type: tensor.type, shape: tensor.shape, file: 0,
                    offset: header.dataStart + tensor.begin, bytes: tensor.end - tensor.begin)
            }
            cuts = { ChunkCuts.safetensors(header) }
        } else if GGUFHeader.isNamed(path),
            let header = try GGUFHeader.read(file: path, fileBytes: fileBytes, from: source)
        {
            (kind, tensors) = (.gguf, header.tensors)
            cuts = { ChunkCuts.gguf(header, fileBytes: fileBytes) }
        } else {
            cuts = { ChunkCuts.plain(bytes: fileBytes) }
        }
    }
}
