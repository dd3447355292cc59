internal import Glibc
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import NIOSSL

/// How this process reaches a web server: whom it trusts, and which proxy it asks.
package struct Route: Sendable {
    let origin: HTTPOrigin
    private let trust: Authorities?
    package let proxy: HTTPProxy?

    /// - Parameter trust: nil only for `http://`.
    package init(to origin: HTTPOrigin, trust: Authorities?, proxy: HTTPProxy?) {
        precondition(trust != nil || !origin.usesTLS, "No authorities were given for \(origin).")
        (self.origin, self.trust, self.proxy) = (origin, origin.usesTLS ? trust : nil, proxy)
    }

    /// Whether the system's authorities are wanted, and it has none.
    package var lacksAuthorities: Bool { trust?.isEmpty == true }

    /// Opens a connection that speaks HTTP/1.1. `finish` runs on its event loop, and adds the handler of the answers.
    func connect<Handler: Sendable>(
        within time: Duration, finish: @escaping @Sendable (any Channel) throws -> Handler
    ) async throws(HTTPFailure) -> Handler {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        // Without a name, NIOSSL compares the certificate with the IP address.
        let name = (try? SocketAddress(ipAddress: origin.host, port: origin.port)) == nil ? origin.host : nil
        let nearest = proxy?.origin ?? origin
        let connecting = ClientBootstrap(group: loop)
            .connectTimeout(TimeAmount(time))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(
                .recvAllocator,
                value: AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 16384, maximum: 256 << 10)
            )
            .connect(host: nearest.host, port: nearest.port)
            .flatMap { (channel: any Channel) -> EventLoopFuture<any Channel> in
                let tunnel = proxy?.openTunnel(to: origin, on: channel, within: time)
                return (tunnel ?? loop.makeSucceededVoidFuture()).map { channel }
            }
            .flatMapThrowing { (channel: any Channel) -> (channel: any Channel, handler: Handler) in
                let pipeline = channel.pipeline.syncOperations
                do {
                    if let trust {
                        try pipeline.addHandler(NIOSSLClientHandler(context: trust.context, serverHostname: name))
                    }
                    try pipeline.addHandlers(
                        HTTPRequestEncoder(),
                        ByteToMessageHandler(HTTPResponseDecoder(informationalResponseStrategy: .forward)))
                    return (channel, try finish(channel))
                } catch {
                    channel.close(promise: nil)
                    throw error
                }
            }
        let first = loop.makePromise(of: Handler.self)
        connecting.map { $0.handler }.cascade(to: first)
        do {
            return try await withTaskCancellationHandler {
                try await first.futureResult.get()
            } onCancel: {
                first.fail(CancellationError())
            }
        } catch {
            connecting.whenSuccess { $0.channel.close(promise: nil) }
            if let failure = error as? HTTPFailure { throw failure }
            throw HTTPFailure(cause: error is CancellationError ? .cancelled : .unreachable(Self.reason(error)))
        }
    }

    private static func reason(_ error: any Error) -> String {
        if let error = error as? NIOConnectionError {
            return error.connectionErrors.first.map { reason($0.error) } ?? "its name is unknown"
        }
        if let error = error as? IOError { return String(cString: strerror(error.errnoCode)).lowercased() }
        return "it does not accept a connection"
    }
}
