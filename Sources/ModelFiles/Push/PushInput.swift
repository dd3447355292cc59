internal import HoldfastBase
internal import ReplicaCore

/// The files of a push, in the order of their paths' bytes: those of a directory, or streams.
protocol PushInput: Sendable {
    var fileCount: Int { get }
    /// The bytes of all files.
    var totalBytes: UInt64 { get }
    /// They are complete when all files were read.
    var warnings: [PushWarning] { get }
    /// If this is false, the push keeps each chunk until a quorum has it, and never opens a file twice.
    var canReadAgain: Bool { get }
    /// A reader of a file. It opens the file when it is first used.
    func reader(of index: Int) -> any PushReader
    /// The error of a file that has other bytes than before.
    func changed(at index: Int) -> HoldfastError
    /// Throws unless `manifest` shows the files as the caller meant them.
    func confirm(_ manifest: Manifest) async throws(HoldfastError)
}

extension PushInput {
    var canReadAgain: Bool { true }
}

/// Reads one file of a push, in one task.
protocol PushReader: AnyObject {
    /// Call this before the first `read`, or not at all.
    func layout() async throws(HoldfastError) -> FileLayout
    /// Fills `buffer`. Offsets should ascend. A read that reaches the end of the file checks that the file ends there.
    func read(_ count: Int, at offset: UInt64, into buffer: ChunkBuffer) async throws(HoldfastError)
    /// Reads ahead, and adds the chunks that it finds to a layout that `isGrowing`.
    func extend(_ layout: inout FileLayout) async throws(HoldfastError)
}

extension PushReader {
    func extend(_ layout: inout FileLayout) async throws(HoldfastError) { layout.isGrowing = false }
}

/// What a file holds, and where it is cut.
package struct FileLayout: Sendable {
    var path: String
    var bytes: UInt64
    var kind: Manifest.Kind
    /// The manifest later gives each tensor its file's index.
    var tensors: [Manifest.Tensor]
    var notes: [SafetensorsHeader.Note]
    /// The lengths of its chunks. They add up to `bytes`.
    package var chunks: [UInt32]
    var warning: PushWarning?
    /// The hashes of a file that another version has. The push need not read it.
    var stored: (sha256: Digest, chunks: [ChunkID])?
    /// Whether the end of the file is not known yet, so that more chunks may follow.
    var isGrowing = false
}

extension FileLayout {
    /// Reads the header, if the path names a format that has one. Throws `invalidArgument` for a damaged file.
    init(path: String, bytes: UInt64, from source: @escaping GGUFHeader.Source) throws(HoldfastError) {
        // Otherwise the error would speak of a header that is too long.
        if bytes < FileEnd.headBytes, SafetensorsHeader.isNamed(path) || GGUFHeader.isNamed(path),
            let fault = StandIn.fault(ofPointer: try source(Int(bytes), 0))
        {
            throw HoldfastError(
                .invalidArgument, "'\(path)' \(fault)",
                details: ["file": path, TensorTable.faultDetail: "it is a pointer"])
        }
        let table = try TensorTable(path: path, fileBytes: bytes, from: source)
        self.init(
            path: path, bytes: bytes, kind: table.kind, tensors: table.tensors, notes: table.notes,
            chunks: table.cuts(),
            warning: table.warning.map { PushWarning(.noTensorTable, $0, paths: [path]) })
    }

    /// A file of a version under another path.
    init(path: String, copying index: Int, of manifest: Manifest) {
        let file = manifest.files[index]
        let tensors = manifest.tensors[manifest.tensors.leadingCount(where: { $0.file < index })...]
        let chunks = manifest.chunks(of: file)
        self.init(
            path: path, bytes: file.bytes, kind: file.kind, tensors: Array(tensors.prefix { $0.file == index }),
            notes: file.notes, chunks: chunks.map(\.bytes), stored: (file.sha256, chunks.map(\.id)))
    }
}
