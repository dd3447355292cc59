internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// Finds the versions that are not whole on the disk of a node with a bucket. A look leaves a version at its first
/// absent chunk, so the work grows with the cache, and not with the bucket.
final class EvictedVersions: Sendable {
    struct Look: Sendable {
        var began = NIODeadline.now()
        var took = TimeAmount.zero
        /// The revision of the rows that were read.
        var revision: UInt64
        /// Ascending by the revision that published them.
        var versions: [(upload: UInt64, revision: UInt64, absent: ChunkID)] = []
    }

    private static let warningPause = TimeAmount.seconds(30)
    /// How many chunks `servedThrough` reads, and how long it waits for them.
    private static let sampleCount = 8
    private static let samplePatience = TimeAmount.seconds(8)

    private let chunks: NodeChunks
    private let link: BucketLink
    private let last = Mutex<Look?>(nil)
    private let isRefused = Mutex(false)
    /// `BucketLink.failures` at the beginning of the last `tryReading` that has ended.
    private let triedFailures = Mutex(0)
    private let firstRead = Mutex<Task<Void, Never>?>(nil)
    /// When this node last asked the others to try a chunk that it cannot read.
    private let warned = Mutex(NIODeadline.distantPast)
    private let turn = ByteBudget(bytes: 1)

    init(chunks: NodeChunks, link: BucketLink) { (self.chunks, self.link) = (chunks, link) }

    private var bucket: BucketRecord? { chunks.keeper.commands.bucket }

    /// Whether this node may rely on rows that nobody has compared with the bucket yet.
    var areUnverified: Bool {
        guard let bucket, bucket.listedAt == 0, bucket.objects > 0 else { return false }
        return last.withLock { $0?.versions.isEmpty != true }
    }

    /// False in an outage, and while a bucket that answers gives no chunks: it denies them, or has lost the prefix.
    var areReadable: Bool { link.trouble == nil && !isRefused.withLock { $0 } }

    /// Keeps the last look and `areReadable` up to date, until the task is cancelled.
    func run(at node: NodeServices) async {
        repeat {
            let pause = max(
                .milliseconds(Int64(ChunkLimits.lookMilliseconds)),
                (last.withLock { $0?.took } ?? .zero) * Int64(ChunkLimits.lookShare))
            do throws(HoldfastError) {
                let look = try await look(since: .now() - pause)
                _ = await hasTriedBucket(after: look, by: .now())
                if link.trouble == nil, !areReadable {
                    warnOthers(of: link.failedChunks + look.versions.prefix(1).map(\.absent))
                }
                if link.trouble == nil, hasUntriedFailure || !areReadable { try await tryReading() }
            } catch {
                node.log(.debug, "This node could not look at its cache.", ["reason": error.message])
            }
        } while await node.sleeps(.seconds(1))
        firstRead.withLock { $0?.cancel() }
    }

    private var hasUntriedFailure: Bool { link.failures != triedFailures.withLock { $0 } }

    /// A restart forgets every fault of the bucket. So `areReadable` counts only after a first short read, and after a
    /// new read whenever one has failed.
    func hasTriedBucket(after look: Look, by deadline: NIODeadline) async -> Bool {
        guard let chunk = look.versions.first?.absent, link.trouble == nil else { return true }
        let read = firstRead.withLock { read in
            read = read ?? Task { await self.touch(chunk) }
            return read
        }
        return await read?.value(until: deadline) != nil && !(hasUntriedFailure && areReadable)
    }

    private func touch(_ chunk: ChunkID) async {
        do throws(HoldfastError) {
            guard let (row, record) = try await chunks.keeper.object(of: chunk), !row.isDoubted,
                try await link.opened(record) != nil
            else { return }
            try await link.touch(row, of: record)
        } catch {
            // `tryReading` then finds out whether the object is lost.
            link.noteFailure(of: chunk)
            isRefused.withLock { $0 = true }
        }
    }

    /// An idle member would go on saying that it can serve these chunks.
    private func warnOthers(of failing: [ChunkID]) {
        guard !failing.isEmpty, warned.withLock({ .now() > $0 + Self.warningPause }) else { return }
        warned.withLock { $0 = .now() }
        for chunk in Set(failing) { chunks.fetcher.askOthersToCheck(chunk) }
    }

    private func tryReading() async throws(HoldfastError) {
        let (failures, sample) = (link.failures, try await recent().versions.randomElement())
        var hasFailed = true
        defer {
            isRefused.withLock { $0 = hasFailed }
            triedFailures.withLock { $0 = failures }
        }
        // A sample alone would miss the one object that keeps failing.
        for chunk in link.failedChunks {
            try await read(chunk)
            link.forgetFailure(of: chunk)
        }
        if let sample { try await read(sample.absent) }
        hasFailed = false
    }

    /// Also throws if the whole prefix is missing. No row records that loss, so the status needs this error.
    private func read(_ chunk: ChunkID) async throws(HoldfastError) {
        guard try await !chunks.inspect(chunk), let (row, record) = try await chunks.keeper.object(of: chunk),
            !row.isDoubted
        else { return }
        try await link.requireClaims(of: record)
    }

    /// Looks at the cache again if that is quick. Otherwise it returns the last result.
    func recent() async throws(HoldfastError) -> Look {
        let known = last.withLock { $0 }
        let isQuick =
            (bucket?.objects ?? 0) < ChunkLimits.fewObjects || known.map { $0.took < ChunkLimits.quickLook } == true
        return isQuick ? try await look(since: .now()) : known ?? Look(revision: 0)
    }

    /// Through this revision, every version is whole on this disk.
    func onDiskThrough(since: NIODeadline) async throws(HoldfastError) -> UInt64 {
        try await look(since: since).versions.first.map { max($0.revision, 1) - 1 } ?? .max
    }

    /// Through this revision, no version needs a bucket that is unverified, or that fails to deliver a sample now.
    func servedThrough(since: NIODeadline) async throws(HoldfastError) -> UInt64 {
        // A restored cluster may grow before it has the key. It has evicted nothing, so each member gets all its files.
        if let bucket, !bucket.isOwn, try await link.opened(bucket) == nil { return .max }
        let evicted = try await look(since: since).versions
        guard let first = evicted.first else { return .max }
        let sample = evicted.shuffled().prefix(Self.sampleCount).map(\.absent)
        if !areUnverified, areReadable, await delivers(sample) { return .max }
        return max(first.revision, 1) - 1
    }

    private func delivers(_ sample: [ChunkID]) async -> Bool {
        await withTaskGroup(of: Bool.self) { [chunks] group in
            // The condition `bucket-unavailable` has the reason of a failure.
            for id in sample { group.addTask { (try? await chunks.inspect(id)) == true } }
            group.addTask {
                _ = await Router.sleeps(Self.samplePatience)
                return false
            }
            defer { group.cancelAll() }
            for _ in sample where await group.next() != true { return false }
            return true
        }
    }

    /// A look that began at `since` or later.
    private func look(since: NIODeadline) async throws(HoldfastError) -> Look {
        guard bucket != nil else { return Look(revision: .max) }
        try await turn.take(1)
        defer { turn.give(1) }
        if let known = last.withLock({ $0 }), known.began >= since { return known }
        var look = Look(revision: 0)
        let (revision, kept) = try await chunks.keeper.readers.run { [chunks] () throws(HoldfastError) in
            try chunks.keeper.rows { rows in
                let applied = try AppliedState(loading: rows)
                return (applied.revision, try ModelReader.kept(at: applied, rows: rows))
            }
        }
        for (record, published) in kept where record.state != .freed {
            if let absent = try await firstAbsent(of: record) {
                look.versions.append((record.uploadNumber, published, absent))
            }
        }
        (look.revision, look.took) = (revision, .now() - look.began)
        last.withLock { [look] in $0 = look }
        return look
    }

    private func firstAbsent(of record: ModelRecord) async throws(HoldfastError) -> ChunkID? {
        let keeper = chunks.keeper
        var found: (absent: ChunkID?, next: UInt64?) = (nil, 0)
        while let first = found.next {
            if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
            // Most evicted versions lack their first chunks.
            let limit = first == 0 ? 16 : ChunkLimits.surveyPage
            found = try await keeper.readers.run { () throws(HoldfastError) -> (ChunkID?, UInt64?) in
                let page = try keeper.rows {
                    try ModelReader.chunks(
                        of: record.upload, number: record.uploadNumber, from: first, limit: limit, rows: $0)
                }
                for chunk in page where try !keeper.holds(chunk.id) { return (chunk.id, nil) }
                return (nil, page.count < limit ? nil : page.last.map { $0.ordinal + 1 })
            }
        }
        return found.absent
    }
}
