internal import HoldfastBase

/// The tensors of one file. The client reads the table for a push, and the leader reads it again.
///
/// A manifest holds only the tables that every release reads and writes alike. So equal files have the same root in
/// every release. Any other file is plain in the manifest, and a reader finds its table in its header (`HeaderTables`).
struct TensorTable {
    var kind = Manifest.Kind.plain
    /// Their index of the file is 0.
    var tensors: [Manifest.Tensor] = []
    var notes: [SafetensorsHeader.Note] = []
    /// Why Holdfast cannot list the file's tensors, as a part of a sentence.
    private(set) var absence: String?
    /// What is wrong with the file, if `ofContent` has found it damaged.
    private(set) var fault: String?
    /// A sentence for whoever pushes the file, if Holdfast cannot list its tensors. It names the file and the reason.
    private(set) var warning: String?
    /// The lengths of the chunks that a push cuts the file into.
    private(set) var cuts: () -> [UInt32]

    /// What a manifest says about a file. Throws `invalidArgument` for a damaged `*.safetensors` or `*.gguf`.
    init(path: String, fileBytes: UInt64, from source: @escaping GGUFHeader.Source) throws(HoldfastError) {
        var found = TensorTable(plainBytes: fileBytes)
        if SafetensorsHeader.isNamed(path) {
            found = try Self.safetensors(path, fileBytes, source)
        } else if GGUFHeader.isNamed(path) {
            found = try Self.gguf(path, fileBytes, source)
        } else if Self.isSuggested(byName: path) {
            found.absence = try Self.ofContent(path, fileBytes, source).absence
        }
        self = found.fitsManifest ? found : TensorTable(plainBytes: fileBytes, because: found.absence)
        warning = absence.map { "'\(path)' is stored without a tensor table, because \($0)." }
    }

    /// No table.
    init(plainBytes: UInt64, because absence: String? = nil) {
        self.absence = absence
        cuts = { ChunkCuts.plain(bytes: plainBytes) }
    }

    /// What a file holds, whatever its name. Throws only if its bytes cannot be read.
    static func ofContent(
        _ path: String, _ fileBytes: UInt64, _ source: @escaping GGUFHeader.Source
    ) throws(HoldfastError) -> TensorTable {
        let head = try source(InspectionLimits.readBytesMin, 0)
        do throws(HoldfastError) {
            if head.starts(with: "GGUF".utf8) { return try gguf(path, fileBytes, source) }
            if SafetensorsHeader.begins(head) { return try safetensors(path, fileBytes, source) }
            return TensorTable(
                plainBytes: fileBytes, because: isSuggested(byName: path) ? "it is neither safetensors nor GGUF" : nil)
        } catch {
            guard let fault = error.details[faultDetail] else { throw error }
            var table = TensorTable(plainBytes: fileBytes, because: "it is not valid (\(fault))")
            table.fault = fault
            return table
        }
    }

    /// Whether people expect tensors in a file of this name.
    static func isSuggested(byName path: String) -> Bool {
        ModelPath.ends(path, in: [".safetensors", ".safetensor", ".sft", ".gguf"])
    }

    /// The error for a file that is not valid in its format. `fault` may quote names and shapes of any length.
    static func damage(_ fault: String, of file: String, format: String) -> HoldfastError {
        let fault = fault.shortened(toBytes: 400)
        return HoldfastError(
            .invalidArgument, "'\(file)' is not a valid \(format) file: \(fault). Download or export it again.",
            details: ["file": file, faultDetail: fault])
    }

    /// The detail of an error that says what is wrong with a header.
    static let faultDetail = "fault"

    /// Reads a file as safetensors. Throws `invalidArgument` if it is damaged.
    static func safetensors(
        _ path: String, _ fileBytes: UInt64, _ source: GGUFHeader.Source
    ) throws(HoldfastError) -> TensorTable {
        var table = TensorTable(plainBytes: fileBytes)
        let length = try SafetensorsHeader.length(prefix: try source(8, 0), file: path, fileBytes: fileBytes)
        guard length <= InspectionLimits.wholeBytesMax else {
            table.absence = "its header is longer than 16 MiB"
            return table
        }
        let header = try SafetensorsHeader(json: try source(Int(length), 8), file: path, fileBytes: fileBytes)
        (table.kind, table.notes) = (.safetensors, header.notes)
        table.absence = header.unknownType.map { "this release of Holdfast does not know the dtype '\($0)'" }
        table.tensors = header.tensors.map { tensor in
            Manifest.Tensor(
                name: tensor.name, type: tensor.type, shape: tensor.shape, file: 0,
                offset: header.dataStart + tensor.begin, bytes: tensor.end - tensor.begin)
        }
        table.cuts = { ChunkCuts.safetensors(header) }
        return table
    }

    private static func gguf(
        _ path: String, _ fileBytes: UInt64, _ source: @escaping GGUFHeader.Source
    ) throws(HoldfastError) -> TensorTable {
        var table = TensorTable(plainBytes: fileBytes)
        guard let header = try GGUFHeader.read(file: path, fileBytes: fileBytes, from: source) else {
            table.absence = "this release of Holdfast does not know its version of GGUF, or a type in its metadata"
            return table
        }
        (table.kind, table.tensors, table.absence) = (.gguf, header.tensors, header.absence)
        table.cuts = { ChunkCuts.gguf(header, fileBytes: fileBytes) }
        return table
    }

    /// Readers of manifests take two names for one if Unicode calls them equivalent.
    private var fitsManifest: Bool {
        absence == nil && tensors.allSatisfy(\.type.fitsManifest) && Set(tensors.map(\.name)).count == tensors.count
    }
}
