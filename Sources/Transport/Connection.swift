// One connection after its handshake.
//
// 1. Frames sent on the loop leave in the order of `send` calls, frames submitted from other threads in the order of
//    `submit` calls; between the two there is no order.
// 2. Outbound memory is bounded: a send is refused once `TransportLimits.outboundBytesMax` wait in its queue, so at
//    most twice that, the socket's high mark and one frame each. Over all accepted connections `ClientBudget` bounds it.
// 3. An accepted request or bulk connection whose peer does not take its answers is not read: it can ask no more.
// 4. `closeReason` is set once; from then on nothing is queued and the handler gets no frame.

internal import Glibc
package import Logging
package import NIOCore
internal import Synchronization

/// One connection after its handshake. Frames are sent from its loop (`send`, then `flush` unless a read burst is being
/// handled, whose end flushes) or from any thread (`submit`, which flushes by itself).
package final class Connection: @unchecked Sendable {
    // Proof of Sendable: everything immutable is Sendable; `mailbox` is a Mutex; all other variables are touched only
    // on `eventLoop`, and each function that touches them checks that first.

    /// What a handshake has found out about the other end.
    struct Peer: Sendable {
        var purpose: Purpose
        var identity: PeerIdentity
        var protocolVersion: UInt8
        var address: String
        var chain: [[UInt8]]
    }

    private struct Mailbox {
        var batch = OutboundBatch()
        var isWakeUpDue = false
        var isClosed = false
    }

    /// What the connection is for.
    package let purpose: Purpose
    /// Who is at the other end, by its hello or welcome.
    package let peer: PeerIdentity
    /// The certificates that the other end has shown, as DER; see `Origin.chain`.
    package let peerChain: [[UInt8]]
    /// Protocol version that both ends use.
    package let protocolVersion: UInt8
    /// Counts what an accepted connection holds; nil if this end dialled.
    package let account: ConnectionAccount?
    /// Whether this end dialled.
    package var isDialled: Bool { account == nil }
    /// Address of the other end, for messages.
    package let remoteAddress: String
    /// The loop on which the handler is called.
    package let eventLoop: any EventLoop
    /// Logger with the connection's metadata.
    package let logger: Logger

    let meter: TransportMeter
    private let payloadBytesMax: Int
    private let outboundBytesMax: Int
    private let mailbox = Mutex(Mailbox())

    private var wire: (any Wire)?
    private var reader: FrameReader?
    private var outbound = OutboundBatch()
    private var spare = OutboundBatch()
    private var reason: CloseReason?
    private var isFlushDue = false
    /// Whether the unsent bytes have passed the high mark, and are not yet down to half of it.
    private var isFull = false
    /// Callbacks. Each one runs when the kernel has taken its number of bytes.
    private var marks: [(bytes: UInt64, body: () -> Void)] = []
    /// Whether the handler wants no more frames for now.
    private(set) var isPaused = false
    /// When a bulk connection has last sent or received bytes.
    private(set) var lastMove: NIODeadline?
    private var isWaiting = false
    private var isReadHeld = false
    /// Bytes given to the socket since the beginning, and how many of the unsent ones may still be in memory.
    private var given: UInt64 = 0
    private var inMemory = 0
    /// The part of `inMemory` that the account knows.
    private var unsent = Tally()

    init(
        to other: Peer, over wire: any Wire, on loop: any EventLoop, account: ConnectionAccount?,
        settings: TransportSettings
    ) {
        purpose = other.purpose
        peer = other.identity
        peerChain = other.chain
        protocolVersion = other.protocolVersion
        remoteAddress = other.address
        self.account = account
        self.wire = wire
        eventLoop = loop
        meter = settings.meter
        payloadBytesMax = TransportLimits.payloadBytesMax(purpose)
        outboundBytesMax = TransportLimits.outboundBytesMax(purpose)
        var logger = settings.logger
        logger[metadataKey: "purpose"] = "\(purpose)"
        logger[metadataKey: "peer"] = "\(remoteAddress)"
        if peer.nodeID != 0 { logger[metadataKey: "peer-node"] = "\(peer.nodeID)" }
        self.logger = logger
    }

    // MARK: On the loop

    /// Whether frames may still be queued (on the loop).
    package var isOpen: Bool {
        eventLoop.preconditionInEventLoop()
        return reason == nil
    }

    /// Why the connection ended, or is about to (on the loop).
    package var closeReason: CloseReason? {
        eventLoop.preconditionInEventLoop()
        return reason
    }

    /// False while the socket has more than its high mark to write: a good moment to stop producing (on the loop).
    package var isWritable: Bool {
        eventLoop.preconditionInEventLoop()
        return reason == nil && !isFull
    }

    /// Bytes queued on the loop and not yet taken by the kernel (on the loop).
    package var pendingBytes: Int {
        eventLoop.preconditionInEventLoop()
        return outbound.bytes + socketBytes
    }

    /// Queues a frame whose payload `body` appends; false if the queue is full, the payload over the limit or the
    /// connection closed, and then nothing of it is sent (on the loop). A consensus connection whose queue is full closes.
    @discardableResult
    package func send(
        _ kind: UInt8, id: UInt64, flags: FrameFlags = [], _ body: (inout ByteBuffer) -> Void
    ) -> Bool {
        guard admits() else { return false }
        return isAccepted(kind, outbound.append(kind, id, flags, limit: payloadBytesMax, body))
    }

    /// Queues a frame with a payload that exists; as `send` with a closure (on the loop). With `summed` the checksum
    /// covers only so many bytes: for a chunk behind them, which its SHA-256 name covers.
    @discardableResult
    package func send(
        _ kind: UInt8, id: UInt64, flags: FrameFlags = [], payload: ByteBuffer, summed: UInt16? = nil
    ) -> Bool {
        guard admits() else { return false }
        return isAccepted(
            kind, outbound.append(kind, id, flags, limit: payloadBytesMax, payload: payload, summed: summed))
    }

    /// Queues a frame whose payload is `opening` and then `count` bytes of a file from `offset`, which are read in slices
    /// as the other end takes them; the checksum covers header and `opening` only (at most 65,535 bytes). The descriptor is closed
    /// when the bytes are sent or the connection ended, also when this answers false. The file must hold the bytes
    /// and never shrink; reading cold ones blocks the loop (on the loop).
    @discardableResult
    package func sendFile(
        _ kind: UInt8, id: UInt64, flags: FrameFlags = [], opening: ByteBuffer = ByteBuffer(),
        descriptor: CInt, offset: Int, count: Int
    ) -> Bool {
        var status = stat()
        let holdsBytes =
            fstat(descriptor, &status) == 0 && offset >= 0 && count >= 0
            && count <= Int(status.st_size) - offset
        let file = SentFile(descriptor)
        // A file that is too short would leave the frame unfinished for ever.
        return holdsBytes && send(kind, id, flags, opening, .file(file, offset..<offset + count), count: count)
    }

    /// As `sendFile`, for a chunk in memory, which is not copied (on the loop).
    package func sendChunk(_ kind: UInt8, id: UInt64, opening: ByteBuffer, _ bytes: ByteBuffer) {
        if send(kind, id, [], opening, .bytes(bytes), count: bytes.readableBytes) { inMemory += bytes.readableBytes }
    }

    private func send(
        _ kind: UInt8, _ id: UInt64, _ flags: FrameFlags, _ opening: ByteBuffer, _ piece: WirePiece, count: Int
    ) -> Bool {
        let payloadBytes = opening.readableBytes + count
        guard admits(), opening.readableBytes <= Int(UInt16.max),
            isAccepted(kind, payloadBytes <= payloadBytesMax ? nil : payloadBytes), let wire
        else {
            return false
        }
        outbound.appendOpening(
            FrameHeader(
                kind: kind, id: id, flags: flags.union(.partlySummed), summedBytes: UInt16(opening.readableBytes),
                payloadBytes: UInt32(payloadBytes)),
            opening)
        writeOut(wire)
        outbound.recycle()
        meter.addSent(purpose, frames: 0, bytes: count)
        isFlushDue = true
        given &+= UInt64(count)
        if count > 0 { wire.write(piece) }
        return true
    }

    /// Gives everything queued on the loop to the socket: one writev as a rule (on the loop).
    package func flush() {
        eventLoop.preconditionInEventLoop()
        guard let wire else { return }
        writeOut(wire)
        guard isFlushDue else { return }
        isFlushDue = false
        wire.flush()
        outbound.recycle()
        noteWritability()
        if inMemory >= TransportLimits.accountedBytesMin { settle() }
    }

    /// Hands no more frames to the handler and reads nothing from the socket, so that the other end feels it (on the loop).
    package func pauseReading() {
        eventLoop.preconditionInEventLoop()
        isPaused = true
    }

    /// Reads from the socket again (on the loop).
    package func resumeReading() {
        eventLoop.preconditionInEventLoop()
        isPaused = false
        // In a later task: the handler may have called this while it got a frame.
        eventLoop.execute {
            self.reader?.goOn()
            self.readAgain()
        }
    }

    /// Calls `body` once the kernel has taken everything that was queued so far, or the connection has ended (on the loop).
    package func whenSent(_ body: @escaping () -> Void) {
        eventLoop.preconditionInEventLoop()
        guard let wire, reason == nil else { return body() }
        writeOut(wire)
        isFlushDue = true
        marks.append((given, body))
        wire.write(.mark)
        flush()
    }

    // MARK: From any thread

    /// Queues a frame whose payload `body` appends, from any thread, and wakes the loop if it is not already on its way;
    /// false if the queue is full, the payload over the limit or the connection closed. `body` runs under a lock: it
    /// only writes bytes.
    @discardableResult
    package func submit(
        _ kind: UInt8, id: UInt64, flags: FrameFlags = [], _ body: (inout ByteBuffer) -> Void
    ) -> Bool {
        post { batch in batch.append(kind, id, flags, limit: self.payloadBytesMax, body) }
    }

    /// Queues a frame with a payload that exists, from any thread; as `submit` with a closure, `summed` as in `send`.
    @discardableResult
    package func submit(
        _ kind: UInt8, id: UInt64, flags: FrameFlags = [], payload: ByteBuffer, summed: UInt16? = nil
    ) -> Bool {
        post { batch in batch.append(kind, id, flags, limit: self.payloadBytesMax, payload: payload, summed: summed) }
    }

    /// Ends the connection after trying to write what is queued; the handler hears of it later, once. From any thread.
    package func close(_ reason: CloseReason = .local("closed")) {
        guard eventLoop.inEventLoop else {
            eventLoop.execute { self.close(reason) }
            return
        }
        guard self.reason == nil else { return }
        if !reason.givesUpQueue {
            drainMailbox()
            flush()
        }
        ended(reason)
        // In a later task: the caller may be in the middle of a turn of this connection.
        eventLoop.execute { self.wire?.close(dropping: reason.givesUpQueue) }
    }

    // MARK: For the reader

    /// Keeps the reader until the wire ends.
    func attach(_ reader: FrameReader) { self.reader = reader }

    /// Bytes have come or gone.
    func noteMove() { if purpose == .bulk { lastMove = .now() } }

    /// The kernel has taken more bytes.
    func progressed() {
        // In a later task: this may be called from within the flush of a turn.
        eventLoop.execute {
            self.settle()
            self.noteWritability()
            while let mark = self.marks.first, mark.bytes <= self.wire?.taken ?? .max {
                self.marks.removeFirst()
                mark.body()
            }
        }
    }

    /// Marks the connection as ended; the first reason stays. Keeps (4).
    func ended(_ reason: CloseReason) {
        eventLoop.preconditionInEventLoop()
        if self.reason == nil { self.reason = reason }
        mailbox.withLock { $0.isClosed = true }
    }

    /// Forgets the wire, which is gone.
    func detach() {
        eventLoop.preconditionInEventLoop()
        (wire, reader) = (nil, nil)
        if !marks.isEmpty { progressed() }
        account?.hold(unsent.change(by: -unsent.bytes))
        account?.end()
        outbound = OutboundBatch()
        mailbox.withLock { $0.batch = OutboundBatch() }
    }

    /// Whether the channel may read on; if not, `readAgain` makes up for it. Keeps (3).
    func mayRead() -> Bool {
        let isFull = !isDialled && purpose != .consensus && self.isFull
        if isReadHeld != (isPaused || isWaiting || isFull) {
            isReadHeld.toggle()
            account?.setReadHeld(isReadHeld)
        }
        return !isReadHeld
    }

    /// Says whether earlier input still waits to be handled. The connection reads nothing more until it is.
    func setWaiting(_ isWaiting: Bool) {
        eventLoop.preconditionInEventLoop()
        self.isWaiting = isWaiting
        if !isWaiting { readAgain() }
    }

    /// Makes up for a read that was held back, if nothing holds it back any more.
    func readAgain() {
        eventLoop.preconditionInEventLoop()
        if isReadHeld, mayRead() { wire?.read() }
    }

    /// Queues the frames of a batch that was filled elsewhere, behind those of the loop, and flushes.
    func sendBatch(_ batch: inout OutboundBatch) {
        eventLoop.preconditionInEventLoop()
        guard let wire, reason == nil, !batch.isEmpty else { return }
        writeOut(wire)
        isFlushDue = true
        write(&batch, wire)
        flush()
        batch.recycle()
    }

    /// Tells the account how much the other end has taken, and how much still waits.
    func settle() {
        eventLoop.preconditionInEventLoop()
        guard let account, wire != nil else { return }
        let waiting = socketBytes
        inMemory = min(inMemory, waiting)
        account.hold(unsent.change(by: inMemory - unsent.bytes))
        account.sent(taken: given &- UInt64(waiting), waiting: waiting, memory: inMemory)
    }

    /// Takes what other threads have submitted, unless the socket has enough to do.
    func drainMailbox() {
        eventLoop.preconditionInEventLoop()
        guard reason == nil, !isFull else { return }
        // The emptied batch goes back in, with its memory.
        mailbox.withLock { box in
            swap(&spare, &box.batch)
            box.isWakeUpDue = false
        }
        sendBatch(&spare)
    }

    // MARK: Within

    private var socketBytes: Int { wire.map { Int(given &- $0.taken) } ?? 0 }

    private func noteWritability() {
        let high = TransportLimits.outboundHighBytes(purpose)
        guard isFull != (socketBytes > (isFull ? high / 2 : high)) else { return }
        isFull.toggle()
        // In a later task: this may be called from within the flush of a turn.
        eventLoop.execute {
            guard self.isOpen else { return }
            self.settle()
            self.drainMailbox()
            self.readAgain()
            self.reader?.handler.writabilityChanged(self)
        }
    }

    private func admits() -> Bool {
        eventLoop.preconditionInEventLoop()
        if account?.isOverBudget == true { close(.overBudget) }
        guard reason == nil, wire != nil else { return false }
        guard pendingBytes >= outboundBytesMax else { return true }
        meter.addOverloaded()
        // A member that does not read is as good as gone, and its queue only ages: Raft sends anew on a fresh connection.
        if purpose == .consensus { close(.peerNotReading) }
        return false
    }

    private func isAccepted(_ kind: UInt8, _ oversize: Int?) -> Bool {
        guard let oversize else { return true }
        logger.error("A message was too large to send.", metadata: ["kind": "\(kind)", "bytes": "\(oversize)"])
        return false
    }

    private func post(_ append: (inout OutboundBatch) -> Int?) -> Bool {
        enum Outcome { case queued, wakeUp, full, oversized(Int), closed }
        let outcome = mailbox.withLock { box -> Outcome in
            guard !box.isClosed else { return .closed }
            guard box.batch.bytes < outboundBytesMax else { return .full }
            if let oversize = append(&box.batch) { return .oversized(oversize) }
            guard !box.isWakeUpDue else { return .queued }
            box.isWakeUpDue = true
            return .wakeUp
        }
        switch outcome {
        case .queued: return true
        case .wakeUp:
            eventLoop.execute { self.drainMailbox() }
            return true
        case .full:
            meter.addOverloaded()
            if purpose == .consensus { close(.peerNotReading) }
            return false
        case .oversized(let bytes): return isAccepted(0, bytes)
        case .closed: return false
        }
    }

    private func writeOut(_ wire: any Wire) {
        guard !outbound.isEmpty else { return }
        isFlushDue = true
        write(&outbound, wire)
    }

    private func write(_ batch: inout OutboundBatch, _ wire: any Wire) {
        meter.addSent(purpose, frames: batch.frames, bytes: batch.bytes)
        given &+= UInt64(batch.bytes)
        inMemory += batch.bytes
        batch.drain { wire.write(.bytes($0)) }
    }
}
