internal import Glibc
internal import HoldfastBase
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Builds and checks the folders of a follower's versions.
///
/// Invariants:
/// 1. A folder gets its name when all its files are checked and fsynced. Until then it lies in `work/ID`.
/// 2. No file of a version is ever written to: readers map it, and other versions link to it. A damaged file is
///    replaced by a rename.
/// 3. The manifest of a version is saved before its folder appears. A folder without one is not ours.
/// 4. This process fsyncs a version before it trusts it. After a copy or a crash, it may be only in the page cache.
final class VersionShelf: Sendable {
    /// A file that should have the content of `file`.
    private typealias Copy = (file: Manifest.File, folder: DirectoryHandle, path: String)
    private typealias Kept = (manifest: Manifest, folder: DirectoryHandle)

    private let home: FollowerHome
    /// The identity of each version's files when this process last checked and fsynced them.
    private let checked = Mutex<[String: [StandingFile]]>([:])

    init(_ home: FollowerHome) { self.home = home }

    /// Checks and fsyncs a version. Returns false if it is missing or damaged.
    func isSound(_ id: String) async throws(HoldfastError) -> Bool {
        guard let kept = try await WorkThreads.models.run({ () throws(HoldfastError) in try self.kept(id) })
        else { return false }
        let found = try await lacking(id, kept)
        if found.files.isEmpty { try await accept(id, kept, as: found.standing) }
        return found.files.isEmpty
    }

    /// Forgets a version that is gone.
    func forget(_ id: String) { checked.withLock { $0[id] = nil } }

    /// Builds or mends the folder of a version. It asks `source` only for what no kept version has.
    ///
    /// - Parameter base: the kept version that this one most likely resembles.
    func build(
        _ version: ModelVersion, as id: String, like base: String?, from source: any ChunkSource,
        progress: (@Sendable (TransferProgress) -> Void)?
    ) async throws(HoldfastError) -> (fetchedBytes: UInt64, wireBytes: UInt64, files: [ModelFile]) {
        let chunks = VerifiedChunks(source.source(for: version))
        let manifest = try await manifest(of: version, as: id, from: chunks)
        let (folder, isNew) = try await WorkThreads.models.run {
            [home] () throws(HoldfastError) -> (DirectoryHandle, Bool) in
            if let folder = try home.versions().existing(id) { return (folder, false) }
            return (try self.work(id).directory("files", creating: true), true)
        }
        let (lacking, before) = try await lacking(id, (manifest, folder))
        guard isNew || !lacking.isEmpty else {
            try await accept(id, (manifest, folder), as: before)
            return (0, chunks.wire.bytes, try version.described(manifest))
        }
        let fetched = Atomic<UInt64>(0)
        let meter = TransferMeter(totalBytes: manifest.totalBytes) {
            fetched.store($0.doneBytes - $0.presentBytes, ordering: .relaxed)
            progress?($0)
        }
        let filled = try await fill(
            folder, of: id, with: lacking, like: base, by: Puller(chunks: chunks, manifest: manifest, meter: meter))
        try await WorkThreads.models.run { () throws(HoldfastError) in
            try folder.syncFolders(of: manifest.files.map(\.path))
        }
        // Keeps (1): the fetch may have taken hours, and a linked file is in use meanwhile.
        let (changed, standing) = try await Self.damaged(
            among: manifest.files.map { ($0, folder, $0.path) }, of: manifest,
            known: zip(manifest.files, before).map { filled[Array($0.path.utf8)] ?? $1 })
        if let index = changed.min() { throw Staging.disturbed("\(folder.path)/\(manifest.files[index].path)") }
        try await WorkThreads.models.run { [home] () throws(HoldfastError) in
            if isNew {  // Keeps (1).
                self.forget(id)
                let versions = try home.versions()
                try versions.unlink(id)
                try self.work(id).move("files", to: id, in: versions, replacing: true)
            }
            try self.syncNames(of: id)
            self.checked.withLock { $0[id] = standing }
            try home.own.directory("work").removeTree(id)
        }
        return (fetched.load(ordering: .relaxed), chunks.wire.bytes, try version.described(manifest))
    }

    // MARK: Building

    private func work(_ id: String) throws(HoldfastError) -> DirectoryHandle {
        try home.own.directory("work", creating: true).directory(id, creating: true)
    }

    /// Links whole files where it can, then copies chunks, and fetches the rest.
    ///
    /// - Returns: the state of each file at its last check, by path.
    private func fill(
        _ folder: DirectoryHandle, of id: String, with files: [Manifest.File], like base: String?, by puller: Puller
    ) async throws(HoldfastError) -> [[UInt8]: StandingFile] {
        let (work, twins, local) = try await WorkThreads.models.run {
            [home] () throws(HoldfastError) -> (DirectoryHandle, [Copy], LocalChunks) in
            var local = LocalChunks(for: files, of: puller.manifest)
            var equal: [Digest: (folder: DirectoryHandle, path: String)] = [:]
            for other in try home.own.directory("manifests").names() {
                guard let kept = try self.kept(other) else { continue }
                local.add(kept.manifest, in: kept.folder, isBase: other == base)
                for file in kept.manifest.files where other != id { equal[file.sha256] = (kept.folder, file.path) }
            }
            local.pair(with: puller.manifest)
            let twins = files.compactMap { file in equal[file.sha256].map { Copy(file, $0.folder, $0.path) } }
            return (try self.work(id), twins, local)
        }
        let (unfit, standing) = try await Self.damaged(among: twins, of: puller.manifest)
        let (rest, linked, staging) = try await WorkThreads.models.run {
            () throws(HoldfastError) -> ([Manifest.File], [[UInt8]: StandingFile], Staging) in
            var linked: [[UInt8]: StandingFile] = [:]
            for (index, twin) in twins.enumerated() where !unfit.contains(index) {
                try work.unlink("link")
                // Some file systems have no hard links. The chunks are copied then.
                guard let (above, name) = try? twin.folder.parent(of: twin.path),
                    linkat(above.descriptor, name, work.descriptor, "link", 0) == 0
                else { continue }
                try Self.place("link", of: work, at: twin.file.path, in: folder)
                linked[Array(twin.file.path.utf8)] = standing[index]
            }
            let rest = files.filter { linked[Array($0.path.utf8)] == nil }
            let staging = try Staging(in: work, for: rest, tidying: true)
            try staging.requireRoom(for: rest, in: self.home.folder.path)
            return (rest, linked, staging)
        }
        puller.meter.add(rest.reduce(puller.manifest.totalBytes) { $0 - $1.bytes }, wasPresent: true)
        let fetched = try await puller.fetch(rest, into: staging, reusing: local)
        try await WorkThreads.models.run { () throws(HoldfastError) in
            for file in rest {
                try Self.place(staging.name(of: file), of: staging.directory, at: file.path, in: folder)
            }
        }
        return linked.merging(fetched) { $1 }
    }

    /// Gives a whole file its name, in the place of whatever is in the way, and makes it read-only. Keeps (2).
    private static func place(
        _ temporary: String, of work: DirectoryHandle, at path: String, in folder: DirectoryHandle
    ) throws(HoldfastError) {
        let obstacle: String? =
            switch try StandingFile(path, below: folder) {
            case .absent, .file: nil
            case .directory: path
            case .link(let place), .other(let place): place
            }
        if let obstacle {
            let (above, name) = try folder.parent(of: obstacle)
            try above.removeTree(name)
        }
        let (above, name) = try folder.parent(of: path, creating: true)
        try work.move(temporary, to: name, in: above, replacing: true)
        // A file system without modes may refuse. The mode only guards against accidents.
        if let mode = try above.status(name)?.st_mode { _ = fchmodat(above.descriptor, name, mode & 0o444, 0) }
    }

    // MARK: Checking

    /// The files that a folder lacks, or has with wrong bytes. A file that has not changed since a check is not read.
    private func lacking(_ id: String, _ kept: Kept) async throws(HoldfastError) -> (
        files: [Manifest.File], standing: [StandingFile]
    ) {
        let copies = kept.manifest.files.map { Copy($0, kept.folder, $0.path) }
        let found = try await Self.damaged(among: copies, of: kept.manifest, known: checked.withLock { $0[id] })
        return (found.indexes.sorted().map { kept.manifest.files[$0] }, found.standing)
    }

    /// Fsyncs a version's folders, and then marks the version as verified. Keeps (4).
    private func accept(_ id: String, _ kept: Kept, as standing: [StandingFile]) async throws(HoldfastError) {
        guard checked.withLock({ $0[id] }) != standing else { return }
        try await WorkThreads.models.run { () throws(HoldfastError) in
            try kept.folder.syncFolders(of: kept.manifest.files.map(\.path))
            try self.syncNames(of: id)
        }
        checked.withLock { $0[id] = standing }
    }

    /// Fsyncs a version's manifest, and the folders that lead to the manifest and to the version. Blocks on the disk.
    private func syncNames(of id: String) throws(HoldfastError) {
        try home.own.syncFile(at: "manifests/\(id)")
        try home.own.syncFolders(of: ["manifests/\(id)"])
        try home.folder.syncFolders(of: [home.place(of: id)])
    }

    /// Fsyncs and hashes the files. It skips those that have not changed since `known`.
    private static func damaged(
        among copies: [Copy], of manifest: Manifest, known: [StandingFile]? = nil
    ) async throws(HoldfastError) -> (indexes: Set<Int>, standing: [StandingFile]) {
        let standing = try await WorkThreads.models.run { () throws(HoldfastError) in try look(at: copies) }
        let isWhole = zip(standing, copies).map { standing, copy in
            if case .file(let identity) = standing { identity.bytes == copy.file.bytes } else { false }
        }
        let damaged = Mutex(Set(copies.indices.filter { !isWhole[$0] }))
        let unchecked = copies.indices.filter { isWhole[$0] && known?[$0] != standing[$0] }
        try await forEach(unchecked, window: ModelLimits.diskJobsMax) { (index) throws(HoldfastError) in
            // Keeps (4). A file that cannot be fsynced counts as damaged, so a new one replaces it.
            let copy = copies[index]
            let isDurable = try await WorkThreads.models.run { (try? copy.folder.syncFile(at: copy.path)) != nil }
            if !isDurable { damaged.withLock { _ = $0.insert(index) } }
        }
        let chunks = unchecked.lazy.flatMap { index in
            manifest.placedChunks(of: copies[index].file).map { (index: index, chunk: $0.chunk, offset: $0.offset) }
        }
        try await forEach(chunks, window: ModelLimits.diskJobsMax) { (item) throws(HoldfastError) in
            let copy = copies[item.index]
            let place = LocalChunks.Place(folder: copy.folder, path: copy.path, offset: item.offset)
            let isRight = try await WorkThreads.models.run { place.read(item.chunk) != nil }
            if !isRight { damaged.withLock { _ = $0.insert(item.index) } }
        }
        return (damaged.withLock { $0 }, standing)
    }

    private static func look(at copies: [Copy]) throws(HoldfastError) -> [StandingFile] {
        try copies.map { (copy) throws(HoldfastError) in try StandingFile(copy.path, below: copy.folder) }
    }

    // MARK: Manifests

    private func kept(_ id: String) throws(HoldfastError) -> Kept? {
        guard let folder = try home.versions().existing(id), let manifest = try saved(id) else { return nil }
        return (manifest, folder)
    }

    /// A saved manifest is followed by its SHA-256. Nil if it is absent or damaged.
    private func saved(_ id: String) throws(HoldfastError) -> Manifest? {
        guard let bytes = try home.own.existing("manifests")?.content(of: id) else { return nil }
        let body = Array(bytes.dropLast(Digest.byteCount))
        guard body.withUnsafeBytes({ SHA256.digest(of: $0) }).bytes == Array(bytes.suffix(Digest.byteCount))
        else { return nil }
        return try? Manifest(decoding: body)
    }

    private func manifest(
        of version: ModelVersion, as id: String, from chunks: VerifiedChunks
    ) async throws(HoldfastError) -> Manifest {
        if let saved = try await WorkThreads.models.run({ () throws(HoldfastError) in try self.saved(id) }) {
            return saved
        }
        let manifest = try await chunks.manifest(of: version)
        forget(id)
        try await WorkThreads.models.run { [home] () throws(HoldfastError) in  // Keeps (3).
            let (body, manifests) = (manifest.encoded(), try home.own.directory("manifests", creating: true))
            // It gets its name after the fsync, so that a later attempt never trusts a file whose fsync has failed.
            try home.own.write(body + body.withUnsafeBytes { SHA256.digest(of: $0) }.bytes, to: "manifest.new").sync()
            try home.own.move("manifest.new", to: id, in: manifests, replacing: true)
            try manifests.sync()
            try home.own.sync()
        }
        return manifest
    }
}
