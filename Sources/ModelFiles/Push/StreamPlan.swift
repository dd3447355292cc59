package import HoldfastBase
internal import ReplicaCore
internal import Synchronization

/// The files of a push from streams, checked and sorted.
package final class StreamPlan: Sendable {
    /// One file.
    struct File: Sendable {
        var path: String
        var bytes: UInt64
        /// What the caller has stated.
        var sha256: Digest?
        var origin: any ByteOrigin
        /// Set for a copy that keeps its cuts.
        var layout: FileLayout?
        /// If this is false, `bytes` is 0, and the reader finds the end.
        var isSized = true
        /// False for a copy, whose bytes the cluster has already.
        var refusesCredentials = false
    }

    private let files: [File]
    /// The bytes of all files whose length is known.
    package let totalBytes: UInt64
    /// Whether the length of every file is known.
    package var isSized: Bool { files.allSatisfy(\.isSized) }
    let canReadAgain: Bool
    private let noted = Mutex<[PushWarning]>([])

    /// Checks the arguments, and writes the files of unknown length into `directory`, unless it `readsOnce`.
    ///
    /// - Parameter earlier: the version that the cluster will compare this one with. A file that may be the same as in
    ///   that version keeps its cuts, so that equal files give an equal root.
    package init(
        _ sources: [FileSource], spoolingIn directory: String? = nil, readsOnce: Bool = false,
        allowsCredentials: Bool = false,
        earlier: () async throws(HoldfastError) -> Manifest? = { nil }
    ) async throws(HoldfastError) {
        canReadAgain = !readsOnce
        let planned = try await WorkThreads.models.run { () throws(HoldfastError) in
            try Self.sorted(sources).map { (source) throws(HoldfastError) in try Self.plan(source) }
        }
        var (files, total) = ([File](), UInt64(0))
        var spool: SpoolOrigin?
        for (plan, isSized) in planned {
            var file = plan
            if allowsCredentials { file.refusesCredentials = false }
            if file.refusesCredentials, Clutter.isAmongCredentials(file.path) {
                throw CredentialScan.refusal(of: file.path, "is a usual place for credentials")
            }
            if !isSized, readsOnce {
                guard !SafetensorsHeader.isNamed(file.path), !GGUFHeader.isNamed(file.path) else {
                    throw Self.refusal(of: file.path, "needs its length in advance")
                }
                file.isSized = false
            } else if !isSized {
                do {
                    let origin = try await SpoolOrigin(file.origin, after: spool, in: directory)
                    (file.origin, file.bytes, spool) = (origin, UInt64(origin.range.count), origin)
                } catch {
                    throw HoldfastError(wrapping: error)
                }
            }
            guard file.bytes <= ModelLimits.streamedBytesMax - total else {
                throw HoldfastError(.invalidArgument, "The model has too many bytes. Split it into several models.")
            }
            total += file.bytes
            files.append(file)
        }
        let large = files.indices.filter {
            files[$0].layout == nil && files[$0].bytes > ModelLimits.chunkBytesMax
                && !TensorTable.isSuggested(byName: files[$0].path)
        }
        if !large.isEmpty, let earlier = try await earlier() {
            for index in large {
                let file = files[index]
                guard let old = earlier.plainFile(at: file.path, bytes: file.bytes),
                    file.sha256 ?? old.sha256 == old.sha256
                else { continue }
                files[index].layout = FileLayout(
                    path: file.path, bytes: file.bytes, kind: .plain, tensors: [], notes: [],
                    chunks: earlier.chunks(of: old).map(\.bytes))
            }
        }
        (self.files, totalBytes) = (files, total)
    }

    /// The error for a file that is not what the caller has stated.
    static func refusal(of path: String, _ fault: String) -> HoldfastError {
        HoldfastError(.invalidArgument, "'\(path)' \(fault). Nothing was published.", details: ["file": path])
    }

    private static func sorted(_ sources: [FileSource]) throws(HoldfastError) -> [FileSource] {
        guard (1...ModelLimits.filesMax).contains(sources.count) else {
            throw HoldfastError(
                .invalidArgument, "A version has from 1 to \(ModelLimits.filesMax) files, and not \(sources.count).")
        }
        let sorted = sources.sorted { ModelPath.precedes($0.path, $1.path) }
        for (index, source) in sorted.enumerated() {
            if let fault = ModelPath.fault(in: source.path) {
                throw refusal(of: source.path, "cannot be the path of a file, because it \(fault)")
            }
            if index > 0, !ModelPath.precedes(sorted[index - 1].path, source.path) {
                throw refusal(of: source.path, "is there twice")
            }
        }
        if let path = ModelPath.conflict(in: sorted.map(\.path)) {
            throw refusal(of: path, "is a file and a directory")
        }
        return sorted
    }

    private static func plan(_ source: FileSource) throws(HoldfastError) -> (file: File, isSized: Bool) {
        let path = source.path
        switch source.content {
        case .stream(let origin, let bytes, let text):
            let sha256 = text.flatMap { Digest(hex: $0.lowercased()) }
            if text != nil, sha256 == nil { throw refusal(of: path, "has a SHA-256 that is not 64 hex digits") }
            let file = File(path: path, bytes: bytes ?? 0, sha256: sha256, origin: origin, refusesCredentials: true)
            return (file, bytes != nil)
        case .copy(let model, let original):
            let index = try model.index(ofFile: original)
            let old = model.manifest.files[index]
            var file = File(path: path, bytes: old.bytes, sha256: old.sha256, origin: try model.bytes(of: original))
            if model.listsTensors,
                [SafetensorsHeader.isNamed, GGUFHeader.isNamed].allSatisfy({ $0(path) == $0(old.path) })
            {
                file.layout = FileLayout(path: path, copying: index, of: model.manifest)
            }
            return (file, true)
        }
    }
}

extension StreamPlan: PushInput {
    package var fileCount: Int { files.count }
    var warnings: [PushWarning] { noted.withLock { $0 } }

    func reader(of index: Int) -> any PushReader {
        StreamReader(files[index]) { warning in self.noted.withLock { $0.append(warning) } }
    }

    func changed(at index: Int) -> HoldfastError {
        let path = files[index].path
        guard canReadAgain else {
            return HoldfastError(
                .unavailable, "Some bytes of '\(path)' were lost, perhaps in a change of sites. Write it again.",
                details: ["file": path])
        }
        return HoldfastError(
            .preconditionFailed,
            "A node was lost with a part of '\(path)', and the file gave other bytes the second time. Push it again.",
            details: ["file": path])
    }

    func confirm(_ manifest: Manifest) throws(HoldfastError) {
        for (file, read) in zip(files, manifest.files) {
            guard let stated = file.sha256, stated != read.sha256 else { continue }
            throw Self.refusal(of: file.path, "has the SHA-256 \(read.sha256.hex), but \(stated.hex) was stated")
        }
    }
}
