internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Transport

/// One accepted bulk connection, on a bulk loop: chunks in and out, several at a time.
///
/// A request is under way until the kernel has taken its whole answer. So a client that does not read its answers holds few open files and
/// little memory.
///
/// `@unchecked Sendable`: every variable is touched only on the connection's loop.
final class BulkConnection: ConnectionHandler, @unchecked Sendable {
    /// The bytes of one connection's requests that may be under way. Until one of them ends, nothing more is read. A request
    /// that may have a chunk's file open counts as the largest: see `ResourceBudget.chunkFiles`.
    private static let underWayMax = 4 * answerBytesMax
    /// What a request counts that waits for a small object of the bucket.
    private static let smallBytes = 256 << 10
    /// The most memory that an answer takes.
    private static let answerBytesMax = TransportLimits.bulkPayloadBytesMax

    private let gate: ChunkGate
    private let service: RequestService
    private let pulls = RunningPulls()
    private let account: ConnectionAccount?
    private var connection: Connection?
    private var underWay = 0
    private var isReadHeld = false

    /// What one request came to.
    private enum BulkAnswer: Sendable {
        /// Read from its file only as fast as the other end takes it.
        case file(OutgoingChunk, opening: ByteBuffer = ByteBuffer())
        /// The raw bytes of a chunk, for `getPacked`.
        case fresh(ByteBuffer)
        case payload(ByteBuffer)
        case failure(HoldfastError)
    }

    /// Handles a connection that has this account.
    init(service: RequestService, sender: Sender, account: ConnectionAccount?) {
        gate = ChunkGate(parts: service.parts, sender: sender)
        self.service = service
        self.account = account
    }

    func connected(_ connection: Connection) { self.connection = connection }

    func received(_ connection: Connection, _ header: FrameHeader, _ payload: ByteBuffer) {
        let cost = RequestLimits.taskBytes + payload.readableBytes
        account?.carryOut(cost)
        // Counts the longest answer until the real one is there.
        let reserved = FrameKind(rawValue: header.kind) == .putChunk ? 0 : Self.answerBytesMax
        account?.answer(reserved)
        underWay += Self.answerBytesMax
        let freed = NIOLoopBoundBox(0, eventLoop: connection.eventLoop)
        @Sendable func shrink() {
            connection.eventLoop.execute {
                freed.value = Self.answerBytesMax - Self.smallBytes
                self.account?.answer(-freed.value)
                self.release(freed.value)
            }
        }
        account?.setInUse(true)
        if isFull {
            isReadHeld = true
            connection.pauseReading()
        }
        let (times, arrival) = (service.figures.requestTimes[FrameKind(rawValue: header.kind)], NIODeadline.now())
        Task { [account] in
            var answer: BulkAnswer
            do throws(HoldfastError) {
                try Self.check(FrameKind(rawValue: header.kind), in: service.table, gate)
                answer = try await carryOut(header, payload, shrink)
                if case .file(let file, _) = answer { try await gate.parts.chunks.load(file) }
            } catch {
                answer = .failure(error)
            }
            if !gate.sender.isMember { times.add(since: arrival) }
            connection.eventLoop.execute { [answer] in
                account?.carryOut(-cost)
                account?.answer(freed.value - reserved)
                Self.send(answer, id: header.id, over: connection)
                connection.whenSent { self.release(Self.answerBytesMax - freed.value) }
            }
        }
    }

    /// Whether the connection has enough requests under way. One request always goes on, so that the connection is read
    /// again in the end. It may have more of them only while all clients together leave room for one chunk on every connection.
    private var isFull: Bool {
        let isScarce = account.map { $0.budget.bytes > $0.budget.bytesMax / 8 } ?? false
        return underWay + Self.answerBytesMax > Self.underWayMax || (underWay > 0 && isScarce)
    }

    func closed(_ connection: Connection, _ reason: CloseReason) { self.connection = nil }

    /// The kernel has taken an answer, or that will be small. Reads on if there is room for more requests.
    private func release(_ bytes: Int) {
        underWay -= bytes
        if underWay == 0 { account?.setInUse(false) }
        guard isReadHeld, !isFull else { return }
        isReadHeld = false
        connection?.resumeReading()
    }

    private static func send(_ answer: BulkAnswer, id: UInt64, over connection: Connection) {
        switch answer {
        case .payload(let payload):
            connection.send(FrameKind.success.rawValue, id: id, payload: payload)
        case .fresh(let bytes):
            connection.sendChunk(FrameKind.success.rawValue, id: id, opening: WireChunk.rawMark, bytes)
        case .failure(let error):
            connection.send(FrameKind.failure.rawValue, id: id) { ErrorCodec.encode(error, into: &$0) }
        case .file(let chunk, let opening):
            connection.sendFile(
                FrameKind.success.rawValue, id: id, opening: opening, descriptor: chunk.takeDescriptor(), offset: 0,
                count: chunk.byteCount)
        }
    }

    /// Refuses what is no request of a bulk connection. Refuses a sender without its access.
    static func check(_ kind: FrameKind?, in table: RequestTable, _ gate: ChunkGate) throws(HoldfastError) {
        guard let entry = kind.flatMap({ table[$0] }), case .bulk = entry.handler.place
        else { throw HoldfastError(.incompatible, "This request is unknown on a bulk connection.") }
        (kind == .getPacked && gate.sender.who == .otherSite ? table[.siteChunk] : entry)?.count.increment()
        do throws(HoldfastError) {
            try gate.parts.state.require(entry.handler.access, of: gate.sender)
        } catch {
            gate.parts.accessLog.answered(gate.sender, with: error)
            throw error
        }
    }

    private func carryOut(_ header: FrameHeader, _ payload: ByteBuffer, _ shrink: () -> Void)
        async throws(HoldfastError) -> BulkAnswer
    {
        var body = payload
        let deadline = try RequestHead.decode(&body)
        var (kind, gate) = (FrameKind(rawValue: header.kind), self.gate)
        if kind == .actingBulk {
            let opened = try await ActingRequests.openBulk(&body, from: gate.sender, at: service)
            (kind, gate) = (opened.0, opened.1)
        }
        switch kind {
        case .getChunk:
            let get = try ChunkGet.decode(body)
            let model = try await pulls.allow(get, at: gate, deadline: deadline)
            guard let file = try await gate.file(of: get.id), !file.isPacked else {
                return .payload(try await gate.bytes(of: get, in: model, deadline: deadline))
            }
            try gate.serve(file.rawBytes, of: model)
            return .file(file)
        case .getPacked: return try await answer(try PackedGet.decode(body), gate, deadline: deadline, shrink)
        default: return .payload(try await Self.answer(kind, body, deadline: deadline, gate, pulls))
        }
    }

    private func answer(_ get: PackedGet, _ gate: ChunkGate, deadline: NIODeadline, _ shrink: () -> Void)
        async throws(HoldfastError)
        -> BulkAnswer
    {
        let model = try await pulls.allow(get.chunk, at: gate, deadline: deadline)
        let file = try await gate.file(of: get.chunk.id)
        var opening = ByteBuffer()
        let chunks = gate.parts.chunks
        if gate.sender.isMember, let bytes = chunks.keeper.fresh.take(get.chunk.id) { return .fresh(bytes) }
        if file == nil, get.base == nil, await chunks.length(of: get.chunk.id) ?? .max < Self.smallBytes { shrink() }
        if get.takesAnyBase, gate.sender.isMember, let base = try await chunks.keeper.likeness(of: get.chunk.id) {
            opening.writeBytes([PackedGet.baseMark] + base.bytes)
            let made = try await chunks.packing(
                of: get.chunk.id, base: base, caches: false, fetches: false, deadline: deadline)
            if let packed = made.bytes {
                opening.writeImmutableBuffer(packed)
                return .payload(opening)
            }
        }
        if get.base != nil || (get.packs && file?.isPacked != true),
            let packed = try await gate.packed(get, in: model, deadline: deadline)
        {
            return .payload(packed)
        }
        guard let file else {
            var answer = WireChunk.rawMark
            answer.writeImmutableBuffer(try await gate.bytes(of: get.chunk, in: model, deadline: deadline))
            return .payload(answer)
        }
        try gate.serve(file.rawBytes, of: model)
        if !file.isPacked { opening.writeImmutableBuffer(WireChunk.rawMark) }
        return .file(file, opening: opening)
    }

    private static func chunkID(in body: ByteBuffer) -> ChunkID? {
        guard body.readableBytes == Digest.byteCount else { return nil }
        return body.withUnsafeReadableBytes { ChunkID($0) }
    }

    /// Carries out one request for bytes.
    static func answer(
        _ kind: FrameKind?, _ payload: ByteBuffer, deadline: NIODeadline, _ gate: ChunkGate, _ pulls: RunningPulls
    ) async throws(HoldfastError) -> ByteBuffer {
        let (chunks, snapshots) = (gate.parts.chunks, gate.parts.snapshots)
        switch kind {
        case .putChunk, .putPacked:
            var body = payload
            let put = try ChunkPut.decode(&body)
            if kind == .putPacked { body = await WireChunk(answer: body).raw() }
            try await gate.accept(put, body, deadline: deadline)
            return ByteBuffer()
        case .getChunk:
            let get = try ChunkGet.decode(payload)
            let model = try await pulls.allow(get, at: gate, deadline: deadline)
            return try await gate.bytes(of: get, in: model, deadline: deadline)
        case .siteChunk:
            guard let id = chunkID(in: payload) else {
                throw HoldfastError(.invalidArgument, "The request names no chunk. Check the client.")
            }
            var chunk = try await chunks.read(id, caches: false, deadline: deadline)
            // The other site has no other way to report a damaged chunk.
            if await HashLanes.shared.digest(of: chunk) != id {
                await chunks.doubt(id)
                chunk = try await chunks.read(id, caches: false, deadline: deadline)
            }
            return CheckedChunk.encode(chunk)
        case .backupObject: return try await gate.parts.backups.slice(payload)
        case .snapshotPart:
            var body = payload
            let part = try SnapshotPart.decode(&body)
            return try await snapshots.part(of: part.snapshot, file: part.file, offset: part.offset, count: part.count)
        default:
            throw HoldfastError(.incompatible, "This request is unknown on a bulk connection.")
        }
    }
}

/// What stands before a chunk's bytes when it is sent to a node.
struct ChunkPut {
    /// Bytes before the chunk's own: the request's head, then upload, ordinal and ID. The frame's checksum covers these only,
    /// since the ID covers the rest.
    static let headBytes: UInt16 = 4 + 16 + 8 + 32

    var upload: UploadID
    var ordinal: UInt64
    var id: ChunkID

    func encode(into buffer: inout ByteBuffer) {
        buffer.writeBytes(upload.bytes)
        buffer.writeInteger(ordinal, endianness: .little)
        buffer.writeBytes(id.bytes)
    }

    static func decode(_ buffer: inout ByteBuffer) throws(HoldfastError) -> ChunkPut {
        guard let upload = buffer.readBytes(length: 16).flatMap({ UploadID($0) }),
            let ordinal = buffer.readInteger(endianness: .little, as: UInt64.self),
            let id = buffer.readBytes(length: 32).flatMap({ ChunkID($0) })
        else { throw HoldfastError(.invalidArgument, "The request ends before the chunk begins. Check the client.") }
        return ChunkPut(upload: upload, ordinal: ordinal, id: id)
    }
}
