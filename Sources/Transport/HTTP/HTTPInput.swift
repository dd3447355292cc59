internal import NIOCore
internal import NIOHTTP1

/// Turns the plain bytes of a connection into the parts of requests.
enum HTTPInput {
    static let longHead = HTTPConnection.Input.fault(
        .requestHeaderFieldsTooLarge,
        "A request may have at most \(HTTPLimits.headersMax) headers, and \(HTTPLimits.headBytesMax) bytes with its path."
    )

    /// The handlers that stand before the connection's wire.
    static func handlers(for connection: HTTPConnection) -> [any ChannelHandler] {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderListSize = HTTPLimits.headBytesMax
        limits.maxHeaderFieldCount = HTTPLimits.headersMax
        let decoder = ByteToMessageHandler(
            HTTPRequestDecoder(limitConfiguration: limits), maximumBufferSize: 2 * HTTPLimits.headBytesMax)
        return [Bytes(connection), decoder, Parts(connection)]
    }

    private final class Bytes: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let connection: HTTPConnection

        init(_ connection: HTTPConnection) { self.connection = connection }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            connection.take(bytes: unwrapInboundIn(data).readableBytes) { context.fireChannelRead(data) }
        }
    }

    private final class Parts: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart

        private let connection: HTTPConnection

        init(_ connection: HTTPConnection) { self.connection = connection }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) { connection.take(.part(unwrapInboundIn(data))) }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            guard context.channel.isActive else { return }
            if error as? HTTPParserError == .headerOverflow || error is ByteToMessageDecoderError.PayloadTooLargeError {
                connection.take(longHead)
            } else if error is HTTPParserError {
                connection.take(.fault(.badRequest, "The request is not valid HTTP/1.1: \(error)."))
            } else {
                context.fireErrorCaught(error)
            }
        }
    }
}
