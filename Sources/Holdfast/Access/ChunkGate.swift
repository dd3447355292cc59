internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Storage

/// Stands between clients and the chunks of a node, and applies `ChunkRights` to every question (`Docs/Design/Models.md`).
///
/// Invariants:
/// 1. No answer about a chunk depends on whether it is stored, unless the sender may know the chunk.
/// 2. A token's bytes are hashed and counted in the log before they are stored. Administrators are exempt.
struct ChunkGate: Sendable {
    let parts: NodeParts
    let sender: Sender
    /// Whether the sender gets only the chunks of versions, also if it may take snapshots.
    var readsOnlyVersions = false

    private var keeper: ChunkKeeper { parts.chunks.keeper }

    /// What the sender may know now.
    var rights: ChunkRights { ChunkRights(of: sender, in: parts.state.access, at: WallClock.milliseconds) }

    // MARK: Reading

    /// Returns the version through which the sender may read the chunk; nil if the sender needs none.
    ///
    /// - Parameter running: the upload numbers of versions whose pull may finish although they were deleted meanwhile.
    func allow(
        _ get: ChunkGet, running: Set<UInt64>, deadline: NIODeadline
    ) async throws(HoldfastError) -> StoredVersion? {
        if sender.isMember || sender.who == .otherSite { return nil }
        let rights = rights
        var model = try await version(of: get)
        if rights.seesEveryChunk, !readsOnlyVersions {
            if model == nil { try await logProtected([get.id], action: "model.read", isOfAll: true) }
            return model
        }
        if model?.record.isDeleted ?? true, !running.contains(model?.record.uploadNumber ?? 0),
            get.model.map({ rights.mayPull($0.name) }) == true
        {
            // The client may have heard of the version from a node that is ahead of this one.
            try await parts.replica.barrier(deadline: deadline)
            model = try await version(of: get)
        }
        guard let model else {
            let error = HoldfastError(
                .notFound,
                "The chunk is not in a version that this token may pull. List those with: holdfast model list")
            parts.accessLog.refused("chunk.get", get.id.hex, by: sender, reason: error.message)
            throw error
        }
        let state = model.record.state
        guard !model.record.isDeleted || (state == .deleted && running.contains(model.record.uploadNumber)) else {
            throw HoldfastError(Refusal.isDeleted(model.name, model.version, isFreed: state == .freed))
        }
        return model
    }

    /// The bytes of a chunk that `allow` has allowed, from this disk, a peer or the bucket.
    func bytes(of get: ChunkGet, in model: StoredVersion?, deadline: NIODeadline) async throws(HoldfastError)
        -> ByteBuffer
    {
        let bytes = try await parts.chunks.read(get.id, caches: get.isOfModel, deadline: deadline)
        try serve(bytes.readableBytes, of: model)
        return bytes
    }

    /// Logs and counts bytes that are about to be sent. Throws if the sender has lost its right while it waited for them.
    func serve(_ bytes: Int, of model: StoredVersion?) throws(HoldfastError) {
        guard let model else { return }
        try parts.state.require(.model(.pull, model.name), of: sender)
        if parts.state.access.policies.isProtected(model.name) {
            parts.accessLog.read("\(model.name)@\(model.version)", by: sender)
        }
        parts.abuse.read(bytes, of: model, by: sender)
    }

    /// The version that the request names, if the sender may pull it and it has the chunk. A freed version may have lost
    /// its list.
    private func version(of get: ChunkGet) async throws(HoldfastError) -> StoredVersion? {
        guard let named = get.model else { return nil }
        return try await read { rights, point, rows in
            guard rights.mayPull(named.name),
                let model = try ModelReader.resolve(name: named.name, version: named.version, at: point, rows: rows)
            else { return nil }
            if model.record.state == .freed, !rights.seesEveryChunk { return model }
            return try model.record.lists(get.id, rows: rows) ? model : nil
        }
    }

    /// Logs the protected versions whose chunks the sender takes without naming them, as a backup or a copy does.
    ///
    /// - Parameter isOfAll: whether the sender takes every version that has a chunk. Otherwise the oldest one is logged.
    func logProtected(
        _ ids: [ChunkID], action: String, except name: String? = nil, isOfAll: Bool = false
    ) async throws(HoldfastError) {
        let policies = parts.state.access.policies
        guard policies.all.contains(where: \.isProtected) else { return }
        let labels = try await read { rights, point, rows in
            var labels: Set<String> = []
            for id in ids {
                _ = try rights.version(with: id, at: point, rows: rows) { model in
                    guard model.name != name, policies.isProtected(model.name) else { return false }
                    labels.insert("\(model.name)@\(model.version)")
                    return !isOfAll
                }
            }
            return labels
        }
        for label in labels { parts.accessLog.read(label, by: sender, action: action) }
    }

    // MARK: Asking

    /// Answers a chunk message. Keeps (1).
    func answer(_ request: ChunkRequest, deadline: NIODeadline) async -> ChunkAnswer {
        if rights.isUnlimited { return await parts.chunks.answer(request, deadline: deadline) }
        do throws(HoldfastError) {
            switch request {
            case .have(let id, let first, let count, _, let checksFiles):
                guard let upload = try await ownUpload(id) else { throw ChunkFault.noUpload(id) }
                let listed = try await chunks(of: upload, from: first, limit: count).filter {
                    $0.ordinal - first < count
                }
                return try await bitmap(
                    of: listed.map { (Int($0.ordinal - first), $0.id) }, count: count, for: id, checksFiles: checksFiles
                )
            case .locate(let ids): return try await bitmap(of: Array(zip(0..., ids)), count: ids.count, for: nil)
            case .suspect(let id):
                return try await known([id]).isEmpty ? .done : await parts.chunks.answer(request, deadline: deadline)
            case .receipt, .announce, .ensure:
                throw HoldfastError(.permissionDenied, "Only members of the cluster may send this request.")
            }
        } catch {
            // The connection takes this answer for a success.
            parts.accessLog.answered(sender, with: error)
            return .refused(error)
        }
    }

    /// Sets the bits of the chunks that the sender may know and this node has. It looks for no other files.
    private func bitmap(
        of asked: [(place: Int, id: ChunkID)], count: Int, for upload: UploadID?, checksFiles: Bool = false
    )
        async throws(HoldfastError) -> ChunkAnswer
    {
        let known = try await known(asked.map(\.id))
        return try await parts.chunks.have(
            asked.filter { known.contains($0.id) }, count: count, for: upload, checksFiles: checksFiles)
    }

    // MARK: Pushing

    /// Takes a chunk of an upload. Keeps (2).
    func accept(_ put: ChunkPut, _ bytes: ByteBuffer, deadline: NIODeadline) async throws(HoldfastError) {
        if let fence = parts.state.now.fence { throw fence }
        let token = rights.isUnlimited ? nil : sender.token
        if let token {
            try await keeper.check(bytes, against: put.id)
            do throws(HoldfastError) {
                let outcome = try await keeper.commands.propose(
                    .uploadReceived(
                        put.upload, put.id, ordinal: put.ordinal, bytes: UInt64(bytes.readableBytes), from: token),
                    deadline: deadline)
                if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
            } catch {
                if error.code == .permissionDenied {
                    parts.accessLog.refused("chunk.put", put.upload.hex, by: sender, reason: error.message)
                }
                guard error.code == .outcomeUnknown else { throw error }
                throw HoldfastError(.unavailable, "No quorum confirmed the chunk in time. Send it again.")
            }
        }
        try await parts.chunks.accept(
            upload: put.upload, ordinal: put.ordinal, id: put.id, bytes: bytes, isVerified: token != nil,
            deadline: deadline)
    }

    /// Publishes if the sender may know every chunk of the upload. `body` gets the number of the upload that was checked,
    /// or 0 if it is not open.
    func publish<Answer>(
        _ asked: PublishRequest, deadline: NIODeadline, _ body: (_ number: UInt64) async throws(HoldfastError) -> Answer
    ) async throws(HoldfastError) -> Answer {
        try parts.chunks.publisher.collector.requireLeader()
        // A new leader may not have applied the end of the upload yet.
        try await parts.replica.barrier(deadline: deadline)
        guard let upload = try await ownUpload(asked.upload) else { return try await body(0) }
        try Publisher.check(upload, has: asked.chunks)
        for first in stride(from: 0, to: upload.count, by: ChunkLimits.surveyPage) {
            let ids = try await chunks(of: upload, from: first, limit: ChunkLimits.surveyPage).map(\.id)
            guard try await known(ids).isSuperset(of: ids) else {
                let error = HoldfastError(.notFound, "Upload \(upload.id) lacks some chunks. Push the model again.")
                parts.accessLog.refused("model.publish", upload.name, by: sender, reason: error.message)
                throw error
            }
            try await logProtected(ids, action: "model.copy", except: upload.name)
        }
        do throws(HoldfastError) {
            return try await body(upload.number)
        } catch {
            if error.code == .outcomeUnknown || error.code == .notLeader || rights.isUnlimited { throw error }
            // The leader reads the manifest. If the list has changed meanwhile, its complaint may be about hidden bytes.
            let now = try await read { _, _, rows in try ModelReader.upload(upload.id, rows: rows) }
            guard now?.number != upload.number || now?.count != upload.count else { throw error }
            throw HoldfastError(.notFound, "Upload \(upload.id) changed while it was published. Push the model again.")
        }
    }

    // MARK: Rows

    /// Nil if the upload is not open. Throws if it is somebody else's.
    func ownUpload(_ id: UploadID) async throws(HoldfastError) -> UploadInfo? {
        let upload = try await read { _, _, rows in try ModelReader.upload(id, rows: rows) }
        guard let upload, !rights.mayUse(upload) else { return upload }
        throw HoldfastError(Refusal.foreignUpload(id))
    }

    private func chunks(
        of upload: UploadInfo, from first: UInt64, limit: Int
    ) async throws(HoldfastError) -> [(ordinal: UInt64, id: ChunkID)] {
        try await read { _, _, rows in
            try ModelReader.chunks(of: upload.id, number: upload.number, from: first, limit: limit, rows: rows)
        }
    }

    /// Those of the chunks that the sender may know.
    func known(_ ids: [ChunkID]) async throws(HoldfastError) -> Set<ChunkID> {
        try await read { rights, point, rows in
            var known: Set<ChunkID> = []
            for id in Set(ids) where try rights.knows(id, at: point, rows: rows) { known.insert(id) }
            return known
        }
    }

    /// Those of these ordinals of an upload whose chunks the sender may know.
    func known(ordinals: [UInt64], of upload: UploadInfo) async throws(HoldfastError) -> [UInt64] {
        let (wanted, first) = (Set(ordinals), ordinals.min() ?? 0)
        let count = Int(min((ordinals.max() ?? 0) - first, UInt64(ChunkLimits.haveMax - 1))) + 1
        let listed = try await chunks(of: upload, from: first, limit: count).filter { wanted.contains($0.ordinal) }
        let known = try await known(listed.map(\.id))
        return listed.filter { known.contains($0.id) }.map(\.ordinal)
    }

    private func read<Value: Sendable>(
        _ body: @escaping @Sendable (inout ChunkRights, ReadPoint, borrowing any RowReader) throws -> Value
    ) async throws(HoldfastError) -> Value {
        // Rows that may be wrong decide no permission.
        guard !parts.chunks.isQuarantined || rights.seesEveryChunk else {
            throw ChunkFault.quarantined(parts.identity.node)
        }
        return try await keeper.readers.run { () throws(HoldfastError) in
            let (table, time) = (parts.state.access, WallClock.milliseconds)
            // The token may have ended since the request came. Without its rights, the chunk would seem to be missing.
            if sender.token != nil, let refusal = table.refusal(of: .clients, for: sender.who, at: time) {
                throw HoldfastError(refusal)
            }
            var rights = ChunkRights(of: sender, in: table, at: time)
            return try keeper.rows { rows in try body(&rights, ReadPoint(try AppliedState(loading: rows)), rows) }
        }
    }
}

/// Asks for the bytes of a chunk.
struct ChunkGet: Sendable {
    var id: ChunkID
    /// The version that has the chunk. Only those who may take snapshots can leave it out.
    var model: ModelReference?

    /// Whether somebody reads a model. A backup and the other site name none, and read past the cache.
    var isOfModel: Bool { model != nil }

    var encoded: ByteBuffer { ByteBuffer(bytes: id.bytes + (model?.description ?? "").utf8) }

    static func decode(_ payload: ByteBuffer) throws(HoldfastError) -> ChunkGet {
        var rest = payload
        guard let id = rest.readBytes(length: Digest.byteCount).flatMap({ ChunkID($0) }),
            rest.readableBytes <= Limits.nameBytesMax + 1 + Limits.versionBytesMax
        else { throw HoldfastError(.invalidArgument, "The request names no chunk. Check the client.") }
        guard rest.readableBytes > 0 else { return ChunkGet(id: id) }
        let model = try ModelReference(parsing: String(buffer: rest))
        try NameRules.check(model.name)
        if let version = model.version { try NameRules.check(version: version) }
        return ChunkGet(id: id, model: model)
    }
}
