internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Transport

/// One accepted consensus or request connection, on the control loop.
///
/// Invariants:
/// 1. `underWay` is what the requests without an answer cost; beyond `RequestLimits.underWayBytesMax` the socket is not read.
/// 2. A read for which the other end has no room waits in `delayed`, and goes on once the answers before it are taken.
///
/// `@unchecked Sendable`: every variable is touched only on the control loop.
final class ServerConnection: ConnectionHandler, @unchecked Sendable {
    /// Counts what the connection holds of the clients' common memory. May be used from any thread.
    let account: ConnectionAccount?
    let sender: Sender
    private let service: RequestService
    private var connection: Connection?
    private var isDirty = false
    /// Whether this node has reached the member of this consensus connection: see `Peers.hasReached`.
    private var isReached = false
    /// The first short frames, until this node has reached the member. Others are dropped as if they were lost:
    /// consensus sends them again.
    private var early: [(header: FrameHeader, payload: ByteBuffer)] = []
    private var underWay = Tally()
    private var isReadHeld = false
    private var delayed: [ReadJob] = []
    /// For whom the other end has sent those of its unanswered requests that are not its own, by their IDs.
    var carried: [UInt64: Sender] = [:]
    /// The numbers of the watches that use this connection.
    var watches: Set<UInt64> = [] { didSet { showUse() } }

    /// Handles a connection that has this account.
    init(service: RequestService, sender: Sender, account: ConnectionAccount?) {
        self.service = service
        self.sender = sender
        self.account = account
    }

    /// Queues a frame; it is flushed at the end of the turn.
    @discardableResult
    func send(
        _ kind: FrameKind, id: UInt64, flags: FrameFlags = [], _ body: (inout ByteBuffer) -> Void
    ) -> Bool {
        // Full or closed: a caller without its answer learns `outcomeUnknown` from its own deadline.
        guard let connection, connection.send(kind.rawValue, id: id, flags: flags, body) else { return false }
        touched()
        return true
    }

    /// Queues a frame with an existing payload. It is flushed at the end of the turn.
    func send(_ kind: FrameKind, id: UInt64, payload: ByteBuffer) -> Bool {
        guard let connection, connection.send(kind.rawValue, id: id, payload: payload) else { return false }
        touched()
        return true
    }

    private func touched() {
        guard !isDirty else { return }
        isDirty = true
        service.replies.touched(self)
    }

    /// Gives what was queued to the socket.
    func flush() {
        isDirty = false
        connection?.flush()
        resumeReads()
    }

    // MARK: Requests under way

    /// A request that has no answer yet.
    struct OpenRequest: Sendable {
        let kind: FrameKind?
        /// How much memory it takes.
        let bytes: Int
        let arrival = NIODeadline.now()
    }

    /// Counts a request that has begun. Keeps (1).
    private func began(_ bytes: Int) {
        if underWay.bytes == 0 { account?.setInUse(true) }
        account?.carryOut(underWay.change(by: bytes))
        guard !isReadHeld, underWay.bytes > RequestLimits.underWayBytesMax else { return }
        isReadHeld = true
        connection?.pauseReading()
    }

    /// A request was answered, or needs no answer any more. Keeps (1).
    func answered(_ request: OpenRequest) {
        if !sender.isMember { service.figures.requestTimes[request.kind].add(since: request.arrival) }
        account?.carryOut(underWay.change(by: -request.bytes))
        if underWay.bytes == 0 { showUse() }
        guard isReadHeld, underWay.bytes <= RequestLimits.underWayBytesMax / 2 else { return }
        isReadHeld = false
        connection?.resumeReading()
    }

    private func showUse() { account?.setInUse(underWay.bytes > 0 || !watches.isEmpty) }

    /// Takes a read whose answer must wait, because the other end has not taken earlier ones. Keeps (2).
    func delay(_ job: ReadJob) {
        guard connection != nil else { return job.reply.fail(Self.gone) }
        delayed.append(job)
        // What was sent before goes to the socket first. Then there may be room.
        touched()
    }

    private func resumeReads() {
        guard !delayed.isEmpty, account?.takesAnswers ?? true else { return }
        let jobs = delayed.prefix(RequestLimits.resumedReads)
        delayed.removeFirst(jobs.count)
        service.replica.resume(Array(jobs))
    }

    private static let gone = HoldfastError(.unavailable, "The connection was closed.")

    /// Whether the other end takes bytes now.
    var isWritable: Bool { connection?.isWritable ?? false }

    var isOpen: Bool { connection != nil }

    /// Logs an error for the other end, if it is a refusal.
    func log(_ error: HoldfastError, of id: UInt64) {
        let sender = carried.removeValue(forKey: id) ?? sender
        // A wrong token was logged when it was checked.
        if sender.who != .stranger { service.parts.accessLog.answered(sender, with: error) }
    }

    /// Why the other end lacks this access now, if so.
    func refusal(of access: Access) -> HoldfastError? {
        do throws(HoldfastError) {
            try service.parts.state.require(access, of: sender)
            return nil
        } catch {
            return error
        }
    }

    /// Ends the connection.
    func close(_ reason: String) { connection?.close(.local(reason)) }

    func connected(_ connection: Connection) {
        self.connection = connection
        if connection.purpose == .consensus {
            service.accepted(self, of: connection.peer)
            service.replica.peers.heard(on: connection)
        }
    }

    func received(_ connection: Connection, _ header: FrameHeader, _ payload: ByteBuffer) {
        if connection.purpose == .consensus { return receivedConsensus(connection, header, payload) }
        let kind = FrameKind(rawValue: header.kind)
        let bytes = RequestLimits.cost(of: kind, payloadBytes: payload.readableBytes)
        let hasRoom = account?.mayCarryOut(bytes, own: underWay.bytes) ?? true
        let reply = Reply.connection(self, id: header.id, OpenRequest(kind: kind, bytes: bytes))
        began(bytes)
        guard let kind else {
            return reply.fail(
                HoldfastError(
                    .incompatible, "This node does not know requests of kind \(header.kind). Upgrade the node."))
        }
        guard hasRoom else {
            service.figures.requestsRefused.increment()
            return reply.fail(
                HoldfastError(
                    .overloaded,
                    "The node has too many open requests, and most are from this client. "
                        + "Wait for their answers, then ask again."))
        }
        service.handle(kind, payload, from: sender, reply: reply)
    }

    func writabilityChanged(_ connection: Connection) {
        resumeReads()
        service.watches.writabilityChanged(self)
    }

    func closed(_ connection: Connection, _ reason: CloseReason) {
        service.ended(self)
        self.connection = nil
        service.watches.closed(self)
        let late = delayed
        delayed = []
        for job in late { job.reply.fail(Self.gone) }
    }

    /// Handles the early frames if this node has reached the member. Ends the connection of a second process of the member.
    func recheck() {
        guard let connection else { return }
        guard !service.replica.peers.hasReachedTwin(of: connection.peer) else {
            (isReached, early) = (false, [])
            return close("node \(connection.peer.nodeID) runs at another address")
        }
        guard !isReached, service.replica.peers.hasReached(connection.peer) else { return }
        isReached = true
        let early = self.early
        self.early = []
        for (header, payload) in early { receivedConsensus(connection, header, payload) }
    }

    private func receivedConsensus(_ connection: Connection, _ header: FrameHeader, _ payload: ByteBuffer) {
        recheck()
        guard connection.isOpen else { return }
        guard isReached else {
            if early.count < RequestLimits.earlyFrames, payload.readableBytes <= RequestLimits.earlyFrameBytesMax {
                early.append((header, ByteBuffer(buffer: payload)))
            }
            return service.replica.peers.heard(on: connection)
        }
        let node = connection.peer.nodeID
        var rest = payload
        switch FrameKind(rawValue: header.kind) {
        case .consensus: break
        case .logFloor:
            if let index = rest.readInteger(endianness: .little, as: UInt64.self) {
                service.replica.take(.logFloor(index, from: node))
            }
            return
        case .snapshotRefused:
            if let refusal = SnapshotRefusal.decode(&rest) {
                service.replica.take(.snapshotRefused(by: node, refusal.index, isBad: refusal.isBad))
            }
            return
        case .memory:
            if let message = MemoryMessage.decode(&rest) {
                service.recollection.heard(message, from: node)
            }
            return
        default:
            return connection.close(.local("frame of kind \(header.kind) on a consensus connection"))
        }
        do throws(ConsensusCodec.Fault) {
            let message = try ConsensusCodec.decode(&rest)
            service.receive(message, from: node)
        } catch {
            service.figures.malformedFrames.increment()
            connection.close(.local("malformed consensus message: \(error)"))
        }
    }
}
