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

/// Stands before the handler of frames, and looks at the first byte. If that begins a `GET`, the connection speaks HTTP.
///
/// Such a connection never says hello. So the deadline and the limit for handshakes hold for it.
final class PageDetector: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// The decoder alone would keep 2 MiB of headers for each connection.
    private static let requestBytesMax = 16 << 10

    private let pages: Pages
    private var bytes = 0

    init(_ pages: @escaping Pages) { self.pages = pages }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let pipeline = context.pipeline.syncOperations
        let (input, isFirst) = (unwrapInboundIn(data), bytes == 0)
        if isFirst, input.readableBytesView.first != UInt8(ascii: "G") {
            context.fireChannelRead(data)
            return pipeline.removeHandler(context: context, promise: nil)
        }
        bytes += input.readableBytes
        guard bytes <= Self.requestBytesMax else { return context.close(promise: nil) }
        do {
            if isFirst {
                let decoder = ByteToMessageHandler(HTTPRequestDecoder())
                try pipeline.addHandlers([HTTPResponseEncoder(), decoder, PageHandler(pages)], position: .after(self))
            }
            context.fireChannelRead(data)
        } catch {
            context.fireErrorCaught(error)
        }
    }
}

/// Answers one HTTP request, and closes the connection.
private final class PageHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private var pages: Pages?

    init(_ pages: @escaping Pages) { self.pages = pages }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let request):
            guard let pages = pages.take() else { return context.close(promise: nil) }
            let words = request.headers.first(name: "Authorization")?.split(separator: " ") ?? []
            let asked = PageRequest(
                path: String(request.uri.prefix { $0 != "?" }),
                token: words.count == 2 && words[0].lowercased() == "bearer" ? String(words[1]) : "",
                address: context.channel.peerAddress)
            context.eventLoop.makeFutureWithTask { try await pages(asked) }.assumeIsolated().whenComplete {
                switch $0 {
                case .success(.text(let page)): self.answer(.ok, page, context)
                case .success(.notFound): self.answer(.notFound, "There is no such page. Try /metrics.\n", context)
                case .success(.unauthenticated(let sentence)): self.answer(.unauthorized, sentence + "\n", context)
                case .success(.forbidden(let sentence)): self.answer(.forbidden, sentence + "\n", context)
                case .failure(let error): self.answer(.serviceUnavailable, "\(error)\n", context)
                }
            }
        case .body: context.close(promise: nil)
        case .end: break
        }
    }

    private func answer(_ status: HTTPResponseStatus, _ text: String, _ context: ChannelHandlerContext) {
        let body = ByteBuffer(string: text)
        let headers: HTTPHeaders = [
            "Content-Type": "text/plain; version=0.0.4; charset=utf-8", "Content-Length": "\(body.readableBytes)",
            "Connection": "close",
        ]
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete { _ in
            // With this reason, the end does not count as a failed handshake.
            context.fireErrorCaught(CloseReason.shutdown)
        }
    }
}
