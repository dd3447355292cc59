internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Chunks read over the router, or from this process' own disk where there is one.
struct RoutedChunks: ChunkSource {
    let router: Router
    let timeout: TimeAmount
    /// The data directory, if it is on this machine. Another process may have it open.
    let directory: DataLayout?
    /// The version whose chunks are read.
    var model: ModelReference?
    /// Whether the version is worth a connection to each node.
    var isLarge = false
    /// Whether to ask only for raw chunks. A node reads those from its files, but may send packed ones from a cache.
    var readsFiles = false
    /// Whether this source has given a chunk. A transfer that has begun waits longer for the bucket.
    let hasBegun = Mutex<Bool>.Box(false)

    func source(for model: ModelVersion) -> any ChunkSource {
        RoutedChunks(
            router: router, timeout: timeout, directory: directory, model: model.reference,
            isLarge: model.bytes > 2 * ModelLimits.chunkBytesMax, readsFiles: readsFiles)
    }

    func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        try await transfer(id, base: nil).raw()
    }

    func transfer(_ id: ChunkID, base: ChunkID?) async throws(HoldfastError) -> WireChunk {
        let get = ChunkGet(id: id, model: model)
        guard directory == nil, !readsFiles, router.learns else {
            return WireChunk(raw: try await fetch(id, .getChunk, get.encoded))
        }
        let packs = router.state.withLock { state in
            state.lines.down.began(now: .now())
            return state.lines.down.isSlow
        }
        var rawBytes: Int?
        defer { router.state.withLock { [rawBytes] in $0.lines.down.ended(rawBytes: rawBytes, now: .now()) } }
        let asked = PackedGet(chunk: get, packs: packs, base: base)
        let sent = WireChunk(answer: try await fetch(id, .getPacked, asked.encoded))
        rawBytes = sent.wholeBytes
        return sent
    }

    private func fetch(_ id: ChunkID, _ kind: FrameKind, _ body: ByteBuffer) async throws(HoldfastError) -> ByteBuffer {
        let bytes = try await BucketDelay.outlasting(hasBegun: hasBegun.mutex.withLock { $0 }, timeout: timeout) {
            () async throws(HoldfastError) in try await fetchOnce(id, kind, body)
        }
        hasBegun.mutex.withLock { $0 = true }
        return bytes
    }

    private func fetchOnce(_ id: ChunkID, _ kind: FrameKind, _ body: ByteBuffer) async throws(HoldfastError)
        -> ByteBuffer
    {
        if let bytes = await router.spreadChunk(id, kind, body, isOfLargeModel: isLarge, deadline: .now() + timeout) {
            return bytes
        }
        if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
        do throws(HoldfastError) {
            return try await router.send(
                kind, body, to: .any, deadline: .now() + timeout, attempt: Router.chunkPatience)
        } catch {
            // A peer gives a member only what is on its disk. So only the member itself reaches the bucket.
            let (first, preferred) = router.state.withLock { ($0.targets.first, $0.preferred) }
            guard error.code == .notFound, router.credential == nil, preferred != 0, let own = first as? LocalTarget
            else { throw error }
            do throws(CallFailure) {
                let bytes = try await own.call(kind, body, deadline: .now() + timeout)
                router.answered(own, .any)
                return bytes
            } catch {
                throw error.error
            }
        }
    }

    func localFile(of id: ChunkID) -> String? {
        directory?.noteUse(of: id)
        return directory.flatMap { ChunkStore.file(of: id, in: $0.chunks) }
    }

    /// Goes to the node that the read went to, unless that one failed meanwhile.
    func doubt(_ id: ChunkID) async {
        let message = ByteBuffer(bytes: ChunkRequest.suspect(id).encoded())
        do throws(HoldfastError) {
            if try await router.doubtSender(of: id, deadline: .now() + timeout) { return }
            _ = try await router.send(
                .chunkMessage, message, to: .any, deadline: .now() + timeout, attempt: .seconds(30))
        } catch {
            router.logger.warning(
                "This client could not tell a node about a damaged chunk.",
                metadata: ["chunk": "\(id)", "error": "\(error)"])
        }
    }
}
