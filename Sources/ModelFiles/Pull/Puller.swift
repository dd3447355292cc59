internal import Glibc
package import HoldfastBase
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Pulls a model version into a directory, or verifies that it can be read whole.
///
/// Invariants: (1) no byte counts before it has matched its chunk's name; (2) no file of the directory changes before all
/// new files are whole and fsynced; (3) nothing outside the directory is written, whatever the manifest says; (4) at most
/// `ModelLimits.pullChunks` are held; (5) pulls into one directory take turns, or at least none reports a
/// mix of versions as its own.
package struct Puller: Sendable {
    let chunks: VerifiedChunks
    let manifest: Manifest
    let meter: TransferMeter
    /// Nil if the files are to stay in the page cache.
    var direct: DirectWriter?

    /// Updates `directory` to `model`, by the rules of `PullPlan`. If `files` names files or folders, only those are
    /// updated. A pull that was interrupted goes on where it stopped. It waits for another pull into the directory.
    package static func pull(
        _ model: ModelVersion, from source: any ChunkSource, into directory: String, files paths: [String] = [],
        force: Bool = false, bypassesCache: Bool = false, progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PullResult {
        let chunks = VerifiedChunks(source.source(for: model))
        do {
            let manifest = try await chunks.manifest(of: model)
            var chosen = Set(paths.isEmpty ? manifest.files.indices : 0..<0)
            for path in paths {
                let found = manifest.indexes(ofFilesAt: path)
                guard !found.isEmpty else { throw model.lacks(file: path) }
                chosen.formUnion(found)
            }
            let (indexes, all) = (chosen.sorted(), try model.described(manifest))
            let (files, described) = (indexes.map { manifest.files[$0] }, indexes.map { all[$0] })
            let root = try await WorkThreads.models.run { () throws(HoldfastError) in
                try DirectoryHandle.create(path: directory)
            }
            let bytes = files.reduce(0) { $0 + $1.bytes }
            var lock = try await PullLock(root) {  // Keeps (5).
                var waiting = TransferProgress(doneBytes: 0, totalBytes: bytes, phase: .comparing)
                waiting.isWaiting = true
                progress?(waiting)
            }
            defer { lock.release() }
            let plan = try await PullPlan(
                files, isWhole: paths.isEmpty, in: root, force: force,
                meter: TransferMeter(totalBytes: bytes, phase: .comparing, progress: progress))
            try await plan.refuseMixture(pulling: files, of: manifest.files, as: model)
            if !force, let finding = model.incomplete, !plan.outgoing.isEmpty {
                throw HoldfastError(
                    .alreadyExists,
                    "Nothing was changed, because \(model.reference) is incomplete, and would replace or remove files "
                        + "in '\(root.path)'. \(finding) Pull a whole version, pull into a new directory, or add --force."
                )
            }
            var local = await WorkThreads.models.compute { LocalChunks(for: plan.wanted, of: manifest) }
            for path in plan.outgoing where !plan.wanted.isEmpty { try await local.scan(path, in: root) }
            local.pair(with: manifest)
            let meter = TransferMeter(totalBytes: bytes, progress: progress)
            meter.add(plan.wanted.reduce(bytes) { $0 - $1.bytes }, wasPresent: true)
            let done = try await Puller(
                chunks: chunks, manifest: manifest, meter: meter, direct: bypassesCache ? DirectWriter() : nil
            )
            .update(root, by: plan, reusing: local, isWhole: paths.isEmpty)
            try await done.confirm(files)
            try await done.syncKeptFolders(of: files)
            var result = PullResult(
                model: model, files: described, written: plan.wanted.map(\.path), removed: plan.removed)
            result.wireBytes = chunks.wire.bytes
            return result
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
            var result = PullResult(model: model, files: try model.described(manifest))
            result.wireBytes = chunks.wire.bytes
            return result
        } catch {
            throw ChunkFault.reading(model, HoldfastError(wrapping: error))
        }
    }

    /// Returns the plan as it was carried out.
    private func update(
        _ root: DirectoryHandle, by plan: PullPlan, reusing local: LocalChunks, isWhole: Bool
    ) async throws -> PullPlan {
        let staging = try await WorkThreads.models.run { () throws(HoldfastError) -> Staging? in
            // A directory that is up to date may be read-only.
            if plan.isEmpty, try root.status(ModelPath.stagingName) == nil { return nil }
            let staging = try Staging(in: root, for: plan.wanted, tidying: isWhole)
            try staging.requireRoom(for: plan.wanted, in: root.path)
            return staging
        }
        guard let staging, !plan.isEmpty else { return plan }
        let fetched = try await fetch(plan.wanted, into: staging, reusing: local)  // Keeps (2).
        meter.finish(next: .placing)
        try await plan.checkForHiddenEdits(touchedOnly: false)
        // That and the fsyncs may have taken long.
        try await plan.checkForHiddenEdits(touchedOnly: true)
        // Keeps (2).
        try await forEach(plan.wanted, window: ModelLimits.diskJobsMax) { (file) throws(HoldfastError) in
            let standing = try await WorkThreads.models.run { () throws(HoldfastError) in
                try StandingFile(staging.name(of: file), below: staging.directory)
            }
            if standing != fetched[Array(file.path.utf8)] { try await check(file, in: staging) }
        }
        return try await WorkThreads.models.run { () throws(HoldfastError) in
            var plan = plan
            try plan.carryOut(from: staging, fetched: fetched)
            return plan
        }
    }

    /// The chunks of `files` in order, to be walked once. `place` hears of each chunk when its turn comes.
    private func wanted<Place>(
        of files: [Manifest.File], place: @escaping (Manifest.File, Manifest.Chunk, _ offset: UInt64) -> Place
    ) -> some Sequence<VerifiedChunks.Wanted<Place>> {
        files.lazy.flatMap { file in
            manifest.placedChunks(of: file).lazy.map { (chunk, offset) -> VerifiedChunks.Wanted<Place> in
                (chunk.id, Int(chunk.bytes), file.path, place(file, chunk, offset))
            }
        }
    }

    /// Makes the temporary files whole and durable. It fetches only the chunks that neither they nor `local` have.
    ///
    /// - Returns: the state of each file at its last check, by path.
    func fetch(_ files: [Manifest.File], into staging: Staging, reusing local: LocalChunks) async throws(HoldfastError)
        -> [[UInt8]: StandingFile]
    {
        typealias Open = @Sendable () throws(HoldfastError) -> PullFile
        // A file is open only while its chunks are under way: a model may have a million files.
        let traces = Dictionary(uniqueKeysWithValues: files.map { (Array($0.path.utf8), WriteTrace()) })
        func opener(_ file: Manifest.File) -> Open {
            let opened = Mutex<PullFile?>(nil)
            let trace = traces[Array(file.path.utf8), default: WriteTrace()]
            return { () throws(HoldfastError) in
                try opened.withLock { (opened) throws(HoldfastError) in
                    let target =
                        if let opened { opened } else { try PullFile(file, in: staging, direct: direct, trace: trace) }
                    opened = target
                    return target
                }
            }
        }
        for file in files where file.chunkCount == 0 { _ = try await WorkThreads.models.run(opener(file)) }
        var copy = chunks.copying {
            (place: (open: Open, chunk: Manifest.Chunk, offset: UInt64), bytes) throws(HoldfastError) in
            try await WorkThreads.models.run { () throws(HoldfastError) in
                try place.open().write(bytes, at: place.offset)
            }
            meter.add(UInt64(bytes.readableBytes))
        }
        copy.isThere = { (wanted) throws(HoldfastError) in
            let (open, chunk, offset) = wanted.place
            let isThere = try await WorkThreads.models.run { () throws(HoldfastError) -> Bool in
                if try open().holds(chunk, at: offset) { return true }
                guard let bytes = local.read(chunk) else { return false }
                try open().write(bytes, at: offset)
                return true
            }
            if isThere { meter.add(UInt64(chunk.bytes), wasPresent: true) }
            return isThere
        }
        copy.shortcut = { (wanted) throws(HoldfastError) in
            guard let base = try await WorkThreads.models.run({ local.base(of: wanted.place.chunk) }) else {
                return nil
            }
            return try await chunks.fetch(wanted.id, base: base)
        }
        var open: Open?
        try await copy.copy(
            wanted(of: files) { file, chunk, offset in
                let current = (offset == 0 ? nil : open) ?? opener(file)
                open = current
                return (current, chunk, offset)
            })
        let right = Mutex<[[UInt8]: StandingFile]>([:])
        try await forEach(files, window: ModelLimits.diskJobsMax) { (file) throws(HoldfastError) in
            let status = try await WorkThreads.models.run { () throws(HoldfastError) in try staging.sync(file) }
            if traces[Array(file.path.utf8)]?.explains(status) != true { try await check(file, in: staging) }
            right.withLock { $0[Array(file.path.utf8)] = .file(FileIdentity(status)) }
        }
        return right.withLock { $0 }
    }

    /// Throws unless a temporary file has the right bytes. The next pull then fetches only the wrong chunks.
    private func check(_ file: Manifest.File, in staging: Staging) async throws(HoldfastError) {
        let disturbed = Staging.disturbed("\(staging.directory.path)/\(staging.name(of: file))")
        let status = try await WorkThreads.models.run { () throws(HoldfastError) in
            try staging.directory.status(staging.name(of: file))
        }
        guard let status, status.st_size == file.bytes else { throw disturbed }
        for (chunk, offset) in manifest.placedChunks(of: file) {
            let place = LocalChunks.Place(folder: staging.directory, path: staging.name(of: file), offset: offset)
            guard try await WorkThreads.models.run({ place.read(chunk) != nil }) else { throw disturbed }
        }
    }

    /// Reads in any order. Each chunk waits for the hash of its file so far, and hands it on to the next chunk.
    private func readAll() async throws(HoldfastError) {
        typealias Link = (file: Manifest.File, before: ChunkQueue<SHA256>?, after: ChunkQueue<SHA256>?)
        for file in manifest.files where file.chunkCount == 0 { try Self.check(file, SHA256()) }
        var last: ChunkQueue<SHA256>?
        let links = wanted(of: manifest.files) { file, chunk, offset -> Link in
            let before = last
            last = offset + UInt64(chunk.bytes) < file.bytes ? ChunkQueue() : nil
            return (file, before, last)
        }
        try await chunks.copying { (link: Link, bytes) throws(HoldfastError) in
            // A file of one chunk has the chunk's ID as its SHA-256: the manifest was checked for that.
            if link.file.chunkCount > 1 {
                let hash = try await (link.before?.next() ?? SHA256()).adding(bytes)
                if let after = link.after { after.push(hash) } else { try Self.check(link.file, hash) }
            }
            meter.add(UInt64(bytes.readableBytes))
        }.copy(links)
    }

    private static func check(_ file: Manifest.File, _ hash: SHA256) throws(HoldfastError) {
        var hash = hash
        guard hash.finish() != file.sha256 else { return }
        throw HoldfastError(
            .corrupted, "'\(file.path)' does not have the SHA-256 that was published. Push the model again.",
            details: ["file": file.path])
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
