internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Carries out a `RestorePlan`.
///
/// ```
///  rows of the backup ─▶ the archive on top ─▶ the chunks that these rows name ─▶ a new lineage ─▶ the identity
/// ```
/// Invariants:
/// 1. Every byte is checked against a hash that the sealed manifest leads to, and the rows end with the recorded chain hash.
/// 2. Unless the caller allows it, no directory comes of a restore that lacks something.
/// 3. A token that the repository knows as revoked stays revoked, whatever moment is restored.
struct Restoration: Sendable {
    let plan: RestorePlan
    let reader: any BackupReader
    var threads = BackupThreads.normal
    var rate: SendRate?
    /// Lets empty nodes with the same secret join the new cluster.
    var secret: FoundingSecret?
    var progress = BackupMeter()
    /// Hears of each object that has arrived with the right hash.
    var checked: @Sendable (Digest) -> Void = { _ in }

    /// Makes the data directory of the only member of a new cluster.
    ///
    /// - Parameter isDrill: with too little room, it reads and checks every chunk, and keeps only the smallest version.
    func restore(into path: String, _ options: RestoreOptions, isDrill: Bool = false) async throws(HoldfastError)
        -> RestoreResult
    {
        if let shortfall = plan.shortfall, !options.allowsMissing {
            throw HoldfastError(.corrupted, "\(shortfall) To restore that much, add --allow-missing.")
        }
        guard options.bucket == nil || !options.isForJoining else {
            throw HoldfastError(.invalidArgument, "A node that joins uses its cluster's bucket. Leave out --bucket.")
        }
        let lineage = Lineage(UInt64.random(in: 1...(.max)), UInt64.random(in: 0...(.max)))
        var request = FormatRequest(
            node: options.node, cluster: options.cluster ?? plan.base.cluster, token: "restored \(lineage.hex)",
            members: [.init(node: options.node, endpoint: options.endpoint)], nowMilliseconds: WallClock.milliseconds)
        if isDrill { request.reserveBytes = 0 }
        let contents = try await contents()
        let wasEncrypted = contents.nodes.values.contains { $0["encrypt"] == "true" }
        try DiskEncryption.require(for: path, isNeeded: wasEncrypted && !options.allowUnencrypted && !isDrill)
        let directory = try await threads.run { [request] in
            try request.validate()
            if let url = options.bucket?.url { _ = try ChunkBucket.address(url) }
            return try RestoreDirectory(at: path, keepsChunks: options.bucket == nil)
        }
        let home = try await threads.run { try options.bucket.map { try RestoreBucket($0, in: directory) } }
        defer { if let home { Task { await home.close() } } }
        try await home?.begin(in: directory, options)
        var result = RestoreResult(
            backup: BackupSummary(plan.base), cluster: request.cluster, clusterID: lineage.hex,
            revision: plan.base.revision, hash: plan.base.hash.hex, lastWriteMilliseconds: plan.base.lastWrite,
            shortfall: plan.shortfall, isProtected: plan.claim != nil && plan.isClaimPartial != true)
        var damagedDeleted: [String] = []
        let keepsRevocations = !isDrill && !options.isForJoining
        let later = keepsRevocations ? try await accessOfLaterBackup(in: directory) : nil
        let found = try await withRows(of: contents, in: directory) { (rows) throws(HoldfastError) in
            let (versions, withoutLists) = try await threads.run {
                let all = try BackupDraft.versions(at: AppliedState(loading: rows), rows: rows)
                let lacking = try all.filter { try !$0.0.isOrphan && !ModelReader.hasPublished($0.1, rows: rows) }
                return (all.map(\.0), Set(lacking.map(\.0.upload)))
            }
            let wanted = try await chunks(of: versions, contents, &result, damagedDeleted: &damagedDeleted)
            let restored: Access = try await threads.run {
                let state = try AppliedState(loading: rows)
                return (try AccessTable(at: ReadPoint(state), rows: rows), state.revision)
            }
            let access = restored.table
            let latest = keepsRevocations ? try await latestAccess(from: later ?? restored) : (access, true)
            return try await threads.run {
                // The archive lacks the list of a version that was freed at once. Without it, the node would delete the chunks.
                let lists = wanted.filter { withoutLists.contains($0.version.upload) }.map {
                    ($0.version.upload, $0.chunks.map(\.hash))
                }
                if !lists.isEmpty {
                    var applier = try Applier(loading: rows)
                    try rows.write(try applier.restoreChunkLists(Dictionary(lists) { $1 }, rows: rows, SHA256.digest))
                }
                let head = try SnapshotHead(loading: rows)
                let time = try FeedReader.time(of: head.state.revision, rows: rows) ?? 0
                var batch = WriteBatch()
                try NewLineage.begin(lineage, member: options.node, leaps: true, rows: rows, into: &batch)
                if let id = secret.flatMap({ TokenID($0.administratorToken.id) }),
                    access[id]?.state == .revoked || latest.0[id]?.state == .revoked
                {
                    throw HoldfastError(
                        .preconditionFailed, "This secret gives an admin token that was revoked. Use a new secret.")
                }
                NewLineage.keepTokens(of: access, into: &batch)
                let published = try ModelReader.list(at: ReadPoint(head.state), rows: rows).map {
                    (label: "\($0.name)@\($0.version)", revision: $0.publishedRevision)
                }
                try rows.write(batch)
                // Keeps (3).
                var applier = try Applier(loading: rows)
                try rows.write(
                    try applier.withdraw(as: latest.0, at: WallClock.milliseconds, rows: rows, SHA256.digest))
                try rows.flush()
                return (
                    hasAllRevocations: latest.1, head: head, wanted: wanted, published: published, time: time,
                    path: rows.path,
                    bucket: try BucketRecord.read(from: rows)?.url
                )
            }
        }
        (result.revision, result.hash) = (found.head.state.revision, found.head.state.feedHash.hex)
        result.lastWriteMilliseconds = found.time
        (result.warning, result.bucket) = (plan.warning(at: result.revision), found.bucket)
        if !found.hasAllRevocations {
            result.warning = result.warning.map { "\($0) \(Self.unreadRevocations)" } ?? Self.unreadRevocations
        }
        // An older build can open a directory from before feature version 4, but never meets that of a drill.
        let packs = options.chunkForm == .packed && (isDrill || found.head.featureVersion >= FeatureVersion.fourth)
        if home != nil, !options.allowsMissing { try Self.requireNoOtherBucket(result) }
        try await fetch(
            found.wanted, into: directory, or: home, isDrill: isDrill, packs: packs, &result,
            damagedDeleted: &damagedDeleted)
        if !damagedDeleted.isEmpty {
            let text = "An undelete cannot bring all of \(damagedDeleted.inWords) back: the repository lacks parts."
            result.warning = result.warning.map { "\($0) \(text)" } ?? text
        }
        let lacking = result.damagedVersions + result.unsavedVersions
        guard lacking.isEmpty || options.allowsMissing else {
            let first = found.published.filter { lacking.contains($0.label) }.map(\.revision).min() ?? 0
            let older =
                first > plan.base.revision
                ? " Or go back before the first of them came, with --revision \(first - 1), unless 'holdfast backup list' "
                    + "says that this revision lacks a model too."
                : plan.base.lacking.isEmpty
                    ? " Or name backup \(plan.base.id), which is older."
                    : " Or name a backup that is not incomplete, from: holdfast backup list"
            throw HoldfastError(
                .corrupted,
                "The repository lacks \(result.damagedVersions.isEmpty ? "" : "parts of ")\(lacking.inWords). The keys and "
                    + "\(result.versions) other versions can be restored: add --allow-missing."
                    + (result.damagedVersions.isEmpty ? older : ""),
                details: ["missing": lacking.prefix(1_000).joined(separator: ",")])
        }
        guard !options.isForJoining else { return result }
        try await home?.finish(rowsAt: found.path)
        result.newBucket = home?.location.url
        if options.bucket?.key == nil { result.bucketKey = home?.location.key }
        let featureVersion = max(found.head.featureVersion, home == nil ? 0 : FeatureVersion.fourth)
        try await threads.run { [request] in
            if found.bucket != nil, home == nil { try Self.releaseObjects(inRowsAt: found.path, of: directory.chunks) }
            try directory.format(request, rows: found.path) { layout, identity in
                try NodeKeys.found(layout, as: identity.node, restoredWith: secret)
                try home?.saveSecrets(in: layout)
                // Somebody may copy the directory before its first start, and that copy must not own the bucket.
                if home != nil { try DirectoryOrigin(path: layout.bucketOrigin, owner: .zero).adopt() }
                // The rows hold entries of that term, so the log must not know an older one.
                try LogStore.format(
                    directory: layout.log, identity: identity.incarnation.low,
                    hardState: HardState(term: found.head.state.term))
            }
            try DataDirectory.open(at: path, reserveBytes: request.reserveBytes).seal(Int(featureVersion))
        }
        return result
    }

    /// A cluster has one bucket. So a new one cuts it off from the versions that only the old one has.
    private static func requireNoOtherBucket(_ result: RestoreResult) throws(HoldfastError) {
        var lacking = result.excludedVersions + result.unsavedVersions + result.damagedVersions
        if result.lacksOrphan == true { lacking.append(BackupContents.Version.orphanLabel) }
        guard let old = result.bucket, !lacking.isEmpty else { return }
        throw HoldfastError(
            .preconditionFailed,
            "The backup lacks \(lacking.inWords). The bucket \(old) may have the only copy, and a cluster with a new "
                + "bucket cannot read it. Leave out --bucket. To restore the rest into the new bucket, add --allow-missing.",
            details: ["missing": lacking.prefix(1_000).joined(separator: ",")])
    }

    /// What the base holds. Throws if a newer release wrote it.
    func contents() async throws(HoldfastError) -> BackupContents {
        let contents = try await damaging("Its table of contents") { () throws(HoldfastError) in
            try await reader.contents(of: plan.base)
        }
        guard try SnapshotManifest.decode(contents.state.bytes).head.featureVersion <= FeatureVersion.known else {
            throw HoldfastError(
                .incompatible, "Release \(plan.base.release) wrote this backup. Use that release, or a later one.")
        }
        return contents
    }

    // MARK: Rows

    /// Fetches the rows and applies the archive. They are open while `body` runs, and closed when this returns.
    func withRows<Value: Sendable>(
        of contents: BackupContents, in directory: RestoreDirectory,
        _ body: (RowStore) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let value: Value
        let closing: Closing
        do {
            let rows = try await damaging("Its keys") { () throws(HoldfastError) in
                try await fetchRows(of: contents, into: SnapshotStaging(directory.work))
            }
            closing = rows.closing
            try await replay(on: rows)
            value = try await body(rows)
        }
        // A thread may hold its last reference a moment longer.
        while !closing.hasEnded { await Task.yield() }
        return value
    }

    private func fetchRows(of contents: BackupContents, into staging: SnapshotStaging) async throws(HoldfastError)
        -> RowStore
    {
        let state = try SnapshotManifest.decode(contents.state.bytes)
        guard state.head.state.feedHash == plan.base.hash, state.head.state.revision == plan.base.revision else {
            throw Vault.damaged(plan.base.contents.name)
        }
        var seen: Set<Digest> = []
        let files = state.files.filter { seen.insert($0.digest).inserted }
        let pieces = files.flatMap { file in
            (contents.rows[file.name] ?? []).enumerated().map {
                (reference: $1, place: (file, UInt64($0 * FilePiece.bytesMax)))
            }
        }
        try await threads.run { try staging.begin(state) }
        try await copy(pieces) { [threads] (piece, bytes) throws(HoldfastError) in
            try await threads.run {
                try bytes.withUnsafeReadableBytes { try staging.append($0, to: piece.place.0, at: piece.place.1) }
            }
        }
        return try await threads.run {
            for file in files { try staging.finish(file) }
            return try staging.assemble(state, options: RowStoreOptions()).rows
        }
    }

    private func replay(on rows: RowStore) async throws(HoldfastError) {
        let (time, revision) = (plan.untilMilliseconds ?? .max, plan.untilRevision ?? .max)
        var applier = try await threads.run {
            var applier = try Applier(loading: rows)
            try rows.write(try applier.beginRestore(replays: !plan.pieces.isEmpty, rows: rows, SHA256.digest))
            return applier
        }
        var (isThere, stopTime) = (false, UInt64?.none)
        for name in plan.pieces {
            do throws(HoldfastError) {
                let segments = try FeedArchive.segments(
                    in: try await reader.read(name, bytesMax: BackupLimits.largeBytesMax))
                (applier, isThere, stopTime) = try await threads.run { [applier, isThere, stopTime] in
                    var (applier, isThere, stopTime) = (applier, isThere, stopTime)
                    for segment in segments where !isThere {
                        let batch = try applier.replay(segment, rows: rows, SHA256.digest) {
                            isThere = $0 > revision || $1 > time
                            if $1 > time { stopTime = $1 }
                            return !isThere
                        }
                        try rows.write(batch)
                    }
                    if let stopTime {
                        try Self.requireOrder(in: segments, after: applier.state.revision, at: time, next: stopTime)
                    }
                    return (applier, isThere, stopTime)
                }
            } catch {
                guard error.isDamage else { throw error }
                let reached = applier.state.revision
                throw HoldfastError(
                    .corrupted,
                    "The archive is damaged after revision \(reached), or a copy of the cluster wrote \(name). Restore "
                        + "what comes before with --revision \(reached), or name a newer backup.")
            }
        }
        guard plan.untilRevision ?? applier.state.revision == applier.state.revision else {
            throw HoldfastError(
                .notFound, "This history has no revision \(revision). The one before it is \(applier.state.revision).")
        }
    }

    /// Throws if a clock was so wrong that writes from before a moment follow one from after it.
    ///
    /// - Parameter next: the time of the write that follows `revision`.
    private static func requireOrder(
        in segments: [FeedSegment], after revision: UInt64, at moment: UInt64, next: UInt64
    ) throws {
        let limit = min(moment, next - min(next, BackupLimits.disorderMillisecondsMax))
        let later = segments.lazy.flatMap(\.entries).compactMap { try? $0.decoded() }.filter { $0.revision > revision }
        guard let last = later.filter({ $0.time <= limit }).map(\.revision).max() else { return }
        throw HoldfastError(
            .invalidArgument,
            "That moment is ambiguous, because the leader's clock was wrong. The write after revision \(revision) is "
                + "dated \(WallClock.text(next)), but the later revision \(last) is dated before your moment. Choose "
                + "--revision \(revision) or --revision \(last).")
    }

    /// Makes the restored chunks independent of the bucket. Those that the backup lacks keep their objects. Blocks.
    private static func releaseObjects(inRowsAt path: String, of chunks: ChunkStore) throws {
        let rows = try RowStore(path: path)
        guard var bucket = try BucketRecord.read(from: rows) else { return }
        for (record, _) in try ModelReader.kept(at: AppliedState(loading: rows), rows: rows) {
            var batch = WriteBatch()
            try bucket.release(
                try ModelReader.chunks(of: record, rows: rows).filter(chunks.contains), in: rows, into: &batch)
            try rows.write(batch)
        }
        try rows.flush()
    }

    // MARK: Chunks

    private typealias Wanted = [(version: BackupContents.Version, chunks: [ObjectReference])]

    /// The versions that the repository has, with their chunks. Missing live versions are added to `result`. Damaged
    /// deleted versions are added to `deleted`.
    private func chunks(
        of versions: [BackupContents.Version], _ contents: BackupContents,
        _ result: inout RestoreResult, damagedDeleted deleted: inout [String]
    ) async throws(HoldfastError) -> Wanted {
        let sources = try await sources(of: versions, contents)
        var wanted: Wanted = []
        for version in versions {
            // A deleted version does not stop a restore.
            func lacks(_ list: WritableKeyPath<RestoreResult, [String]>) {
                if !version.deleted { result[keyPath: list].append(version.label) }
                if version.isOrphan { result.lacksOrphan = true }
            }
            guard let list = sources[version.upload]?.list else {
                lacks(sources[version.upload] == nil ? \.unsavedVersions : \.excludedVersions)
                continue
            }
            do throws(HoldfastError) {
                wanted.append((version, try await reader.chunks(in: list)))
            } catch {
                guard error.isDamage else { throw error }
                lacks(\.damagedVersions)
                if version.deleted, !version.isOrphan { deleted.append(version.label) }
            }
        }
        return wanted
    }

    private func fetch(
        _ wanted: Wanted, into directory: RestoreDirectory, or home: RestoreBucket?, isDrill: Bool, packs: Bool,
        _ result: inout RestoreResult, damagedDeleted deleted: inout [String]
    ) async throws(HoldfastError) {
        var kept: Set<Digest>?
        // The node's own writes need the other half.
        if isDrill, try await threads.run({ try directory.freeBytes() }) / 2 < plan.base.bytes {
            let smallest = wanted.filter { !$0.version.deleted }.min { $0.version.bytes < $1.version.bytes }
            let fits = try await threads.run { try directory.freeBytes() } / 2 > smallest?.version.bytes ?? 0
            kept = Set(fits ? smallest?.chunks.map(\.hash) ?? [] : [])
            result.keptVersions = fits ? smallest.map { [$0.version.label] } ?? [] : []
        }
        var seen: Set<Digest> = []
        let lost = Mutex<Set<Digest>>([])
        let chunks = directory.chunks
        try await copy(
            wanted.flatMap(\.chunks).filter { seen.insert($0.hash).inserted }.map { ($0, ()) },
            isThere: { [threads] (id) throws(HoldfastError) in
                if let home { return try await home.finds(id) }
                return try await threads.run { try chunks.verify(id) == .whole }
            },
            lost: { id in lost.withLock { _ = $0.insert(id) } }
        ) { [threads, kept] (chunk, bytes) throws(HoldfastError) in
            if let home { return try await home.store(bytes, as: chunk.reference.hash) }
            guard kept?.contains(chunk.reference.hash) ?? true else { return }
            try await threads.run {
                let packed =
                    packs && bytes.readableBytes > ChunkStore.alwaysRawBytes ? try bytes.packedForStorage() : nil
                _ = try bytes.asChunk(chunk.reference.hash, packed: packed, isVerified: true) {
                    (chunk) throws(ChunkError) in
                    try chunks.write([chunk])
                }
            }
        }
        let missing = lost.withLock { $0 }
        for (version, chunks) in wanted {
            let isWhole = !chunks.contains { missing.contains($0.hash) }
            if version.isOrphan, !isWhole { result.lacksOrphan = true }
            if version.deleted, !version.isOrphan, !isWhole { deleted.append(version.label) }
            guard !version.deleted else { continue }
            if !isWhole { result.damagedVersions.append(version.label) }
            if isWhole, version.isListed { result.versions += 1 }
        }
        result.bytes = progress.now.bytes
    }

    /// What the base, or else a donor, says about each version, by the number of its upload.
    private func sources(
        of versions: [BackupContents.Version], _ contents: BackupContents
    ) async throws(HoldfastError) -> [UInt64: BackupContents.Version] {
        var sources = Dictionary(contents.versions.map { ($0.upload, $0) }) { first, _ in first }
        for donor in plan.donors where versions.contains(where: { sources[$0.upload]?.list == nil }) {
            do throws(HoldfastError) {
                for version in try await reader.contents(of: donor).versions where sources[version.upload]?.list == nil
                {
                    sources[version.upload] = version
                }
            } catch {
                // The result names the versions that this leaves without a source.
                guard error.isDamage else { throw error }
            }
        }
        let excluded = plan.base.exclude.compactMap { try? NamePattern($0) }
        for version in versions where sources[version.upload]?.root != version.root {
            let isExcluded = excluded.contains { $0.covers(NamePattern(exactly: version.name)) }
            sources[version.upload] = isExcluded ? version : nil
        }
        // An incomplete backup lacks versions that nobody has excluded. Any backup may lack one that was deleted then.
        let isIncomplete = ([plan.base] + plan.donors).contains { !$0.lacking.isEmpty }
        return sources.filter { _, version in
            version.list != nil || !(isIncomplete || version.deleted)
                || excluded.contains { $0.covers(NamePattern(exactly: version.name)) }
        }
    }

    /// Copies objects out of the repository.
    ///
    /// - Parameter lost: hears of an object that is missing or damaged. Without it, such an object ends the copy.
    func copy<Place: Sendable>(
        _ items: [(reference: ObjectReference, place: Place)],
        isThere: @escaping @Sendable (Digest) async throws(HoldfastError) -> Bool = { _ in false },
        lost: (@Sendable (Digest) -> Void)? = nil,
        write:
            @escaping @Sendable ((reference: ObjectReference, place: Place), ByteBuffer) async throws(HoldfastError) ->
            Void
    ) async throws(HoldfastError) {
        progress.begin(items.count)
        try await ChunkCopy<(reference: ObjectReference, place: Place)>(
            window: TransferWindow(chunks: BackupLimits.copyChunks), rate: rate,
            id: { $0.reference.hash }, length: { reader.storedBytes(of: $0.reference.name) },
            isThere: { (item) throws(HoldfastError) in
                guard try await isThere(item.reference.hash) else { return false }
                progress.add(0)
                return true
            },
            read: { (item) throws(HoldfastError) in
                try await reader.read(item.reference.name, bytesMax: BackupLimits.chunkBytesMax)
            },
            write: { (item, bytes) throws(HoldfastError) in
                try await write(item, bytes)
                checked(item.reference.hash)
                progress.add(bytes.readableBytes)
            },
            failed: { (item, error) throws(HoldfastError) in
                guard let lost, error.isDamage else { throw error }
                lost(item.reference.hash)
            },
            hash: threads.hash
        ).copy(items)
    }

    /// Says which part of the base is damaged, and what is left.
    private func damaging<Value>(_ part: String, _ body: () async throws(HoldfastError) -> Value)
        async throws(HoldfastError) -> Value
    {
        do throws(HoldfastError) {
            return try await body()
        } catch {
            guard error.isDamage else { throw error }
            throw HoldfastError(
                .corrupted,
                "Backup \(plan.base.id) cannot be restored. \(part) cannot be read: \(error.message) See which backups "
                    + "are whole with: holdfast backup verify --level all")
        }
    }
}
