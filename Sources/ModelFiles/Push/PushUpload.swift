package import HoldfastBase
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// The upload of a push.
///
/// The cluster may end the upload before the push is done. A site that takes over does not know the uploads that were
/// open at the other site, and an upload that is idle for long expires. The push then begins the upload again under the
/// same ID, and goes on.
///
/// Invariants:
/// 1. If several steps find that the upload has ended, only one of them begins it again. The others wait for that.
/// 2. If somebody aborts the upload, it stays aborted and the push ends. Only an empty upload in a crowd is begun
///    again, because the cluster ends those itself to make room.
/// 3. After the upload was published, the push adds and sends nothing. A repeated publish of the same content gets the
///    answer of the first one.
final class PushUpload<Plane: UploadPlane>: Sendable {
    private struct State {
        var opening = UploadOpening.published
        /// How often the upload was begun.
        var lives = 0
        /// How often it was begun again because another site had taken over, or another push its place.
        var moves = 0
        var isEmpty = true
        /// The time at which the push last used the upload. The clock goes on while the machine sleeps.
        var lastUse = ContinuousClock.now
        var renewal: Task<Result<Void, HoldfastError>, Never>?
    }

    let id: UploadID
    private let plane: Plane
    private let name: String
    private let version: String?
    private let ledger: PushLedger
    private let state = Mutex(State())

    /// An upload that has not begun yet. `ledger` knows the chunks that the upload must name.
    init(_ id: UploadID, name: String, version: String?, plane: Plane, ledger: PushLedger) {
        self.id = id
        self.name = name
        self.version = version
        self.plane = plane
        self.ledger = ledger
    }

    /// How often the upload was begun. What a node had before the last time no longer counts.
    var lives: Int { state.withLock { $0.lives } }

    /// How often another site has taken over. Each time, every step of the push may try once more.
    var moves: Int { state.withLock { $0.moves } }

    var isPublished: Bool { state.withLock { $0.opening == .published } }

    // MARK: Steps

    /// Opens the upload, or goes on with one that is open.
    func begin() async throws(HoldfastError) {
        let opening = try await plane.begin(id, name: name, version: version, bytes: ledger.totalBytes)
        state.withLock { state in
            state.opening = opening
            state.lives = 1
            state.lastUse = .now
        }
    }

    /// Adds chunks to the upload, from an ordinal on.
    func add(firstOrdinal: Int, ids: [ChunkID], bases: ChunkBases?) async throws(HoldfastError) {
        try await step { () throws(HoldfastError) in
            if isPublished { return }  // Keeps (3).
            do throws(HoldfastError) {
                try await plane.add(id, firstOrdinal: firstOrdinal, ids: ids, bases: bases)
            } catch var error {
                if error.code == .alreadyExists {
                    error.message += " It was begun with other files. Push again, without the upload's ID."
                }
                if error.code == .alreadyExists || error.code == .preconditionFailed {
                    error.details["reason"] = HoldfastError.otherUpload
                }
                throw error
            }
        }
        state.withLock { ($0.lastUse, $0.isEmpty) = (.now, false) }
    }

    /// Which of these chunks the node has that takes the bytes.
    func have(firstOrdinal: Int, count: Int, checksFiles: Bool = false) async throws(HoldfastError) -> [Bool] {
        let present = try await step { () throws(HoldfastError) in
            if isPublished { return [Bool](repeating: true, count: count) }  // Keeps (3).
            return try await plane.have(id, firstOrdinal: firstOrdinal, count: count, checksFiles: checksFiles)
        }
        guard present.count == count else {
            throw HoldfastError(.incompatible, "The node answered for \(present.count) chunks instead of \(count).")
        }
        return present
    }

    /// Those of these chunks that a quorum has, and those that no voter has.
    func held(_ ordinals: [Int]) async throws(HoldfastError) -> (held: [Int], lost: [Int]) {
        try await step { () throws(HoldfastError) in try await plane.held(id, ordinals: ordinals) }
    }

    /// How many bytes of this push are in no published version. This includes what an interrupted push has sent.
    func newBytes() async throws(HoldfastError) -> UInt64 {
        try await plane.newChunks(id, count: ledger.count).reduce(0) { sum, ordinal in
            if case .file(_, _, let bytes) = ledger[ordinal].place { sum + UInt64(bytes) } else { sum }
        }
    }

    /// Publishes the upload. A repeated publish of the same content gets the answer of the first one.
    func publish(root: ChunkID, totals: UploadTotals) async throws(HoldfastError) -> ModelVersion {
        try await plane.publish(id, name: name, version: version, root: root, totals: totals)
    }

    /// Sends one chunk that the upload names.
    func send(ordinal: Int, id chunk: ChunkID, bytes: ByteBuffer) async throws(HoldfastError) {
        try await plane.send(id, ordinal: ordinal, id: chunk, bytes: bytes)
    }

    /// Carries out a step. If the upload has ended meanwhile, begins it again and repeats the step.
    private func step<Answer>(
        _ body: () async throws(HoldfastError) -> Answer
    ) async throws(HoldfastError) -> Answer {
        var renewals = 0
        while true {
            let lives = self.lives
            do throws(HoldfastError) {
                return try await body()
            } catch {
                guard error.code == .notFound, renewals < ModelLimits.renewalsMax + moves else { throw error }
                renewals += 1
            }
            try await renew(after: lives)
        }
    }

    // MARK: Beginning anew

    /// Keeps (1).
    private func renew(after lives: Int) async throws(HoldfastError) {
        let renewal = state.withLock { state -> Task<Result<Void, HoldfastError>, Never>? in
            guard state.lives == lives else { return nil }
            if let underWay = state.renewal { return underWay }
            let begun = Task { await self.beginAnew() }
            state.renewal = begun
            return begun
        }
        guard let renewal else { return }
        let result = await withTaskCancellationHandler {
            await renewal.value
        } onCancel: {
            renewal.cancel()
        }
        // The upload ended again while its chunks were being added. The step will notice this and come back.
        if case .failure(let error) = result, error.code != .notFound { throw error }
    }

    private func beginAnew() async -> Result<Void, HoldfastError> {
        var result = Result<Void, HoldfastError>.success(())
        do throws(HoldfastError) {
            try await open()
        } catch {
            result = .failure(error)
        }
        state.withLock { state in
            if case .success = result { state.lives += 1 }
            state.renewal = nil
        }
        return result
    }

    /// Begins the upload at the cluster, also after the cluster has closed it, and names all of its chunks again.
    private func open() async throws(HoldfastError) {
        let before = state.withLock { $0 }
        let wasDisplaced = before.isEmpty ? try await plane.isCrowded() : false
        let opening = try await plane.begin(id, name: name, version: version, bytes: ledger.totalBytes)
        if case .open(let number, _) = opening, case .open(let old, _) = before.opening {
            // The upload was open all the time. The node that said otherwise belongs to the other site.
            if number == old { return }
            let hasSiteChanged = opening.hasSiteChanged(since: before.opening)
            guard hasSiteChanged || wasDisplaced || before.lastUse.duration(to: .now) > ModelLimits.uploadIdleMin else {
                try await plane.abort(id)  // Keeps (2).
                throw HoldfastError(
                    .preconditionFailed,
                    "Somebody aborted upload \(id) while it was being pushed. To publish the model all the same, push "
                        + "it again.")
            }
        }
        state.withLock { state in
            if wasDisplaced || opening.hasSiteChanged(since: before.opening) { state.moves += 1 }
            state.opening = opening
            state.lastUse = .now
        }
        guard opening != .published else { return }
        var next = 0
        while true {
            let ids = ledger.ids(from: next, limit: ModelLimits.haveChunksMax)
            if ids.isEmpty { return }
            try await plane.add(id, firstOrdinal: next, ids: ids)
            next += ids.count
        }
    }
}

extension HoldfastError {
    /// The detail `reason` if an upload takes no chunks of this push, because it has others or was published.
    package static let otherUpload = "otherUpload"
}
