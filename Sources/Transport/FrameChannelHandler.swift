// The one channel handler: bytes in, frames to whoever holds the connection.
//
//   handshake ──open()──▶ open ──▶ ended
//       └────────end(), or moved to another loop────▶┘

internal import Glibc
internal import Logging
internal import NIOCore

/// The part of a connection's life before it is open: what to do with its frames until then.
protocol HandshakeStage: AnyObject {
    /// The channel is active.
    func begin(_ driver: FrameChannelHandler, _ context: ChannelHandlerContext)
    /// One frame; `trailingBytes` came behind it in the same read.
    func received(
        _ driver: FrameChannelHandler, _ context: ChannelHandlerContext, _ header: FrameHeader, _ payload: ByteBuffer,
        trailingBytes: Int)
    /// The channel ended before it was open.
    func ended(_ reason: CloseReason)
}

/// Cuts a channel's bytes into frames and hands them to the handshake, later to the connection's handler.
final class FrameChannelHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = IOData
    typealias OutboundOut = IOData

    private enum Stage {
        case handshake(any HandshakeStage)
        case open(Connection, any ConnectionHandler)
        case ended
    }

    private var stage: Stage
    private var decoder = FrameDecoder(payloadBytesMax: TransportLimits.handshakePayloadBytesMax)
    private let meter: TransportMeter
    private let logger: Logger
    private var account: ConnectionAccount?
    /// Bytes of an unfinished frame. The account hears of them in steps.
    private var unfinished = Tally()
    /// Input that waits for the connection's turn.
    private var rest = ByteBuffer()
    private var burstFrames = 0
    private var burstBytes = 0
    private var failure: CloseReason?

    init(_ handshake: any HandshakeStage, meter: TransportMeter, logger: Logger) {
        self.stage = .handshake(handshake)
        self.meter = meter
        self.logger = logger
    }

    // MARK: For the handshake

    /// Opens the connection: sets up the socket for its purpose, writes `first` (the welcome, if any), and calls the
    /// handler that `makeHandler` returns. An accepted connection has an account; a dialled one has none.
    func open(
        _ context: ChannelHandlerContext, purpose: Purpose, peer: PeerIdentity, protocolVersion: UInt8,
        account: ConnectionAccount?, first: ByteBuffer?, makeHandler: (Connection) -> any ConnectionHandler
    ) {
        guard case .handshake = stage else { return }
        do {
            try Self.setOptions(context, purpose)
        } catch {
            return end(context, .failed("setting socket options: \(error)"))
        }
        decoder.setPayloadBytesMax(TransportLimits.payloadBytesMax(purpose))
        self.account = account
        let connection = Connection(
            purpose: purpose, peer: peer, protocolVersion: protocolVersion, account: account, context: context,
            meter: meter, logger: logger)
        if let first { context.write(wrapOutboundOut(.byteBuffer(first)), promise: nil) }
        let handler = makeHandler(connection)
        stage = .open(connection, handler)
        handler.connected(connection)
        connection.flush()
    }

    /// Ends the channel for a reason of this end.
    func end(_ context: ChannelHandlerContext, _ reason: CloseReason) {
        if failure == nil { failure = reason }
        switch stage {
        case .open(let connection, _): connection.close(reason)
        case .handshake, .ended: context.close(promise: nil)
        }
    }

    /// Lets go of the channel, whose socket lives on elsewhere: its end means nothing any more.
    func abandon(_ context: ChannelHandlerContext) {
        stage = .ended
        context.close(promise: nil)
    }

    private static func setOptions(_ context: ChannelHandlerContext, _ purpose: Purpose) throws {
        guard let options = context.channel.syncOptions else { return }
        let high = TransportLimits.outboundHighBytes(purpose)
        let receiveMax = TransportLimits.receiveBytesMax(purpose)
        try options.setOption(.writeBufferWaterMark, value: .init(low: high / 2, high: high))
        try options.setOption(
            .recvAllocator,
            value: AdaptiveRecvByteBufferAllocator(
                minimum: 2_048, initial: min(64 << 10, receiveMax), maximum: receiveMax))
        // One buffer instead of four. For bulk a buffer takes 1 MiB, and for requests there may be thousands of
        // connections.
        if purpose != .consensus { try options.setOption(.maxMessagesPerRead, value: 1) }
        if case .unixDomainSocket = context.localAddress { return }
        try options.setOption(.tcpOption(.tcp_nodelay), value: 1)
        try options.setOption(.socketOption(.so_keepalive), value: 1)
        for (option, value) in [
            (TCP_KEEPIDLE, TransportLimits.keepAliveIdleSeconds),
            (TCP_KEEPINTVL, TransportLimits.keepAlivePauseSeconds),
            (TCP_KEEPCNT, TransportLimits.keepAliveTriesMax),
            (TCP_USER_TIMEOUT, TransportLimits.userTimeoutMilliseconds(purpose)),
        ] {
            try options.setOption(
                .tcpOption(NIOBSDSocket.Option(rawValue: option)),
                value: ChannelOptions.Types.SocketOption.Value(value))
        }
    }

    // MARK: From the channel

    func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { begin(context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        begin(context)
        context.fireChannelActive()
    }

    private func begin(_ context: ChannelHandlerContext) {
        guard case .handshake(let handshake) = stage else { return }
        handshake.begin(self, context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var input = unwrapInboundIn(data)
        burstBytes += input.readableBytes
        if rest.readableBytes > 0 {
            // This came in the same read as the input that already waits.
            rest.writeBuffer(&input)
        } else if case .open(let connection, _) = stage, connection.isPaused {
            keep(input)
        } else {
            take(&input, context)
        }
    }

    /// Delivers the frames of `input` as long as there is time and nobody pauses the connection.
    private func take(_ input: inout ByteBuffer, _ context: ChannelHandlerContext) {
        var taken = 0
        while true {
            if let turns = account?.turns, taken % TransportLimits.requestsPerLook == 0, !turns.hasTime() {
                keep(input)
                return turns.wait { self.goOn(context) }
            }
            taken += 1
            switch decoder.next(&input) {
            case .needMore:
                account?.hold(unfinished.change(by: decoder.heldBytes - unfinished.bytes))
                return
            case .bad(let fault):
                return reject(context, fault)
            case .frame(let header, let payload):
                burstFrames += 1
                guard deliver(context, header, payload, trailingBytes: input.readableBytes) else { return keep(input) }
            }
        }
    }

    /// Keeps the input until it is the connection's turn, or until nobody pauses the connection any more.
    private func keep(_ input: ByteBuffer) {
        guard input.readableBytes > 0, case .open(let connection, _) = stage, connection.isOpen else { return }
        rest = input
        connection.setWaiting(true)
    }

    /// Delivers the input that was kept.
    func goOn(_ context: ChannelHandlerContext) {
        guard case .open(let connection, _) = stage, connection.isOpen, !connection.isPaused else { return }
        var input = rest
        rest = ByteBuffer()
        take(&input, context)
        endBurst()
        if rest.readableBytes == 0 { connection.setWaiting(false) }
    }

    /// Returns false if the next frame must wait, or nobody is left for it.
    private func deliver(
        _ context: ChannelHandlerContext, _ header: FrameHeader, _ payload: ByteBuffer, trailingBytes: Int
    ) -> Bool {
        switch stage {
        case .handshake(let handshake):
            handshake.received(self, context, header, payload, trailingBytes: trailingBytes)
            return true
        case .open(let connection, let handler):
            guard connection.isOpen else { return false }
            guard header.kind >= FrameHeader.applicationKindMin else {
                reject(context, .kind(header.kind))
                return false
            }
            handler.received(connection, header, payload)
            return !connection.isPaused
        case .ended:
            return false
        }
    }

    private func reject(_ context: ChannelHandlerContext, _ fault: FrameFault) {
        guard failure == nil else { return }
        meter.addBadFrame()
        logger.warning(
            "The other end of a connection sent invalid data, so the connection was closed.",
            metadata: [
                "fault": "\(fault)", "peer": "\(context.remoteAddress.map { String(describing: $0) } ?? "unknown")",
            ])
        end(context, .badFrame(fault))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        endBurst()
        context.fireChannelReadComplete()
    }

    private func endBurst() {
        if case .open(let connection, let handler) = stage {
            if burstFrames > 0 || burstBytes > 0 {
                meter.addReceived(connection.purpose, frames: burstFrames, bytes: burstBytes)
                account?.received(frames: burstFrames, bytes: burstBytes, isReceiving: !decoder.isBetweenFrames)
            }
            burstBytes = 0
            if burstFrames > 0, connection.isOpen {
                burstFrames = 0
                handler.readCompleted(connection)
                connection.flush()
            }
            burstFrames = 0
        }
    }

    func read(context: ChannelHandlerContext) {
        if case .open(let connection, _) = stage, !connection.mayRead() { return }
        context.read()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if case .open(let connection, let handler) = stage {
            // In a later task: this is called from within the flush of a turn.
            context.eventLoop.assumeIsolated().execute {
                guard connection.isOpen else { return }
                connection.settle()
                if connection.isWritable {
                    connection.drainMailbox()
                    connection.readAgain()
                }
                handler.writabilityChanged(connection)
            }
        }
        context.fireChannelWritabilityChanged()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event is ListenerLook else { return context.fireUserInboundEventTriggered(event) }
        if case .open(let connection, _) = stage { connection.settle() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        end(context, error as? CloseReason ?? .failed("\(error)"))
    }

    func channelInactive(context: ChannelHandlerContext) {
        let previous = stage
        stage = .ended
        account?.hold(unfinished.change(by: -unfinished.bytes))
        switch previous {
        case .handshake(let handshake):
            handshake.ended(failure ?? .remote)
        case .open(let connection, let handler):
            connection.ended(failure ?? .remote)
            connection.detach()
            let reason = connection.closeReason ?? .remote
            // In a later task: a failed write ends the channel within the flush of a turn.
            context.eventLoop.assumeIsolated().execute { handler.closed(connection, reason) }
        case .ended:
            break
        }
        context.fireChannelInactive()
    }
}

/// The listener sends this event when it looks at a connection. The connection then updates what it knows about its
/// socket.
struct ListenerLook: Sendable {}
