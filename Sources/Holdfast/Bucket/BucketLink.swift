internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Synchronization

/// A node's way to the bucket. A failed or slow read only asks for a probe. After a failed probe, all reads fail at
/// once until another one finds that the bucket answers.
final class BucketLink: BucketPlane {
    /// Background work and readers each have their own patience and connections.
    private typealias Opened = (secrets: Identifier, patient: ChunkBucket, awaited: ChunkBucket)

    private struct State {
        var opened: Opened?
        var trouble: (reason: String, delay: BucketDelay?)?
        var isSuspected = true
        var failures = 0
        var failedChunks: [ChunkID] = []
        var listingFailure: (reason: String, milliseconds: UInt64)?
        /// When a probe was last answered, and how long that took.
        var answered = (end: NIODeadline.distantPast, time: TimeAmount.zero)
    }

    /// A probe may take this much longer than the last one.
    private static let probeWait = TimeAmount.seconds(6)

    let writes = TransferWindow(chunks: ChunkLimits.bucketWriteChunks)
    private let reads = TransferWindow(chunks: ChunkLimits.bucketReadChunks)
    private let secretsFile: SecretsFile
    private let logger: Logger
    private let state = Mutex(State())
    /// Slow listings must not take the probes' connections.
    private let listings = ByteBudget(bytes: 8)

    init(secretsFile: SecretsFile, logger: Logger) { (self.secretsFile, self.logger) = (secretsFile, logger) }

    /// Why this node cannot read the bucket; nil if nothing is known against it.
    var trouble: String? { state.withLock { $0.trouble?.reason } }

    var outage: HoldfastError? {
        state.withLock { $0.trouble }.map { $0.delay?.error($0.reason) ?? ChunkFault.bucketFailed($0.reason) }
    }

    func works(_ record: BucketRecord) -> Bool {
        state.withLock { $0.opened?.secrets == record.secrets && $0.trouble == nil }
    }

    func suspect() { state.withLock { $0.isSuspected = true } }

    /// Makes the node try the bucket, so that the status shows a fault that lasts.
    func noteFailure(of chunk: ChunkID? = nil) {
        state.withLock { state in
            state.isSuspected = true
            state.failures += 1
            guard let chunk, !state.failedChunks.contains(chunk), state.failedChunks.count < ChunkLimits.trialsMax
            else { return }
            state.failedChunks.append(chunk)
        }
    }

    /// Counts the reads that have failed, and not because of one bad object.
    var failures: Int { state.withLock { $0.failures } }

    /// The chunks of the first such reads, until `forgetFailure`.
    var failedChunks: [ChunkID] { state.withLock { $0.failedChunks } }

    func forgetFailure(of chunk: ChunkID) { state.withLock { $0.failedChunks.removeAll { $0 == chunk } } }

    /// Why and when the leader's last listing of chunks has failed; nil if it has succeeded.
    var listingFailure: (reason: String, milliseconds: UInt64)? { state.withLock { $0.listingFailure } }

    func noteListing(failure reason: String?) {
        state.withLock { $0.listingFailure = reason.map { ($0, WallClock.milliseconds) } }
    }

    /// The bucket of a record, for background work; nil while this node lacks its key.
    func opened(_ record: BucketRecord) async throws(HoldfastError) -> ChunkBucket? {
        if let known = state.withLock({ $0.opened }), known.secrets == record.secrets { return known.patient }
        guard var location = try await secretsFile.all()[record.secrets.hex] else { return nil }
        // Nothing checks the address in the file.
        location.url = record.url
        let warn: @Sendable (String) -> Void = { [logger] in logger.warning("\($0)") }
        let bucket = try ChunkBucket(location, warn: warn)
        await replace(with: (record.secrets, bucket, try ChunkBucket(location, isAwaited: true, warn: warn)))
        return bucket
    }

    /// Throws `unavailable` while this node lacks the key.
    func open(_ record: BucketRecord) async throws(HoldfastError) -> ChunkBucket {
        if let bucket = try await opened(record) { return bucket }
        throw HoldfastError(
            .unavailable,
            "This node does not have the bucket's key. If no other node has it, give it with: holdfast bucket set "
                + "'\(record.url)' --key FILE")
    }

    func close() async { await replace(with: nil) }

    private func replace(with opened: Opened?) async {
        guard let old = state.withLock({ exchange(&$0, with: State(opened: opened)) }).opened else { return }
        for bucket in [old.patient, old.awaited] { await bucket.vault.store.close() }
    }

    private func awaited(_ record: BucketRecord) async throws(HoldfastError) -> ChunkBucket {
        let patient = try await open(record)
        return state.withLock { $0.opened?.secrets == record.secrets ? $0.opened?.awaited : nil } ?? patient
    }

    // MARK: Reading

    func read(_ row: BucketRow, of record: BucketRecord) async throws(HoldfastError) -> ByteBuffer {
        try await ask(record, for: row.object.chunk) { [reads] (bucket) throws(HoldfastError) in
            let cost = try await reads.take(Int(clamping: row.rawBytes))
            defer { reads.give(cost) }
            let begun = NIODeadline.now()
            let bytes = try await bucket.read(row.object)
            reads.moved(bytes.readableBytes, since: begun)
            return bytes
        }
    }

    /// Reads one byte of a row's object, and checks its size. Throws as `read`.
    func touch(_ row: BucketRow, of record: BucketRecord) async throws(HoldfastError) {
        try await ask(record) { (bucket) throws(HoldfastError) in
            if try await bucket.isReadable(row) { return }
            throw HoldfastError(.notFound, "The object \(bucket.name(of: row.object)) in the bucket cannot be read.")
        }
    }

    func search(_ id: ChunkID, besides known: BucketObject?, of record: BucketRecord) async throws(HoldfastError)
        -> ByteBuffer?
    {
        try await listings.take(1)
        defer { listings.give(1) }
        return try await ask(record) { (bucket) throws(HoldfastError) -> ByteBuffer? in
            for object in try await bucket.objects(of: id).reversed() where object != known {
                do throws(HoldfastError) {
                    return try await bucket.read(object)
                } catch {
                    guard error.code == .notFound else { throw error }
                }
            }
            return nil
        }
    }

    func requireClaims(of record: BucketRecord) async throws(HoldfastError) {
        try await listings.take(1)
        defer { listings.give(1) }
        let claims = try await ask(record) { (bucket) throws(HoldfastError) in try await bucket.claims() }
        guard claims.isEmpty else { return }
        state.withLock { $0.failures += 1 }
        throw ChunkFault.bucketFailed(ReplicaCore.Refusal.claimMissing.message)
    }

    /// Lets a request take its time for as long as the probes succeed.
    private func ask<Value: Sendable>(
        _ record: BucketRecord, for chunk: ChunkID? = nil,
        _ request: @escaping @Sendable (ChunkBucket) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        if let outage { throw outage }
        let work = Task {
            await Result.of { () async throws(HoldfastError) in try await request(try await self.awaited(record)) }
        }
        defer { work.cancel() }
        while !Task.isCancelled {
            switch await work.value(until: .now() + .seconds(1)) {
            case .success(let value): return value
            case .failure(let error) where error.code == .notFound: throw error
            case .failure(let error):
                noteFailure(of: chunk)
                throw delay?.error(error.message) ?? ChunkFault.bucketFailed(error.message)
            case nil:
                suspect()
                if let outage { throw outage }
            }
        }
        throw HoldfastError(wrapping: CancellationError())
    }

    /// Whether the last failure of a reader may pass.
    private var delay: BucketDelay? {
        (state.withLock { $0.opened }?.awaited.vault.store as? S3Store)?.wasBusy == true ? .busy : nil
    }

    // MARK: Probing

    /// Sees whether the bucket answers, if there is a reason to doubt it. A late answer still counts.
    func probe(_ record: BucketRecord) async {
        let isSuspected = state.withLock { exchange(&$0.isSuspected, with: false) }
        let stalled = (state.withLock { $0.opened }?.patient.vault.store as? S3Store)?.unansweredTime ?? .zero
        guard isSuspected || stalled > .seconds(2) || !works(record) || !record.trouble.isEmpty else { return }
        let begun = NIODeadline.now()
        @Sendable func fail(_ reason: String, _ delay: BucketDelay?) {
            state.withLock { if $0.answered.end < begun { $0.trouble = (reason, delay) } }
        }
        let ping = Task<Void, Never> {
            do throws(HoldfastError) {
                try await awaited(record).ping()
                state.withLock { ($0.trouble, $0.answered) = (nil, (.now(), .now() - begun)) }
            } catch {
                fail(error.message, delay)
            }
        }
        guard await ping.value(until: begun + Self.probeWait + state.withLock { $0.answered.time }) == nil else {
            return
        }
        if Task.isCancelled { return ping.cancel() }
        fail("The S3 server of \(record.url) does not answer. Check the server and the network.", .silent)
    }
}
