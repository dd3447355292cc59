internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// The drill of a backup that leaves models out. The leader reads the bucket. The copy never gets its key, so it cannot
// write there.
extension Verification {
    /// Looks for these versions of the copy in the cluster's bucket. Returns how many are there; nil without a bucket or
    /// its key. Throws `corrupted` for a version that is neither there nor waits to be stored.
    func findInBucket(_ labels: Set<String>, of copy: HoldfastNode) async throws(HoldfastError) -> Int? {
        guard !labels.isEmpty, let cluster, let restored = copy.chunks?.keeper, let record = cluster.node.state.bucket,
            var location = try await cluster.secrets.all()[record.secrets.hex]
        else { return nil }
        location.url = record.url
        // At a cluster that stores nothing, no chunk waits.
        let stores = record.takesChunks
        let live = cluster.node.chunks.keeper
        let stored = try await repository.vault.threads.run {
            let versions = try restored.rows { rows in
                try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows)
            }.map { (label: "\($0.name)@\($0.version)", record: $0.record) }.filter { labels.contains($0.label) }
            var stored: [(label: String, chunks: [ChunkID], waits: Bool)] = []
            for (label, record) in versions {
                let all = try restored.rows { try ModelReader.chunks(of: record, rows: $0) }
                let due = try all.filter { id in
                    try !stores || live.bucketRows { try $0.row(of: id, in: $1) } != nil || !live.isSafe(id, since: nil)
                }
                stored.append((label, due, due.count < all.count))
            }
            return stored
        }
        let bucket = try ChunkBucket(location)
        let outcome = await Result.of { () async throws(HoldfastError) in
            try await missing(of: stored.map(\.chunks), in: bucket)
        }
        await bucket.vault.store.close()
        let gone = try outcome.get()
        // Nobody can read a version that a restore has brought without its list of chunks.
        let lost = stored.filter { $0.chunks.isEmpty && !$0.waits || $0.chunks.contains(where: gone.contains) }.map(
            \.label)
        guard lost.isEmpty else {
            // Otherwise the status would go on calling the bucket verified.
            for id in gone.prefix(ChunkLimits.trialsMax) {
                do throws(HoldfastError) {
                    _ = try await cluster.node.chunks.fetcher.bucket.read(id)
                } catch {
                    cluster.node.log(
                        .debug, "The leader cannot read what a drill has missed.", ["reason": error.message])
                }
            }
            throw HoldfastError(
                .corrupted,
                "It relies on the bucket, which lacks parts of \(lost.inWords). A new backup does not repair that, so run 'holdfast bucket check'."
            )
        }
        return stored.count { !$0.waits }
    }

    /// Lists the objects of all chunks, and reads a random sample of them.
    private func missing(of versions: [[ChunkID]], in bucket: ChunkBucket) async throws(HoldfastError) -> Set<ChunkID> {
        let gone = Mutex<Set<ChunkID>>([])
        let before = progress.now.bytes
        let parts = Dictionary(grouping: versions.joined()) { BucketPart(of: $0) }.shuffled()
        progress.begin(parts.reduce(0) { $0 + Set($1.value).count })
        try await forEach(parts, window: BackupLimits.window) { (part) throws(HoldfastError) in
            let readable = try await bucket.list(part.key).filter { $0.readableBytes != nil }
            let listed = Dictionary(grouping: readable) { $0.name.prefix { $0 != "." } }
            for id in Set(part.value) {
                let stem = bucket.name(of: BucketObject(chunk: id, generation: 0, random: 0)).prefix { $0 != "." }
                var bytes = listed[stem] != nil && progress.now.bytes - before >= sampleBytes ? 0 : nil
                for found in listed[stem] ?? [] where bytes == nil {
                    try await rate?.wait(for: Int(clamping: found.readableBytes ?? 0))
                    do throws(HoldfastError) {
                        let object = BucketObject(chunk: id, generation: found.generation, random: found.random)
                        bytes = try await bucket.read(object).readableBytes
                    } catch {
                        guard error.code == .notFound else { throw error }
                    }
                }
                if bytes == nil { gone.withLock { _ = $0.insert(id) } }
                progress.add(bytes ?? 0)
            }
        }
        return gone.withLock { $0 }
    }
}
