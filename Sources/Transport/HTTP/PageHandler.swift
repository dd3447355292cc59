internal import NIOCore
internal import NIOHTTP1

/// Answers a request over HTTPS.
package typealias Pages = @Sendable (PageRequest) async throws -> Page

/// What somebody asks for over HTTPS.
package struct PageRequest: Sendable {
    package var path: String
    /// What follows `Authorization: Bearer`; empty if there is no such header.
    package var token: String
    /// `HOST:PORT` of the other end.
    package var address: String
}

/// The answer to a `PageRequest`.
package enum Page: Sendable {
    case text(String)
    case notFound
    /// The token is missing or not valid. The text says so in a sentence.
    case unauthenticated(String)
    /// The token does not allow this.
    case forbidden(String)
}

/// Closes a connection whose request is too long. The decoder alone would keep 2 MiB of headers for each connection.
private final class RequestLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private var bytesLeft = 16 << 10

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        bytesLeft -= unwrapInboundIn(data).readableBytes
        guard bytesLeft >= 0 else { return context.fireErrorCaught(CloseReason.local("its request is too long")) }
        context.fireChannelRead(data)
    }
}

/// Answers one HTTP request, and closes the connection.
///
/// Such a connection never says hello. So the deadline and the limits for handshakes hold for it.
final class PageHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private var pages: Pages?

    private init(_ pages: @escaping Pages) { self.pages = pages }

    /// Everything that a connection needs behind TLS.
    static func handlers(_ pages: @escaping Pages) -> [any ChannelHandler] {
        [RequestLimit(), HTTPResponseEncoder(), ByteToMessageHandler(HTTPRequestDecoder()), PageHandler(pages)]
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let request):
            guard let pages = pages.take() else {
                return context.fireErrorCaught(CloseReason.local("it sent more than one GET"))
            }
            guard request.method == .GET else { return answer(.methodNotAllowed, "Use GET.\n", context) }
            let words = request.headers.first(name: "Authorization")?.split(separator: " ") ?? []
            let asked = PageRequest(
                path: String(request.uri.prefix { $0 != "?" }),
                token: words.count == 2 && words[0].lowercased() == "bearer" ? String(words[1]) : "",
                address: context.channel.peerAddress)
            context.eventLoop.makeFutureWithTask { try await pages(asked) }.assumeIsolated().whenComplete {
                switch $0 {
                case .success(.text(let page)): self.answer(.ok, page, context)
                case .success(.notFound): self.answer(.notFound, "There is no such page. Try /metrics.\n", context)
                case .success(.unauthenticated(let sentence)):
                    context.eventLoop.assumeIsolated().scheduleTask(in: TransportLimits.refusalDelay) {
                        self.answer(.unauthorized, sentence + "\n", context)
                    }
                case .success(.forbidden(let sentence)): self.answer(.forbidden, sentence + "\n", context)
                case .failure(let error): self.answer(.serviceUnavailable, "\(error)\n", context)
                }
            }
        case .body: context.fireErrorCaught(CloseReason.local("it sent more than one GET"))
        case .end: break
        }
    }

    private func answer(_ status: HTTPResponseStatus, _ text: String, _ context: ChannelHandlerContext) {
        guard context.channel.isActive else { return }
        let body = ByteBuffer(string: text)
        var headers: HTTPHeaders = [
            "Content-Type": "text/plain; version=0.0.4; charset=utf-8", "Content-Length": "\(body.readableBytes)",
            "Connection": "close",
        ]
        if status == .unauthorized { headers.add(name: "WWW-Authenticate", value: "Bearer") }
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete { _ in
            // Programs that read to the end expect the goodbye of TLS.
            context.close(promise: nil)
            // With this reason, the end does not count as a failed handshake.
            context.fireErrorCaught(CloseReason.shutdown)
        }
    }
}
