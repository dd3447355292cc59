internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// Takes requests, looks them up in the `RequestTable`, and hands each to its handler; on the control loop. The most frequent ones, and watches,
/// it answers itself.
///
/// `@unchecked Sendable`: every variable is set before the first request and touched only on the control loop.
final class RequestService: @unchecked Sendable {
    let replica: Replica
    let replies: ReplyQueue
    let watches: WatchHub
    let figures: NodeFigures
    let logger: Logger
    let table: RequestTable
    let gate: TokenGate
    let s3: S3Secrets
    /// The pulls that have no bulk connection.
    let pulls = RunningPulls()
    /// What the handlers of the table use.
    let parts: NodeParts
    private let space: SpaceWatch
    private let state: MemberState
    let recollection: Recollection
    /// Accepted connections over which members send consensus messages.
    private var members: [ObjectIdentifier: (connection: ServerConnection, peer: PeerIdentity)] = [:]

    init(
        replica: Replica, watches: WatchHub, parts: NodeParts, recollection: Recollection, figures: NodeFigures,
        logger: Logger
    ) {
        self.replica = replica
        self.replies = replica.replies
        self.watches = watches
        self.parts = parts
        self.recollection = recollection
        space = parts.space
        state = replica.state
        self.figures = figures
        gate = TokenGate(replica: replica, log: parts.accessLog)
        s3 = S3Secrets(parts)
        table = RequestTable(figures: figures)
        self.logger = logger
    }

    /// A consensus message of the member at the other end of a connection.
    func receive(_ message: Message, from node: NodeID) {
        guard message.from == node || message.kind == .transferLeadership, message.to == replica.raft.id else {
            logger.warning(
                "This node ignored a message from another node.",
                metadata: ["kind": "\(message.kind)", "from": "\(message.from)", "connection-of": "\(node)"])
            return
        }
        // An old disk may have forgotten that this leader was deposed, and a slow member may remember it.
        let isOfLeader =
            message.kind == .appendEntries || message.kind == .heartbeat || message.kind == .installSnapshot
        if isOfLeader, state.now.standing == .started { return }
        replica.take(.message(message))
    }

    /// A member's consensus connection began.
    func accepted(_ connection: ServerConnection, of peer: PeerIdentity) {
        members[ObjectIdentifier(connection)] = (connection, peer)
    }

    /// This node has reached the other one at its address. Its connections may count now.
    func reached(_ node: NodeID) {
        for (connection, peer) in members.values where peer.nodeID == node { connection.recheck() }
    }

    /// A connection ended.
    func ended(_ connection: ServerConnection) {
        guard let peer = members.removeValue(forKey: ObjectIdentifier(connection))?.peer else { return }
        if !members.values.contains(where: { $0.peer.nodeID == peer.nodeID }) { replica.peers.left(peer.nodeID) }
    }

    /// Closes the consensus connections of nodes that may no longer connect. When they dial again, they are told why.
    func dropMembers(where isOut: (PeerIdentity) -> Bool) {
        for (connection, peer) in members.values where isOut(peer) {
            connection.close("node \(peer.nodeID) may no longer connect")
        }
    }

    /// Takes one request; it is answered through `reply`, now or later.
    func handle(_ kind: FrameKind, _ payload: ByteBuffer, from sender: Sender, reply: Reply, isRepeated: Bool = false) {
        var body = payload
        do throws(HoldfastError) {
            let deadline = try RequestHead.decode(&body)
            try dispatch(kind, &body, from: sender, deadline: deadline, reply: reply)
        } catch {
            if error.code == .permissionDenied, !isRepeated, sender.token != nil, replica.raft.role != .leader {
                return handleAgain(kind, payload.kept, from: sender, reply: reply)
            }
            figures.requestsRefused.increment()
            reply.fail(error)
        }
        // No turn comes any more that would.
        if replica.isDraining { replies.flush() }
    }

    /// Checks a refused request again, with the roles that the leader has now. So a grant works at once at every node.
    private func handleAgain(_ kind: FrameKind, _ payload: ByteBuffer, from sender: Sender, reply: Reply) {
        Task {
            await gate.catchUp()
            replica.loop.execute { [self] in
                if case .connection(let connection, _, let request) = reply, !connection.isOpen {
                    return connection.answered(request)
                }
                handle(kind, payload, from: sender, reply: reply, isRepeated: true)
                replies.flush()
            }
        }
    }

    private func dispatch(
        _ kind: FrameKind, _ body: inout ByteBuffer, from sender: Sender, deadline: NIODeadline, reply: Reply
    ) throws(HoldfastError) {
        let head = kind == .call ? try CallHead.decode(&body) : nil
        guard let entry = head.map({ table[$0.name] }) ?? table[kind] else {
            if let head {
                throw HoldfastError(.incompatible, "This node does not know '\(head.name)'. Upgrade the node.")
            }
            throw HoldfastError(.invalidArgument, "A frame of kind \(kind) is not a request.")
        }
        if !sender.isMember { parts.vitals.requests.wrappingAdd(1, ordering: .relaxed) }
        entry.count.increment()
        try state.require(entry.handler.access, of: sender)
        switch entry.handler.place {
        case .command: try command(&body, from: sender, reply: reply)
        case .range: try range(&body, from: sender, deadline: deadline, reply: reply)
        case .watch: try watch(&body, from: sender, deadline: deadline, reply: reply)
        case .stopWatch: try stopWatch(&body, reply: reply)
        case .bulk:
            throw HoldfastError(.invalidArgument, "'\(entry.handler.name)' is no request of a request connection")
        case .task(let answer):
            if kind == .chunkMessage { try state.require(ChunkRequest.access(to: body.readableBytesView), of: sender) }
            let call = Call(
                service: self, sender: sender, consistency: head?.consistency ?? .linearizable,
                deadline: deadline, reply: reply)
            Task { [payload = body.kept, replies] in
                await Sender.$ofCall.withValue(sender) {
                    do throws(HoldfastError) {
                        try await answer(payload, call)
                    } catch {
                        replies.post(reply, .failure(error))
                    }
                }
            }
        }
    }

    // MARK: Writes

    private func command(_ body: inout ByteBuffer, from sender: Sender, reply: Reply) throws(HoldfastError) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(body.readableBytes + Sender.bytesMax)
        body.withUnsafeReadableBytes { bytes.append(contentsOf: $0) }
        // Commands that apply would refuse must not enter the log. A longer entry might not fit the frames to the
        // followers.
        let bytesMax = Limits.envelopeBytesMax + (sender.isMember ? Limits.shipmentFieldsMax : 0)
        guard bytes.count <= bytesMax else {
            throw HoldfastError(
                .invalidArgument,
                "The write has \(bytes.count) bytes, and the limit is \(bytesMax). Split it.")
        }
        let envelope: Envelope
        do throws(DecodeError) {
            envelope = try Envelope(decoding: bytes)
        } catch {
            throw HoldfastError(error, "command")
        }
        try state.require(envelope.command.access, of: sender)
        // Only a member may say for whom it proposes.
        if envelope.sender != .cluster { try state.require(.members, of: sender) }
        // Commands that this node proposes itself do not come over a connection.
        if reply.owner != nil || !sender.isMember { try checkAuthor(of: envelope.command, sender) }
        if let refusal = envelope.command.refusal { throw HoldfastError(refusal) }
        if case .alias(let asked) = envelope.command, asked.allowsIncomplete, replica.raft.role == .leader,
            state.now.featureVersion < FeatureVersion.sixth
        {
            throw HoldfastError(Refusal.needsUpgrade("An alias for an incomplete version", to: FeatureVersion.sixth))
        }
        if case .alias(let asked) = envelope.command, asked.needsRefs, replica.raft.role == .leader,
            !state.now.replicated.hasRefs
        {
            throw HoldfastError(Refusal.refsWait)
        }
        if case .mirror = envelope.command, replica.raft.role == .leader, !state.now.replicated.hasRefs {
            throw HoldfastError(Refusal.refsWait)
        }
        // Only the leader decides: another node's caller goes to the leader.
        if envelope.command.needsRoom, replica.raft.role == .leader,
            let refusal = space.refusal(of: envelope.command, bytes: bytes.count, members: state.members)
        {
            throw refusal
        }
        if case .site(.fence(let epoch, _)) = envelope.command {
            replica.heardEpoch = max(replica.heardEpoch, epoch)
        }
        Envelope.stamp(WallClock.milliseconds, onto: &bytes)
        if envelope.sender == .cluster {
            // A member's own commands have no session. The others come from the process that embeds it.
            let isOfOwner = sender.isMember && envelope.session != 0
            Envelope.stamp(isOfOwner ? Sender(.owner, address: sender.address) : sender, onto: &bytes)
        }
        logFirstToken()
        replica.propose(
            ReadingCommands.Waiting(
                envelope: bytes, weight: envelope.command.readingWeight, isWrite: envelope.command.isWrite,
                caller: reply, reply: reply))
    }

    /// Puts the first administrator's token into the log ahead of a command, so that every node judges the command alike.
    private func logFirstToken() {
        guard replica.raft.role == .leader, let token = state.unloggedFirstToken else { return }
        let found = Envelope(
            time: WallClock.milliseconds, command: .access(.found(token.id, secretHash: token.secretHash)))
        // If this fails, the next command tries again.
        replica.propose(found.encoded(), reply: .local { _ in })
    }

    /// Refuses a command that this sender may not send.
    private func checkAuthor(of command: Command, _ sender: Sender) throws(HoldfastError) {
        switch command.author {
        case nil: return
        case .member(let node, _):
            guard sender.who == .node(node) else {
                throw HoldfastError(.permissionDenied, "Only node \(node) itself may send this command.")
            }
        case .leader:
            try state.require(.members, of: sender)
            // A leader that has just lost its role may send such a command here. Its client then asks this node.
            throw HoldfastError(.unavailable, "Only the leader itself can propose this command.")
        }
    }

    // MARK: Reads

    /// Keys in one answer: with some 30 bytes of revisions and lengths each, 3 MiB beside the 4 MiB of keys and values, and so less
    /// than a frame (8 MiB).
    private static let rangeKeysMax: UInt64 = 100_000

    private func range(_ body: inout ByteBuffer, from sender: Sender, deadline: NIODeadline, reply: Reply)
        throws(HoldfastError)
    {
        let (asked, query) = try decode(&body, "read") { reader throws(DecodeError) in
            try ReadConsistency.decode(from: &reader) { (reader) throws(DecodeError) in
                try RangeQuery.decode(from: &reader)
            }
        }
        let access = Access.reading(query.keys, in: query.space)
        try state.require(access, of: sender)
        // A revision far above what this node has: only the newest state tells what it is.
        let consistency = Leaps.isFar(query.revision, above: watches.revision) ? .linearizable : asked
        var bounded = query
        if bounded.limit == 0 || bounded.limit > Self.rangeKeysMax { bounded.limit = Self.rangeKeysMax }
        let get = query.plainKey.map { PlainGet(key: $0, sender: sender, isLinearizable: consistency == .linearizable) }
        read(consistency, deadline, reply, get: get) { [query = bounded, state] (view) throws(HoldfastError) in
            // The read may have waited, and must show nothing that was written after a revocation.
            try state.require(access, of: sender)
            let rowsMax = view.isShared ? RequestLimits.sharedRowsMax : RequestLimits.rowsMax(until: deadline)
            let result = try Self.query { () throws(QueryError) -> RangeResult? in
                do throws(QueryError) {
                    return try History.range(query, at: view.point, rowsMax: rowsMax, rows: view.rows)
                } catch {
                    guard view.isShared, error == .refused(.tooManyRows) else { throw error }
                    return nil
                }
            }
            guard let result else { return nil }
            if get != nil { state.newest.withLock { [stamp = view.stamp] in $0.offer(result, stamp: stamp) } }
            return .written { result.encode(into: &$0) }
        }
    }

    /// Reads rows on a read thread, as fresh as the caller asked for. `execute` returns nil if this takes too long for a thread that others share.
    func read(
        _ consistency: ReadConsistency, _ deadline: NIODeadline, _ reply: Reply, get: PlainGet? = nil,
        _ execute: @escaping @Sendable (borrowing ReadView) throws(HoldfastError) -> ByteBuffer?
    ) {
        figures.reads.increment()
        switch consistency {
        case .stale:
            return replica.read(
                ReadJob(reply: reply, deadline: deadline, get: get, execute: execute), consistency: .stale)
        case .atLeast(let revision):
            let isFar = Leaps.isFar(revision, above: watches.revision)
            // Asked again, here or elsewhere, until the caller's deadline.
            let job = ReadJob(reply: reply, deadline: deadline) {
                [state] view throws(HoldfastError) in
                let now = state.now
                if let refusal = now.fenceOfRevisions { throw refusal }
                if isFar, let lost = Self.refusal(ofUnmade: revision, view, now) { throw lost }
                guard view.point.revision >= revision else {
                    throw HoldfastError(
                        .unavailable,
                        "This node has reached only revision \(view.point.revision), not \(revision). Try again later.",
                        details: ["revision": String(view.point.revision)])
                }
                if let lost = try Self.rows({ () throws(RowError) in
                    try Leaps.refusal(of: revision, at: view.point, rows: view.rows)
                }) {
                    throw HoldfastError(lost)
                }
                return try execute(view)
            }
            return replica.read(job, consistency: isFar ? .linearizable : .stale)
        case .linearizable: break
        }
        // Asked once the read index is applied: a site that has given its role away before the read began knows it by then.
        let job = ReadJob(reply: reply, deadline: deadline, get: get) { [state] view throws(HoldfastError) in
            if let refusal = state.refusalOfRead(isLinearizable: true) { throw refusal }
            return try execute(view)
        }
        replica.read(job, consistency: consistency)
    }

    /// Why a revision above the newest one is refused, if so. Only for linearizable reads. A standby refuses none: the
    /// revision may be one of the primary that has not arrived yet.
    private static func refusal(
        ofUnmade revision: UInt64, _ view: borrowing ReadView, _ now: MemberState.Values
    ) -> HoldfastError? {
        now.fence == nil ? Leaps.refusal(ofUnmade: revision, at: view.point).map { HoldfastError($0) } : nil
    }

    // MARK: Watches

    /// Starts a watch. If its first revision is far above this node's newest one, the watch reads nothing before a
    /// linearizable read has shown whether that revision was lost.
    func begin(
        _ request: WatchRequest, sink: WatchHub.Sink, deadline: NIODeadline
    ) throws(HoldfastError) -> UInt64 {
        if let refusal = state.now.fenceOfRevisions { throw refusal }
        let isFar = Leaps.isFar(request.from, above: watches.revision)
        let number = try watches.begin(request, sink: sink, isHeld: isFar)
        replica.noteReader()
        guard isFar else { return number }
        let known = Reply.local { [watches, loop = replica.loop] result in
            // Without a leader nobody can tell. Then the watch waits for that revision.
            let refusal: HoldfastError? =
                if case .failure(let error) = result, error.code == .compacted { error } else { nil }
            loop.execute { watches.release(number, refusal: refusal) }
        }
        let job = ReadJob(reply: known, deadline: deadline) { [state] view throws(HoldfastError) in
            if let lost = Self.refusal(ofUnmade: request.from, view, state.now) { throw lost }
            return ByteBuffer()
        }
        replica.read(job, consistency: .linearizable)
        return number
    }

    private func watch(_ body: inout ByteBuffer, from sender: Sender, deadline: NIODeadline, reply: Reply)
        throws(HoldfastError)
    {
        let request = try decode(&body, "watch") { reader throws(DecodeError) in
            try WatchRequest.decode(from: &reader)
        }
        guard case .connection(let connection, let id, _) = reply else {
            throw HoldfastError(.invalidArgument, "A watch needs a connection.")
        }
        try state.require(.reading(request.keys, in: request.space), of: sender)
        _ = try begin(request, sink: .connection(connection, id: id), deadline: deadline)
        reply.becomesStream()
    }

    private func stopWatch(_ body: inout ByteBuffer, reply: Reply) throws(HoldfastError) {
        guard let id = body.readInteger(endianness: .little, as: UInt64.self), case .connection(let from, _, _) = reply
        else { throw HoldfastError(.invalidArgument, "The request names no watch. Check the client.") }
        watches.stop(from, id: id)
        reply.succeed { _ in }
    }

    // MARK: Within

    private func decode<Value>(
        _ body: inout ByteBuffer, _ what: String, _ take: (inout ByteReader) throws(DecodeError) -> Value
    ) throws(HoldfastError) -> Value {
        var reader = body.byteReader()
        do throws(DecodeError) {
            let value = try take(&reader)
            try reader.finish()
            return value
        } catch {
            throw HoldfastError(error, what)
        }
    }

    /// Reads rows and turns a failure into an error of the public interface.
    static func rows<Value>(_ body: () throws(RowError) -> Value) throws(HoldfastError) -> Value {
        do throws(RowError) {
            return try body()
        } catch {
            throw HoldfastError(error)
        }
    }

    /// Runs a query and turns its failure into an error of the public interface.
    static func query<Value>(_ body: () throws(QueryError) -> Value) throws(HoldfastError) -> Value {
        do throws(QueryError) {
            return try body()
        } catch {
            switch error {
            case .refused(let refusal): throw HoldfastError(refusal)
            case .rows(let failure): throw HoldfastError(failure)
            }
        }
    }
}

extension ByteBuffer {
    /// A copy that may be kept for a while. The original is a slice of everything that was received with it.
    fileprivate var kept: ByteBuffer { ByteBuffer(buffer: self) }
}
