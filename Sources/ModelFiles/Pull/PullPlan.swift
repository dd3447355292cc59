internal import HoldfastBase
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// What a pull will change in a directory. Making the plan changes nothing.
///
/// Invariants:
/// 1. Without force, a file is replaced or removed only if it has exactly the content that an earlier pull gave it.
/// 2. A file whose path is neither in the record nor in the version is never touched. No link is followed.
/// 3. A file is in the record before it gets its name, and until it is gone. So the next pull, of any version, can go on
///    wherever this one stops.
/// 4. A pull succeeds only if all its files are still in place after the last one has arrived.
/// 5. No pull leaves weights that a loader may take for the version's, or files that a pull of another version wrote
///    at the version's paths. Force changes nothing about that.
struct PullPlan: Sendable {
    /// The files to fetch.
    private(set) var wanted: [Manifest.File] = []
    /// The paths of the files to remove.
    private(set) var removed: [String] = []
    private let root: DirectoryHandle
    private let force: Bool
    private let before: PullRecord
    private var after: PullRecord
    /// What stood at each path that will change.
    private var seen: [[UInt8]: StandingFile] = [:]
    /// What each file was when it was known to be right.
    private var right: [[UInt8]: StandingFile] = [:]
    /// The large files, as they were when they were hashed.
    private var hashed: [[UInt8]: (identity: FileIdentity, digest: Digest)] = [:]
    private let read: HashedFiles
    /// Directories that only earlier versions needed. They go if they become empty.
    private var oldDirectories: Set<[UInt8]> = []
    /// Files with content that no pull gave them.
    private var conflicts: [(path: String, wasPulled: Bool)] = []

    /// Compares the directory with `files`. If they are a whole version, the other files of earlier pulls will go.
    init(
        _ files: [Manifest.File], isWhole: Bool, in root: DirectoryHandle, force: Bool, meter: TransferMeter
    ) async throws(HoldfastError) {
        self.root = root
        self.force = force
        read = HashedFiles(in: root)
        let record = try await WorkThreads.models.run { () throws(HoldfastError) in try PullRecord.read(in: root) }
        guard record != nil || force else {
            let path = "\(root.path)/\(ModelPath.recordName)"
            throw HoldfastError(
                .preconditionFailed,
                "The list of pulled files, '\(path)', is damaged. Pull into an empty directory, or add --force, which "
                    + "leaves files of other versions behind.", details: ["file": path])
        }
        before = record ?? PullRecord()
        let keys = Set(files.map { Array($0.path.utf8) })
        after = PullRecord(entries: isWhole ? [] : before.entries.filter { !keys.contains($0.key) })
        let known = Dictionary(grouping: before.entries, by: \.key)
        for (key, entries) in known where isWhole && !keys.contains(key) { try await planRemoval(entries) }
        removed.sort(by: ModelPath.precedes)
        oldDirectories.subtract(keys.flatMap(Self.directories))
        try await hashAtOnce(files.filter { $0.bytes > ModelLimits.chunkBytesMax }, meter)
        for file in files { try await plan(file, known: known[Array(file.path.utf8)] ?? [], meter) }
        hashed = [:]
        if let refusal { throw refusal }  // Keeps (1).
    }

    /// Throws if the pull of `files` would leave a mixture of this version and something else. Keeps (5).
    func refuseMixture(pulling files: [Manifest.File], of all: [Manifest.File], as model: ModelVersion)
        async throws(HoldfastError)
    {
        let pulled = Set(before.entries.map(\.key))
        // Whoever pulls only a tokenizer into the folder of a checkpoint means to keep the checkpoint's weights.
        let hasWeights = files.contains { RivalWeights.isWeights($0.path) }
        func refusal(_ paths: [String], _ fault: String, _ advice: String) -> HoldfastError {
            let paths = paths.map { "\(root.path)/\($0)" }.sorted()
            return HoldfastError(
                .alreadyExists, "Nothing was changed, because \(fault): \(Self.list(paths)). \(advice)",
                details: ["file": paths[0]])
        }
        let gone = Set(removed)
        let rivals = try await WorkThreads.models.run { [root] () throws(HoldfastError) in
            try RivalWeights.paths(below: root, of: all.map(\.path))
        }.filter { !gone.contains($0) && (hasWeights || pulled.contains(Array($0.utf8))) }
        var stale = rivals.filter { pulled.contains(Array($0.utf8)) }
        if stale.count < rivals.count {
            throw refusal(
                rivals, "a loader could take other weights for those of \(model.reference)",
                "Move these files away, or pull into another directory.")
        }
        let chosen = Set(files.map { Array($0.path.utf8) })
        for file in all where files.count < all.count {
            let entry = PullRecord.Entry(file)
            guard !chosen.contains(entry.key), !before.entries.contains(entry),
                pulled.contains(entry.key) || hasWeights && RivalWeights.isWeights(file.path),
                case .file(let identity) = try await look(at: file.path)
            else { continue }
            if try await match(identity, among: [entry]) == nil { stale.append(file.path) }
        }
        guard !stale.isEmpty else { return }
        throw refusal(
            stale, "the directory would mix \(model.reference) with files of another version",
            "Pull the whole version, or pull into another directory.")
    }

    /// Whether the directory is as it should be.
    var isEmpty: Bool { wanted.isEmpty && before == after }

    /// The files that the pull will replace or remove. The new files may have chunks in common with them.
    var outgoing: [String] {
        seen.compactMap { key, standing in
            if case .file = standing { String(decoding: key, as: UTF8.self) } else { nil }
        }
    }

    /// Throws if an outgoing file was edited during the download. An edit can keep length and `mtime`, so a doubtful
    /// file is hashed again. Keeps (1).
    ///
    /// - Parameter touchedOnly: takes only those whose `ctime` has moved since their last hash. A `chmod` or a link moves
    ///   it too, so only the bytes can tell.
    func checkForHiddenEdits(touchedOnly: Bool) async throws(HoldfastError) {
        for path in outgoing where !force {
            guard let known = read[path], case .file(let identity)? = seen[Array(path.utf8)] else { continue }
            let isDoubtful = try await WorkThreads.models.run { () throws(HoldfastError) -> Bool in
                guard try StandingFile(path, below: root) == .file(identity) else { throw changed(path) }
                return try touchedOnly ? read.wasTouched(path) : read.isDoubtful(path)
            }
            if isDoubtful, try await digest(of: path, identity, nil) != known.digest { throw changed(path) }
        }
    }

    private func changed(_ path: String) -> HoldfastError {
        HoldfastError(
            .preconditionFailed, "'\(root.path)/\(path)' changed during the pull, so no file was replaced. Pull again.",
            details: ["file": "\(root.path)/\(path)"])
    }

    /// Removes the old files and moves the new ones out of `staging`, where they were whole as `fetched`. Blocks on the
    /// disk.
    mutating func carryOut(from staging: Staging, fetched: [[UInt8]: StandingFile]) throws(HoldfastError) {
        // Keeps (1): the download may have taken hours.
        try requireRootInPlace()
        for (key, standing) in seen {
            let path = String(decoding: key, as: UTF8.self)
            guard try StandingFile(path, below: root) == standing else { throw changed(path) }
        }
        guard try PullRecord.read(in: root) ?? PullRecord() == before else { throw Staging.disturbed(root.path) }
        let both = PullRecord(entries: before.entries.union(after.entries))
        try both.write(in: root, through: staging)  // Keeps (3).
        for path in removed {
            let (directory, name) = try root.parent(of: path)
            try directory.unlink(name)
        }
        for key in oldDirectories.sorted(by: { $0.count > $1.count }) {
            let path = String(decoding: key, as: UTF8.self)
            guard try StandingFile(path, below: root) == .directory else { continue }
            let (directory, name) = try root.parent(of: path)
            try directory.removeIfEmpty(name)
        }
        for file in wanted {
            let (directory, name) = try root.parent(of: file.path, creating: true)
            let replacing = if case .file = seen[Array(file.path.utf8)] { true } else { false }
            right[Array(file.path.utf8)] = fetched[Array(file.path.utf8)]
            try staging.move(staging.name(of: file), to: name, in: directory, replacing: replacing)
        }
        try root.syncFolders(of: both.entries.map(\.path))  // Keeps (3) in a power failure.
        guard try PullRecord.read(in: root) == both else { throw Staging.disturbed(root.path) }
        if after != both { try after.write(in: root, through: staging) }
    }

    /// Throws unless the directory has all of `files`. Keeps (4).
    func confirm(_ files: [Manifest.File]) async throws(HoldfastError) {
        let doubtful = try await WorkThreads.models.run { () throws(HoldfastError) in
            try requireRootInPlace()
            var doubtful: [Manifest.File] = []
            for file in files {
                let key = Array(file.path.utf8)
                let stayedDuringDownload = seen[key] == nil && !wanted.isEmpty
                if try StandingFile(file.path, below: root) != right[key] {
                    doubtful.append(file)
                } else if stayedDuringDownload, try read.isDoubtful(file.path) {
                    doubtful.append(file)
                }
            }
            return doubtful
        }
        // Some file systems give a file another number or time when it is renamed. So only the bytes can tell.
        for file in doubtful {
            guard case .file(let identity) = try await look(at: file.path),
                try await match(identity, among: [PullRecord.Entry(file)]) != nil
            else { throw Staging.disturbed("\(root.path)/\(file.path)") }
        }
    }

    private func requireRootInPlace() throws(HoldfastError) {
        if try root.isAtItsPath() { return }
        throw HoldfastError(
            .preconditionFailed, "'\(root.path)' was moved or replaced during this pull. Pull again.",
            details: ["file": root.path])
    }

    /// Fsyncs the folders of the files that were there already. An earlier pull may have stopped before it did that.
    func syncKeptFolders(of files: [Manifest.File]) async throws(HoldfastError) {
        let kept = files.map(\.path).filter { seen[Array($0.utf8)] == nil }
        guard !kept.isEmpty else { return }
        try await WorkThreads.models.run { [root] () throws(HoldfastError) in try root.syncFolders(of: kept) }
    }

    // MARK: Planning

    private mutating func planRemoval(_ known: [PullRecord.Entry]) async throws(HoldfastError) {
        let (key, path) = (known[0].key, known[0].path)
        oldDirectories.formUnion(Self.directories(of: key))
        let standing = try await look(at: path)
        // A link or a directory in its place did not come from a pull.
        guard case .file(let identity) = standing else { return }
        if !force, try await match(identity, among: known) == nil { conflicts.append((path, true)) }
        removed.append(path)
        seen[key] = standing
    }

    private mutating func plan(
        _ file: Manifest.File, known: [PullRecord.Entry], _ meter: TransferMeter
    ) async throws(HoldfastError) {
        let entry = PullRecord.Entry(file)
        let standing = try await look(at: file.path)
        switch standing {
        case .absent: break
        case .file(let identity):
            let found = try await match(identity, among: force ? [entry] : [entry] + known, meter)
            if found == entry {
                // The user's own copy of a file stays the user's.
                if force || !known.isEmpty { after.entries.insert(entry) }
                right[entry.key] = standing
                return
            }
            if found == nil, !force { conflicts.append((file.path, !known.isEmpty)) }
        case .link(let place): throw DirectoryHandle.linkRefused("\(root.path)/\(place)")
        case .other(let place): try await requireGoing(place)
        case .directory: try await requireGoing(file.path)
        }
        wanted.append(file)
        seen[entry.key] = standing
        after.entries.insert(entry)
    }

    /// Throws unless this pull removes `path` and everything in it: a file becomes a directory, or the other way round.
    private func requireGoing(_ path: String) async throws(HoldfastError) {
        if seen[Array(path.utf8)] != nil { return }
        guard oldDirectories.contains(Array(path.utf8)), try await look(at: path) == .directory else {
            throw StandingFile.inTheWay("\(root.path)/\(path)")
        }
        let names = try await WorkThreads.models.run { [root] () throws(HoldfastError) in
            let (directory, name) = try root.parent(of: path)
            return try directory.directory(name).names()
        }
        for name in names { try await requireGoing("\(path)/\(name)") }
    }

    private func look(at path: String) async throws(HoldfastError) -> StandingFile {
        try await WorkThreads.models.run { [root] () throws(HoldfastError) in try StandingFile(path, below: root) }
    }

    /// Hashes those of the files that are there with the right length.
    private mutating func hashAtOnce(_ files: [Manifest.File], _ meter: TransferMeter) async throws(HoldfastError) {
        let found = Mutex(hashed)
        try await forEach(files, window: ModelLimits.diskJobsMax) { [self] (file) throws(HoldfastError) in
            guard case .file(let identity) = try await look(at: file.path), identity.bytes == file.bytes else { return }
            let digest = try await digest(of: file.path, identity, meter)
            found.withLock { $0[Array(file.path.utf8)] = (identity, digest) }
        }
        hashed = found.withLock { $0 }
    }

    /// Which of the entries of one path the file has.
    private func match(
        _ identity: FileIdentity, among entries: [PullRecord.Entry], _ meter: TransferMeter? = nil
    ) async throws(HoldfastError) -> PullRecord.Entry? {
        let candidates = entries.filter { $0.bytes == identity.bytes }
        guard let path = candidates.first?.path else { return nil }
        let digest = try await digest(of: path, identity, meter)
        return candidates.first { $0.sha256 == digest }
    }

    private func digest(of path: String, _ identity: FileIdentity, _ meter: TransferMeter?) async throws(HoldfastError)
        -> Digest
    {
        if let known = hashed[Array(path.utf8)], known.identity == identity { return known.digest }
        return try await read.hash(path, bytes: identity.bytes, meter)
    }

    private var refusal: HoldfastError? {
        let paths = conflicts.map { "\(root.path)/\($0.path)" }.sorted()
        guard let first = paths.first else { return nil }
        let names = Self.list(paths)
        let loss = conflicts.allSatisfy(\.wasPulled) ? "your edits of" : "your own content in"
        let them = paths.count == 1 ? "it" : "them"
        return HoldfastError(
            .alreadyExists,
            "Nothing was changed, because the pull would destroy \(loss) \(names). Move \(them) away, or add --force.",
            details: ["file": first])
    }

    private static func list(_ paths: [String]) -> String {
        paths.prefix(10).map { "'\($0)'" }.joined(separator: ", ")
            + (paths.count > 10 ? " and \(paths.count - 10) more" : "")
    }

    /// The paths of the directories above a path.
    static func directories(of key: [UInt8]) -> [[UInt8]] {
        key.indices.filter { key[$0] == UInt8(ascii: "/") }.map { Array(key[..<$0]) }
    }
}
