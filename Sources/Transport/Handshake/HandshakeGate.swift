internal import NIOCore

/// Stands between the socket and TLS. Until the other end is let in, it limits the bytes, and lets TLS work only when it
/// is the connection's turn. So a thousand handshakes that go on at the same moment do not stop their loop.
final class HandshakeGate: ChannelDuplexHandler {
    typealias OutboundIn = ByteBuffer
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    /// This event closes a connection, unless it was let in meanwhile.
    struct Dismissal: Sendable {
        var reason: CloseReason
    }

    /// The processor time that the handshake has taken.
    private(set) var cost = TimeAmount.zero
    private let turns: LoopTurns
    let time: HandshakeTime
    private var input = ByteBuffer()
    private var bytes = 0
    private var isWaiting = false
    private var isOpen = false
    private var isReadHeld = false
    private var discardingTime: HandshakeTime?

    init(turns: LoopTurns, time: HandshakeTime) {
        self.turns = turns
        self.time = time
    }

    /// The other end is let in.
    func open() { isOpen = true }

    /// From now on, throws the input away without decrypting it, and reads only as fast as `time` allows.
    func discard(in time: HandshakeTime) {
        discardingTime = time
        input = ByteBuffer()
    }

    func read(context: ChannelHandlerContext) {
        if let next = discardingTime?.next, next > .now() {
            context.eventLoop.assumeIsolated().scheduleTask(deadline: next) { context.read() }
        } else if isWaiting {
            // An upload follows its head at once. It must not use up the bytes before anybody has seen its token.
            isReadHeld = true
        } else {
            context.read()
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if let discardingTime { return discardingTime.charge(TransportLimits.discardedReadCost, now: .now()) }
        if isOpen, !isWaiting { return context.fireChannelRead(data) }
        let read = unwrapInboundIn(data)
        bytes += max(read.readableBytes, TransportLimits.handshakeReadBytesMin)
        guard isOpen || bytes <= TransportLimits.handshakeBytesMax else {
            return context.fireErrorCaught(CloseReason.local("its handshake is too long"))
        }
        input.writeImmutableBuffer(read)
        guard !isWaiting else { return }
        isWaiting = true
        turns.wait { self.goOn(context) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let dismissal = event as? Dismissal else { return context.fireUserInboundEventTriggered(event) }
        if !isOpen { context.fireErrorCaught(dismissal.reason) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        input = ByteBuffer()
        context.fireChannelInactive()
    }

    private func goOn(_ context: ChannelHandlerContext) {
        isWaiting = false
        defer { if exchange(&isReadHeld, with: false) { context.channel.read() } }
        guard input.readableBytes > 0 else { return }
        let step = time.measure {
            context.fireChannelRead(wrapInboundOut(exchange(&input, with: ByteBuffer())))
            context.fireChannelReadComplete()
        }
        cost += step
    }
}
