internal import NIOCore

/// Stands between the socket and TLS. Until the other end is let in, it limits the bytes, and lets TLS work only when it
/// is the connection's turn. So a thousand handshakes that go on at the same moment do not stop their loop.
final class HandshakeGate: ChannelInboundHandler {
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

    init(turns: LoopTurns, time: HandshakeTime) {
        self.turns = turns
        self.time = time
    }

    /// The other end is let in.
    func open() { isOpen = true }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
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
        guard input.readableBytes > 0 else { return }
        let step = time.measure {
            context.fireChannelRead(wrapInboundOut(exchange(&input, with: ByteBuffer())))
            context.fireChannelReadComplete()
        }
        cost += step
    }
}
