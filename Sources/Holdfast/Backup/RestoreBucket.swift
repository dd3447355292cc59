internal import Glibc
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// The bucket that a restore fills in place of a disk, and that the new cluster owns.
///
/// Invariants:
/// 1. The restore saves the key before it writes to the bucket. It also gives a new key to the caller first.
/// 2. Until all chunks are stored, the only claim has the era 0, which no cluster uses. So a later attempt tells an
///    unfinished restore from a cluster's bucket.
/// 3. The claim depends on the directory's inode, so a directory and its copy cannot both finish the restore.
final class RestoreBucket: Sendable {
    let location: BackupLocation
    private let bucket: ChunkBucket
    private let secrets: Identifier
    private let claim: BucketClaim
    /// Whether an earlier attempt may have stored chunks.
    private let isResumed = Atomic(false)
    private let stored = Mutex<[BucketRow]>([])

    /// Without a key, it takes that of an earlier attempt in the directory, or a new one. Blocks.
    init(_ wish: BackupLocation, in directory: RestoreDirectory) throws {
        let earlier = try SecretsFile.read(directory.work.backupSecrets).first
        location = BackupLocation(
            url: try ChunkBucket.address(wish.url).description,
            key: wish.key ?? earlier?.value.key ?? BackupLocation.newKey(), credentials: wish.credentials)
        let key = location.key
        secrets =
            earlier.flatMap { Identifier(hex: $0.key) }.flatMap { SecretsFile.fits(key, $0) ? $0 : nil }
            ?? SecretsFile.newID(for: key)
        let inode = try DirectoryOrigin.inode(of: OpenFile(directory.work.root, O_RDONLY), at: directory.work.root)
        claim = BucketClaim(era: 1, random: secrets.low ^ inode, progress: 1)  // Keeps (3).
        bucket = ChunkBucket(try location.vault(threads: .normal).0)
    }

    /// Tries the place out and takes it. Keeps (1) and (2).
    func begin(in directory: RestoreDirectory, _ options: RestoreOptions) async throws(HoldfastError) {
        let claims = try await ownClaims()
        if claims.isEmpty, try await bucket.isInUse { throw taken }
        try await location.withVaults { (vault, other, address) throws(HoldfastError) in
            guard try await !vault.probe(beside: other, at: address, holdsChunks: true).deletes else { return }
            throw HoldfastError(
                .permissionDenied, "\(address) allows no deletions, so it would only grow. Allow them, and try again.")
        }
        try await BackupThreads.normal.run { try self.saveSecrets(in: directory.work) }
        if options.bucket?.key == nil, let key = location.key { options.onBucketKey?(key) }
        isResumed.store(!claims.isEmpty, ordering: .relaxed)
        let first = BucketClaim(era: 0, random: 0)
        try await bucket.put(first)
        try await bucket.withdrawIfContested(first)
    }

    /// Whether an earlier attempt has left a sound object of the chunk. That object gets the row.
    func finds(_ chunk: ChunkID) async throws(HoldfastError) -> Bool {
        guard isResumed.load(ordering: .relaxed) else { return false }
        for object in try await bucket.objects(of: chunk) {
            do throws(HoldfastError) {
                let row = try await bucket.row(of: object)
                stored.withLock { $0.append(row) }
                return true
            } catch {
                guard error.code == .notFound else { throw error }
            }
        }
        return false
    }

    func store(_ bytes: ByteBuffer, as chunk: ChunkID) async throws(HoldfastError) {
        let row = try await bucket.vault.untilAnswered { () throws(HoldfastError) in
            try await bucket.store(
                bytes, as: BucketObject(chunk: chunk, generation: claim.era << 32, random: .random(in: 0 ... .max)))
        }
        stored.withLock { $0.append(row) }
    }

    /// Makes the cluster with these rows the owner. The rows are closed when this returns.
    func finish(rowsAt path: String) async throws(HoldfastError) {
        guard try await !ownClaims().isEmpty else { throw claimLost }
        let earlier = try await bucket.vault.list(RecordedVersion.Entry.folder).map(\.name)
        let closing: Closing
        do {
            let rows = try await BackupThreads.normal.run { try RowStore(path: path) }
            closing = rows.closing
            try await putRecords(of: try await addObjects(to: rows), in: rows, after: earlier)
        }
        // A thread may hold its last reference a moment longer.
        while !closing.hasEnded { await Task.yield() }
        try await requireObjects()
        guard try await !ownClaims().isEmpty else { throw claimLost }
        try await bucket.put(claim)
        guard try await ownClaims().contains(claim) else { throw lost }
        // The earlier records may be from another backup. An import would then bring the versions of both backups.
        let stale = RecordedVersion.Entry.grouped(earlier).values.joined().map(\.name)
        guard !stale.isEmpty else { return }
        try await bucket.vault.delete(stale)
        guard Set(stale).isDisjoint(with: try await bucket.vault.list(RecordedVersion.Entry.folder).map(\.name)) else {
            throw HoldfastError(
                .unavailable,
                "\(location.url) still lists deleted records. Check its server, and run this command again.")
        }
    }

    private func addObjects(to rows: RowStore) async throws(HoldfastError) -> BucketRecord {
        try await BackupThreads.normal.run { [self] in
            let all = stored.withLock { $0 }
            var batch = WriteBatch()
            var record = try BucketRecord.restored(
                at: location.url, secrets: secrets, claim: claim, time: WallClock.milliseconds, in: rows, into: &batch)
            try rows.write(batch)
            for start in stride(from: 0, to: all.count, by: ReplicaCore.Limits.bucketBatchMax) {
                var page = WriteBatch()
                record.add(restored: all[start...].prefix(ReplicaCore.Limits.bucketBatchMax), into: &page)
                try rows.write(page)
            }
            try rows.flush()
            return record
        }
    }

    /// The node may never start as the owner. Without records, an import would find nothing and a purge would spare nothing.
    private func putRecords(of record: BucketRecord, in rows: RowStore, after names: [String])
        async throws(HoldfastError)
    {
        let earlier = RecordedVersion.Entry.grouped(names)
        let versions = try await BackupThreads.normal.run {
            try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows)
        }
        try await forEach(versions, window: BucketSettings().window) { [self] version throws(HoldfastError) in
            let key = bucket.keyedHash(version.recordKeyBytes)
            let new = try await BackupThreads.normal.run {
                try record.record(ofRestored: version, key: key, after: earlier[key]?.last, in: rows)
            }
            guard let new else { return }
            try await bucket.put(new.document, at: new.name)
            guard try await bucket.document(at: new.name) == new.document else { throw lost }
        }
    }

    /// Throws unless the bucket still lists every object. The first ones were read back hours ago.
    private func requireObjects() async throws(HoldfastError) {
        let all = stored.withLock { $0 }
        let isSplit = BucketSettings().parts(for: UInt64(all.count)).count > 1
        for (part, rows) in Dictionary(grouping: all, by: { isSplit ? BucketPart(of: $0.object.chunk) : nil }) {
            let sizes = Dictionary(try await bucket.list(part).map { ($0.name, $0.readableBytes ?? 0) }) { $1 }
            guard rows.allSatisfy({ sizes[bucket.name(of: $0.object)] == $0.storedBytes }) else { throw lost }
        }
    }

    /// Blocks.
    func saveSecrets(in layout: DataLayout) throws {
        try FileTree.replace(layout.backupSecrets, with: Array(buffer: try JSONForm.encode([secrets.hex: location])))
    }

    func close() async { await bucket.vault.store.close() }

    /// The claims of unfinished restores. Throws if the place has any other.
    private func ownClaims() async throws(HoldfastError) -> [BucketClaim] {
        do throws(HoldfastError) {
            let claims = try await bucket.claims()
            guard claims.allSatisfy({ $0.era == 0 || $0 == claim }) else { throw taken }
            return claims
        } catch {
            guard error.code == .unauthenticated else { throw error }
            throw HoldfastError(
                error.code,
                "\(error.message) To go on with an interrupted restore, name its key: --bucket-key FILE. A new restore "
                    + "needs an empty prefix.")
        }
    }

    private var lost: HoldfastError {
        HoldfastError(
            .unavailable,
            "\(location.url) has lost or archived objects during the restore. Check its server and its lifecycle rules, "
                + "and run this command again.")
    }

    private var claimLost: HoldfastError {
        HoldfastError(
            .unavailable,
            "\(location.url) has lost its folder owners/ during the restore. Check its server and its lifecycle rules. "
                + "Then restore into an empty prefix.")
    }

    private var taken: HoldfastError {
        HoldfastError(
            .alreadyExists,
            "\(location.url) holds the chunks or the backups of a cluster already. Choose an empty prefix.")
    }
}
