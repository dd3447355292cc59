package import NIOCore
internal import NIOPosix

/// Finds out whether a node runs, although its handshakes take long.
///
/// The kernel also accepts connections for a frozen process. But only a running node refuses a frame without TLS, and it
/// does so at once, however many handshakes wait. The answer proves no identity: it only makes a client wait longer.
package enum Knock {
    /// Calls `completion` once, within twice the `patience`.
    package static func send(
        to endpoint: Endpoint, on loop: any EventLoop, patience: TimeAmount,
        completion: @escaping @Sendable (_ isAnswered: Bool) -> Void
    ) {
        ClientBootstrap(group: loop).connectTimeout(patience).connect(host: endpoint.host, port: endpoint.port)
            .flatMapThrowing { channel in
                let timer = loop.scheduleTask(in: patience) { channel.close(promise: nil) }
                let reader = Reader()
                try channel.pipeline.syncOperations.addHandler(reader)
                channel.closeFuture.assumeIsolated().whenComplete { _ in
                    timer.cancel()
                    completion(reader.isAnswered)
                }
                var frame = ByteBuffer()
                frame.writeFrame(kind: HandshakeKind.hello, id: 0) { _ in }
                channel.writeAndFlush(frame, promise: nil)
            }.whenFailure { _ in completion(false) }
    }

    private final class Reader: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private(set) var isAnswered = false
        private var decoder = FrameDecoder(payloadBytesMax: TransportLimits.handshakePayloadBytesMax)

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            var input = unwrapInboundIn(data)
            let verdict = decoder.next(&input)
            if case .frame(let header, _) = verdict { isAnswered = header.kind == HandshakeKind.refusal }
            if verdict != .needMore { context.close(promise: nil) }
        }
    }
}
