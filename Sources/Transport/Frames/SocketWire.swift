internal import Glibc
internal import NIOCore
internal import NIOSSL
internal import NIOTLS

/// The last handler of a channel, behind TLS.
///
/// It gives TLS one slice at a time, and the next when the kernel has taken that one. TLS never shrinks its buffer, and
/// makes a new one for each write that has to wait. So anything else would take memory that nobody counts.
final class SocketWire: ChannelDuplexHandler, Wire {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    let channel: any Channel
    /// The handshake at first, and then whoever has the open connection.
    var reader: (any WireReader)?
    /// The certificates that the other end has shown. They mean nothing before `WireReader.secured`.
    private(set) var peerChain: [[UInt8]] = []
    private(set) var taken: UInt64 = 0
    /// The most that TLS gets at once.
    var sliceBytesMax: Int

    private let purpose: Purpose
    private var context: ChannelHandlerContext?
    private var tlsContext: ChannelHandlerContext?
    private var queue = CircularBuffer<WirePiece>(initialCapacity: 4)
    private var isSliceUnderWay = false
    private var isFlushing = false
    /// `taken` when the reader last heard of it, and whether the reader must hear when the queue is empty.
    private var told: UInt64 = 0
    private var owesProgress = false

    /// Puts a wire at the end of the channel's pipeline.
    init(_ channel: any Channel, _ purpose: Purpose) throws {
        self.channel = channel
        self.purpose = purpose
        sliceBytesMax = TransportLimits.sliceBytesMax(purpose)
        try channel.pipeline.syncOperations.addHandler(self)
    }

    /// Puts TLS between the socket and this wire, and begins its handshake.
    func secure(with tls: NIOSSLContext, isDialling: Bool, serverName: String? = nil) throws {
        let note: NIOSSLCustomVerificationCallback = { [weak self] chain, verdict in
            guard chain.count <= TransportLimits.certificatesMax else { return verdict.succeed(.failed) }
            do {
                self?.peerChain = try chain.map { try $0.toDERBytes() }
                verdict.succeed(.certificateVerified)
            } catch {
                verdict.fail(error)
            }
        }
        let handler: NIOSSLHandler =
            isDialling
            ? try NIOSSLClientHandler(context: tls, serverHostname: serverName, customVerificationCallback: note)
            : NIOSSLServerHandler(context: tls, customVerificationCallback: note)
        try channel.pipeline.syncOperations.addHandler(handler, position: .before(self))
        tlsContext = try channel.pipeline.syncOperations.context(handler: handler)
    }

    /// Sets the socket up for its purpose, once the other end is let in.
    func setOptions() throws {
        guard let options = channel.syncOptions else { return }
        let receiveMax = TransportLimits.receiveBytesMax(purpose)
        try options.setOption(
            .recvAllocator,
            value: AdaptiveRecvByteBufferAllocator(minimum: 2_048, initial: 16 << 10, maximum: receiveMax))
        // One buffer instead of four. For bulk a buffer is large, and for requests there may be thousands of
        // connections.
        if purpose != .consensus { try options.setOption(.maxMessagesPerRead, value: 1) }
        if channel.isUnixSocket { return }
        try options.setOption(.socketOption(.so_keepalive), value: 1)
        for (option, value) in [
            (TCP_NODELAY, 1),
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

    /// Sends a frame of the handshake. It does not count in `taken`.
    func sendHandshake(_ kind: UInt8, _ body: (inout ByteBuffer) -> Void) {
        var frame = ByteBuffer()
        frame.writeFrame(kind: kind, id: 0, body)
        context?.writeAndFlush(wrapOutboundOut(frame), promise: nil)
    }

    // MARK: Wire

    func write(_ piece: WirePiece) {
        guard context != nil else { return }
        if isSliceUnderWay, case .bytes(let bytes) = piece { return queue.append(.bytes(bytes.compacted)) }
        queue.append(piece)
    }

    func flush() {
        guard !isFlushing else { return }
        isFlushing = true
        var isProgressDue = false
        do {
            while !isSliceUnderWay, let context, let first = queue.first {
                if case .mark = first {
                    queue.removeFirst()
                    isProgressDue = true
                } else {
                    try sendSlice(context)
                }
            }
        } catch {
            // Nothing may follow a frame that cannot be finished.
            isSliceUnderWay = true
            reader?.failed(.failed(TransportError.reason(error)))
        }
        isFlushing = false
        let isMuch = taken - told >= TransportLimits.accountedBytesMin / 2
        guard isProgressDue || isMuch || (owesProgress && !isSliceUnderWay) else { return }
        told = taken
        owesProgress = isSliceUnderWay
        reader?.progressed()
    }

    func read() { context?.read() }

    func close(dropping: Bool) {
        // Otherwise the kernel would offer the bytes for minutes to a client that does not read.
        if dropping { _ = (channel as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0)) }
        // This goes past TLS: its goodbye would wait for the other end, and frames carry their length.
        (tlsContext ?? context)?.close(promise: nil)
    }

    private func sendSlice(_ context: ChannelHandlerContext) throws {
        var count = 0
        var last: ByteBuffer?
        for _ in 0..<TransportLimits.slicePiecesMax {
            guard count < sliceBytesMax, let next = try takeFromQueue(sliceBytesMax - count) else { break }
            if let last { context.write(wrapOutboundOut(last), promise: nil) }
            last = next
            count += next.readableBytes
        }
        guard let last else { return }
        isSliceUnderWay = true
        // A write that fails ends the channel.
        context.writeAndFlush(wrapOutboundOut(last)).assumeIsolated().whenSuccess { [count] in
            self.taken += UInt64(count)
            self.isSliceUnderWay = false
            self.flush()
        }
    }

    /// Takes up to `bytesMax` from the front of the queue; nil at a mark and at the end.
    private func takeFromQueue(_ bytesMax: Int) throws -> ByteBuffer? {
        switch queue.first {
        case .bytes(var bytes):
            queue.removeFirst()
            guard bytes.readableBytes > bytesMax else { return bytes }
            defer { queue.prepend(.bytes(bytes)) }
            return bytes.readSlice(length: bytesMax)
        case .file(let file, let range):
            queue.removeFirst()
            let bytes = try file.read(range.prefix(bytesMax))
            if bytes.readableBytes < range.count { queue.prepend(.file(file, range.dropFirst(bytes.readableBytes))) }
            return bytes
        case .mark, nil:
            return nil
        }
    }

    // MARK: From the channel

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { end() }

    func channelInactive(context: ChannelHandlerContext) { end() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { reader?.received(unwrapInboundIn(data)) }

    func channelReadComplete(context: ChannelHandlerContext) { reader?.readCompleted() }

    func read(context: ChannelHandlerContext) {
        if reader?.mayRead() ?? true { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case TLSUserEvent.handshakeCompleted(let name) = event {
            reader?.secured(speaksFrames: name == TLSIdentity.protocolName)
        } else if event is ListenerLook {
            reader?.progressed()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if case NIOSSLError.uncleanShutdown = error { return }
        reader?.failed(error as? CloseReason ?? .failed(TransportError.reason(error)))
    }

    private func end() {
        (context, tlsContext) = (nil, nil)
        queue.removeAll()
        reader.take()?.ended()
    }
}

/// The listener sends this event when it looks at a connection. The connection then updates what it knows about its
/// socket.
struct ListenerLook: Sendable {}
