internal import Primitives
internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// The upload plane over the router: commands to the leader, chunk bytes to the node that answers.
struct RoutedUploads: UploadPlane {
    let store: Store
    /// The message and the labels of what is published.
    private let notes: VersionNotes
    /// As `Publication.ifLatest`.
    private let ifLatest: String?
    private let placement: Placement
    private let isRepair: Bool
    /// All requests of a push belong to this history. The push ends if the client has to go on with another one.
    private let history: ClientHistory
    /// Set if the upload becomes this part, and no version.
    var part: Part.Name?
    /// Set if the upload commits these parts. They hold its room in the quotas, so it reserves none.
    var ends: Part.Folder?
    /// Is told of the upload before it begins.
    var note: UploadNote?
    /// As `PublishRequest.allowIncomplete`.
    var allowIncomplete: Bool?
    private let sealing = Mutex<Bool>.Box(false)
    /// Whether the upload may have become a part.
    var hasAskedToSeal: Bool { sealing.mutex.withLock { $0 } }
    /// What `send` has sent.
    let wire = WireCount()

    /// The uploads of the cluster that the store uses now.
    init(
        store: Store, notes: VersionNotes = VersionNotes(), ifLatest: ModelAlias.Condition? = nil,
        placement: Placement = Placement(), isRepair: Bool = false
    ) {
        (self.notes, self.placement, self.isRepair) = (notes, placement, isRepair)
        self.ifLatest = ifLatest.map { if case .names(let version) = $0 { version } else { "" } }
        self.store = store
        history = store.router.history
    }

    private static let crowdedUploads = AccessLimits.uploadsMax / 2

    private var router: Router { store.router }
    /// A chunk or a publish may take as long as the slowest disk; the caller's patience is per step.
    private var patience: TimeAmount { .seconds(30) }

    @discardableResult
    func begin(_ upload: UploadID, name: String, version: String?, bytes: UInt64 = 0) async throws(HoldfastError)
        -> UploadOpening
    {
        do throws(HoldfastError) {
            if let note { try await WorkThreads.models.run { () throws(HoldfastError) in try note.write(upload) } }
        } catch {
            router.logger.info("A repeat of this push cannot find its upload.", metadata: ["error": "\(error)"])
        }
        var deadline = store.deadline
        // Set if the upload ended between `uploadBegin` and `uploadReserve`, unless a crowd can explain that.
        var ended: UploadOpening?
        while true {
            var opened: UploadOpening?
            do throws(HoldfastError) {
                let outcome = try await repeated(.uploadBegin(upload, name: name, version: version))
                guard case .upload(let info) = outcome else { throw HoldfastError.unexpected(outcome) }
                let opening = UploadOpening.open(number: info.number, session: router.session?.id)
                opened = opening
                if let ended, case .open(let old, _) = ended, old != info.number, !opening.hasSiteChanged(since: ended)
                {
                    try await abort(upload)
                    throw HoldfastError(
                        .preconditionFailed,
                        "Somebody aborted upload \(upload). To publish the model, try again.")
                }
                if info.statedBytes != bytes, ends == nil { try await reserve(bytes, for: info) }
                return opening
            } catch {
                // Too many uploads may be open. A full disk would have details.
                if error.code == .resourceExhausted, opened == nil, error.details.isEmpty, try await waitsForPlace() {
                    deadline = store.deadline
                    continue
                }
                // A failover, a crowd or an abort has ended the upload. The next attempt checks for an abort.
                if error.code == .notFound, NIODeadline.now() < deadline {
                    ended = try await isCrowded() ? nil : opened
                    continue
                }
                // The upload was published, or it is open for another version.
                guard error.code == .alreadyExists,
                    try await !store.uploads().contains(where: { $0.upload == upload.hex })
                else { throw error }
                return .published
            }
        }
    }

    /// Waits until one of the open uploads has ended. Returns false if they are few, or if none moves within the timeout.
    private func waitsForPlace() async throws(HoldfastError) -> Bool {
        var (seen, deadline) = (Set(try await store.uploads()), store.deadline)
        while .now() < deadline, seen.count > Self.crowdedUploads {
            do { try await Task.sleep(for: .milliseconds(.random(in: 1_000...3_000))) } catch { return false }
            let open = Set(try await store.uploads())
            if !Set(seen.map(\.upload)).isSubset(of: open.map(\.upload)) { return true }
            if open != seen { (seen, deadline) = (open, store.deadline) }
        }
        return false
    }

    func isCrowded() async throws(HoldfastError) -> Bool {
        try await store.uploads().count > Self.crowdedUploads
    }

    private func reserve(_ bytes: UInt64, for upload: UploadInfo) async throws(HoldfastError) {
        do throws(HoldfastError) {
            _ = try await repeated(.uploadReserve(upload.id, bytes: bytes))
        } catch {
            if error.code == .resourceExhausted, upload.count == 0 { try await abort(upload.id) }
            throw error
        }
    }

    func abort(_ upload: UploadID) async throws(HoldfastError) {
        do throws(HoldfastError) {
            _ = try await repeated(.uploadAbort(upload))
        } catch {
            guard error.code == .notFound else { throw error }
        }
    }

    func add(_ upload: UploadID, firstOrdinal: Int, ids: [ChunkID]) async throws(HoldfastError) {
        _ = try await repeated(.uploadAdd(upload, first: UInt64(firstOrdinal), ids: ids))
    }

    func add(_ upload: UploadID, firstOrdinal: Int, ids: [ChunkID], bases: ChunkBases?) async throws(HoldfastError) {
        _ = try await repeated(.uploadAdd(upload, first: UInt64(firstOrdinal), ids: ids, bases: bases))
    }

    /// Sends a command that changes nothing if it arrives twice. If nobody knows what became of it, it is sent again.
    private func repeated(_ command: Command) async throws(HoldfastError) -> Outcome {
        let deadline = store.deadline
        var pause = RetryPause()
        while true {
            do throws(HoldfastError) {
                return try await router.command(command, deadline: deadline, in: history)
            } catch {
                guard error.code == .outcomeUnknown || error.code == .sessionExpired else { throw noted(error) }
                await pause.wait(until: deadline)
                guard NIODeadline.now() < deadline, !Task.isCancelled else {
                    throw HoldfastError(.unavailable, error.message, details: error.details)
                }
            }
        }
    }

    /// Of two sites, only the nodes of the primary know the upload, and the leader is one of them. A former primary may
    /// still take chunks, so the bytes follow the leader as soon as anybody does not know the upload.
    private func noted(_ error: HoldfastError) -> HoldfastError {
        if error.code == .notFound { router.sendUploadsToLeader() }
        return error
    }

    /// The ordinals of the chunks that the node lacks. A node checks files only for small requests, so it gets batches.
    func lacking(in upload: UploadID, count: Int, checksFiles: Bool = false) async throws(HoldfastError) -> [Int] {
        var ordinals: [Int] = []
        for first in stride(from: 0, to: count, by: ModelLimits.batchChunksMax) {
            let present = try await have(
                upload, firstOrdinal: first, count: min(count - first, ModelLimits.batchChunksMax),
                checksFiles: checksFiles)
            ordinals += present.indices.filter { !present[$0] }.map { first + $0 }
        }
        return ordinals
    }

    func have(_ upload: UploadID, firstOrdinal: Int, count: Int, checksFiles: Bool = false) async throws(HoldfastError)
        -> [Bool]
    {
        let request = ChunkRequest.have(
            upload, first: UInt64(firstOrdinal), count: count, appliedAtLeast: 0, checksFiles: checksFiles)
        let payload = try await router.send(
            .chunkMessage, ByteBuffer(bytes: request.encoded()), to: .uploads, deadline: store.deadline, in: history)
        let answer = try ChunkAnswer.decode(payload)
        switch answer {
        case .bitmap(let bitmap): return (0..<count).map { $0 < bitmap.count && bitmap[$0] }
        case .refused(let code, let message, let details):
            throw noted(
                HoldfastError(HoldfastError.Code(rawValue: code.rawValue) ?? .unavailable, message, details: details))
        default:
            throw HoldfastError(.incompatible, "The node gave an unexpected answer. Use the same release as the node.")
        }
    }

    func send(_ upload: UploadID, ordinal: Int, id: ChunkID, bytes: ByteBuffer) async throws(HoldfastError) {
        let put = ChunkPut(upload: upload, ordinal: UInt64(ordinal), id: id)
        let packs = router.state.withLock { state in
            state.lines.up.began(now: .now())
            return state.lines.up.isSlow
        }
        defer { router.state.withLock { $0.lines.up.ended(rawBytes: bytes.readableBytes, now: .now()) } }
        if packs, router.learns, let packed = await WorkThreads.models.compute({ bytes.packed() }) {
            return try await send(.putPacked, put, packed)
        }
        try await send(.putChunk, put, bytes)
    }

    private func send(_ kind: FrameKind, _ put: ChunkPut, _ bytes: ByteBuffer) async throws(HoldfastError) {
        var body = PayloadPool.shared.take(Int(ChunkPut.headBytes) + bytes.readableBytes)
        if kind == .putChunk { RequestHead.encode(deadline: .now() + patience, into: &body) }
        put.encode(into: &body)
        body.writeImmutableBuffer(bytes)
        PayloadPool.shared.keep(body)
        wire.add(bytes.readableBytes)
        do throws(HoldfastError) {
            _ = try await BucketDelay.outlasting { () async throws(HoldfastError) in
                try await router.send(
                    kind, body, to: .uploads, deadline: store.deadline, attempt: patience, in: history)
            }
        } catch {
            throw noted(error)
        }
    }

    func held(_ upload: UploadID, ordinals: [Int]) async throws(HoldfastError) -> (held: [Int], lost: [Int]) {
        let asked = UploadChunks(upload: upload, ordinals: ordinals.map { UInt64($0) })
        do throws(HoldfastError) {
            let answer = try await router.call(
                PartRequests.held, asked, deadline: store.deadline, attempt: patience, in: history)
            return (answer.ordinals.map { Int(clamping: $0) }, (answer.lost ?? []).map { Int(clamping: $0) })
        } catch {
            throw noted(error)
        }
    }

    func newChunks(_ upload: UploadID, count: Int) async throws(HoldfastError) -> [Int] {
        var ordinals: [Int] = []
        for first in stride(from: 0, to: count, by: RequestLimits.newChunksPage) {
            let page = try await router.call(
                ModelLogRequests.newChunks, UploadPage(upload: upload, first: UInt64(first)), deadline: store.deadline,
                in: history)
            ordinals += page.ordinals.filter { $0 < count }.map { Int($0) }
        }
        return ordinals
    }

    func publish(
        _ upload: UploadID, name: String, version: String?, root: ChunkID, totals: UploadTotals
    ) async throws(HoldfastError) -> ModelVersion {
        // After a failover, the upload begins again, and this is checked again.
        if isRepair, let version, try await store.takenVersion(version, of: name) == nil {
            throw HoldfastError(.preconditionFailed, "\(name)@\(version) was lost while it was being repaired.")
        }
        let request = PublishRequest(
            upload: upload, name: name, version: version, root: root, bytes: totals.bytes, files: UInt64(totals.files),
            chunks: UInt64(totals.chunks),
            notes: VersionNotes(message: notes.message, labels: notes.labels, newBytes: totals.newBytes),
            ifLatest: ifLatest, placement: placement, allowIncomplete: allowIncomplete, ends: ends, part: part)
        let plain = ifLatest == nil ? ModelRequests.publish : ModelRequests.publishIf
        let kind = placement.needsRefs ? ModelRequests.publishTo : plain
        // The voters look for the file of every chunk before the leader can answer.
        let extra = ChunkLimits.receiptWait(chunks: request.chunks) - ChunkLimits.askWait
        do throws(HoldfastError) {
            return try await Inspector.patiently { () async throws(HoldfastError) in
                try await BucketDelay.outlasting { () async throws(HoldfastError) in
                    let (deadline, attempt) = (store.deadline + extra, patience + extra)
                    guard let part else {
                        return try await router.call(kind, request, deadline: deadline, attempt: attempt, in: history)
                    }
                    sealing.mutex.withLock { $0 = true }
                    _ = try await router.call(
                        PartRequests.seal, request, deadline: deadline, attempt: attempt, in: history)
                    return ModelVersion(part: part, of: name, root: root, bytes: totals.bytes, files: totals.files)
                }
            }
        } catch let failure {
            do throws(HoldfastError) {
                // The same push would be refused again, so nothing can be resumed.
                let isOvertaken = ifLatest != nil && failure.code == .preconditionFailed
                // The quota would go on counting a part that it has refused.
                let isTooLarge = part != nil && failure.code == .resourceExhausted && failure.details.isEmpty
                let isUnfit = failure.details[Store.policyDetail] != nil || failure.details[Wholeness.detail] != nil
                if isOvertaken || isTooLarge || isUnfit { try await abort(upload) }
            } catch {
                router.logger.warning("A refused upload stays open until it expires.", metadata: ["error": "\(error)"])
            }
            var failure = noted(failure)
            // An earlier request may have sealed the part, and a commit may have published it since.
            if part != nil, failure.code == .notFound { failure.code = .outcomeUnknown }
            throw failure
        }
    }
}
