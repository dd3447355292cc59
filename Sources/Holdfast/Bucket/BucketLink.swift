internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// A node's way to the bucket. After a failed read, all reads fail at once until `probe` finds that the bucket answers.
final class BucketLink: BucketPlane {
    private struct State {
        var opened: (secrets: Identifier, bucket: ChunkBucket)?
        var trouble: String?
        var isSuspected = false
        /// The bucket may have lost its objects while this node was away.
        var hasShownClaims = false
        var probedSince: NIODeadline?
    }

    /// The file of `BackupSecrets`.
    private let secretsPath: String
    private let state = Mutex(State())
    /// Held during a probe.
    private let probing = ByteBudget(bytes: 1)

    init(secretsPath: String) { self.secretsPath = secretsPath }

    /// Why this node cannot read the bucket; nil if nothing is known against it.
    var trouble: String? { state.withLock { $0.trouble } }

    func works(_ record: BucketRecord) -> Bool {
        state.withLock { $0.opened?.secrets == record.secrets && $0.hasShownClaims && $0.trouble == nil }
    }

    func suspect() { state.withLock { $0.isSuspected = true } }

    /// The bucket of a record; nil while this node lacks its key.
    func opened(_ record: BucketRecord) async throws(HoldfastError) -> ChunkBucket? {
        if let known = state.withLock({ $0.opened }), known.secrets == record.secrets { return known.bucket }
        let location = try await BackupThreads.normal.run { [secretsPath] in
            try BackupSecrets.read(secretsPath)[record.secrets.hex]
        }
        guard let location else { return nil }
        let bucket = try ChunkBucket(location, isAwaited: true)
        let old = state.withLock { exchange(&$0, with: State(opened: (record.secrets, bucket))) }
        await old.opened?.bucket.vault.store.close()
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

    func close() async { await state.withLock { exchange(&$0, with: State()) }.opened?.bucket.vault.store.close() }

    func read(_ row: BucketRow, of record: BucketRecord) async throws(HoldfastError) -> ByteBuffer {
        let fault: HoldfastError
        do throws(HoldfastError) {
            let bucket = try await open(record)
            try await requireNoTrouble()
            do throws(HoldfastError) {
                return try await bucket.read(row.object)
            } catch {
                guard error.code == .notFound else { throw error }
                fault = error
            }
            // A server that has lost sight of the whole bucket has not lost this object.
            if !row.isDoubted { try await requireClaims(in: bucket) }
        } catch {
            if !Task.isCancelled { state.withLock { $0.trouble = $0.trouble ?? error.message } }
            throw ChunkFault.bucketFailed(error.message)
        }
        throw fault
    }

    /// Sees whether the bucket answers, if there is a reason to doubt it.
    func probe(_ record: BucketRecord) async {
        let isSuspected = state.withLock { exchange(&$0.isSuspected, with: false) }
        guard isSuspected || !works(record) || !record.trouble.isEmpty else { return }
        state.withLock { $0.probedSince = .now() }
        // It fails only if the node stops.
        guard (try? await probing.take(1)) != nil else { return }
        do throws(HoldfastError) {
            try await requireClaims(in: try await open(record))
            state.withLock { ($0.trouble, $0.hasShownClaims) = (nil, true) }
        } catch {
            state.withLock { $0.trouble = error.message }
        }
        state.withLock { $0.probedSince = nil }
        probing.give(1)
    }

    /// Waits for a probe that hangs, because that gives up sooner than a new read would.
    private func requireNoTrouble() async throws(HoldfastError) {
        if trouble == nil, let since = state.withLock({ $0.probedSince }), .now() > since + .seconds(1) {
            try await probing.take(1)
            probing.give(1)
        }
        if let trouble { throw HoldfastError(.unavailable, trouble) }
    }

    private func requireClaims(in bucket: ChunkBucket) async throws(HoldfastError) {
        if try await bucket.claims().isEmpty { throw HoldfastError(ReplicaCore.Refusal.claimMissing) }
    }
}
