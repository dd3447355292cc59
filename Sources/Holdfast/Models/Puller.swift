internal import Glibc
internal import NIOCore
internal import ReplicaCore
internal import Storage

/// Pulls a model version into a directory, or verifies that it can be read whole.
///
/// Invariants: (1) no byte counts before it has matched its chunk's name; (2) no file of the directory changes before all
/// new files are whole; (3) nothing outside the directory is written, whatever the manifest says; (4) at most
/// `ModelLimits.fetchesMax` chunks are held; (5) only one pull works in a directory.
package struct Puller: Sendable {
    private let chunks: VerifiedChunks
    private let manifest: Manifest
    private let meter: TransferMeter

    /// Updates `directory` to `model`, by the rules of `PullPlan`. If `files` names some, only those are updated.
    /// A pull that was interrupted goes on where it stopped.
    package static func pull(
        _ model: ModelVersion, from source: any ChunkSource, into directory: String, files paths: [String] = [],
        force: Bool = false, progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PullResult {
        let chunks = VerifiedChunks(source.source(for: model))
        do {
            let manifest = try await chunks.manifest(of: model)
            let files = paths.isEmpty ? manifest.files : manifest.files.filter { paths.contains($0.path) }
            if let unknown = paths.first(where: { path in !files.contains { $0.path == path } }) {
                throw model.lacks(file: unknown)
            }
            let described = try model.described(manifest).filter { paths.isEmpty || paths.contains($0.path) }
            let root = try await ModelThreads.run { () throws(HoldfastError) in
                try DirectoryHandle.create(path: directory)
            }
            try root.lock()  // Keeps (5).
            defer { root.unlock() }
            let bytes = files.reduce(0) { $0 + $1.bytes }
            let plan = try await PullPlan(
                files, isWhole: paths.isEmpty, in: root, force: force,
                meter: TransferMeter(totalBytes: bytes, phase: .comparing, progress: progress))
            let meter = TransferMeter(totalBytes: bytes, progress: progress)
            meter.add(plan.wanted.reduce(bytes) { $0 - $1.bytes }, wasPresent: true)
            try await Puller(chunks: chunks, manifest: manifest, meter: meter)
                .update(root, by: plan, isWhole: paths.isEmpty)
            return PullResult(
                model: model, files: described, written: plan.wanted.map(\.path), removed: plan.removed)
        } catch {
            throw ChunkFault.reading(model, HoldfastError(wrapping: error))
        }
    }

    /// Reads every chunk of `model` and checks it and every file's SHA-256.
    package static func verify(
        _ model: ModelVersion, from source: any ChunkSource,
        progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PullResult {
        let chunks = VerifiedChunks(source.source(for: model))
        do {
            let manifest = try await chunks.manifest(of: model)
            let meter = TransferMeter(totalBytes: manifest.totalBytes, progress: progress)
            try await Puller(chunks: chunks, manifest: manifest, meter: meter).readAll()
            return PullResult(model: model, files: try model.described(manifest))
        } catch {
            throw ChunkFault.reading(model, HoldfastError(wrapping: error))
        }
    }

    private func update(_ root: DirectoryHandle, by plan: PullPlan, isWhole: Bool) async throws {
        let staging = try await ModelThreads.run { () throws(HoldfastError) -> DirectoryHandle? in
            // A directory that is up to date may be read-only.
            if plan.isEmpty, try root.status(ModelPath.stagingName) == nil { return nil }
            let staging = try root.directory(ModelPath.stagingName, creating: true)
            if isWhole { try PullFile.removeAll(in: staging, except: plan.wanted) }
            return staging
        }
        guard let staging else { return }
        try await fetch(plan.wanted, into: staging)  // Keeps (2).
        meter.finish(next: .placing)
        try await ModelThreads.run { () throws(HoldfastError) in
            try plan.carryOut(from: staging)
            try root.removeIfEmpty(ModelPath.stagingName)
        }
    }

    private func fetch(_ files: [Manifest.File], into staging: DirectoryHandle) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            var inFlight = 0
            for file in files {
                let target = try await ModelThreads.run { () throws(HoldfastError) in try PullFile(file, in: staging) }
                var offset: UInt64 = 0
                for chunk in manifest.chunks(of: file) {
                    if inFlight == ModelLimits.fetchesMax {  // Keeps (4).
                        try await group.next()
                        inFlight -= 1
                    }
                    inFlight += 1
                    let start = offset
                    group.addTask { try await fetch(chunk, at: start, of: file, into: target) }
                    offset += UInt64(chunk.bytes)
                }
            }
            for try await _ in group {}
        }
    }

    private func fetch(
        _ chunk: Manifest.Chunk, at offset: UInt64, of file: Manifest.File, into target: PullFile
    ) async throws(HoldfastError) {
        var isThere = false
        if target.isResumed {
            isThere = try await ModelThreads.run { () throws(HoldfastError) in try target.holds(chunk, at: offset) }
        }
        if !isThere {
            try await chunks.read(chunk.id, bytes: Int(chunk.bytes), of: file.path) { (bytes) throws(HoldfastError) in
                try target.write(bytes, at: offset)
            }
        }
        meter.add(UInt64(chunk.bytes), wasPresent: isThere)
    }

    /// Reads ahead in any order and hashes whole files in order.
    private func readAll() async throws {
        try await withThrowingTaskGroup(of: (Int, ByteBuffer).self) { group in
            var ready: [Int: ByteBuffer] = [:]
            var asked = 0
            var index = 0
            let owners = manifest.files.flatMap { file in repeatElement(file.path, count: file.chunkCount) }
            for file in manifest.files {
                var hash = SHA256()
                for _ in 0..<file.chunkCount {
                    while asked < manifest.chunks.count, asked < index + ModelLimits.fetchesMax {
                        let (number, chunk, owner) = (asked, manifest.chunks[asked], owners[asked])
                        group.addTask {
                            let bytes = try await chunks.read(chunk.id, bytes: Int(chunk.bytes), of: owner) {
                                (bytes) throws(HoldfastError) in bytes
                            }
                            return (number, bytes)
                        }
                        asked += 1
                    }
                    while ready[index] == nil, let (number, bytes) = try await group.next() { ready[number] = bytes }
                    let bytes = ready.removeValue(forKey: index) ?? ByteBuffer()
                    // A file of one chunk has the chunk's ID as its SHA-256: the manifest was checked for that.
                    if file.chunkCount > 1 { hash = await Self.adding(bytes, to: hash) }
                    meter.add(UInt64(bytes.readableBytes))
                    index += 1
                }
                if file.chunkCount != 1, hash.finish() != file.sha256 {
                    throw HoldfastError(
                        .corrupted,
                        "'\(file.path)' does not have the SHA-256 that was published. Push the model again.",
                        details: ["file": file.path])
                }
            }
        }
    }

    private static func adding(_ bytes: ByteBuffer, to hash: SHA256) async -> SHA256 {
        await ModelThreads.compute {
            var hash = hash
            bytes.withUnsafeReadableBytes { hash.update($0) }
            return hash
        }
    }
}

extension ModelVersion {
    /// The error for a file that this version does not have.
    func lacks(file path: String) -> HoldfastError {
        HoldfastError(
            .notFound,
            "\(name)@\(version) has no file '\(path)'. List its files with: holdfast model show \(name)@\(version)")
    }
}
