internal import Glibc
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import NIOSSL
internal import Synchronization

/// Sends HTTP/1.1 requests to one server, and keeps connections for the next ones. It never repeats a request.
///
/// 1. At most `StoreLimits.connectionsMax` requests run at a time. The others wait in order.
/// 2. A request opens a connection only if it finds no idle one, or closes one instead. So 1 limits connections too.
final class HTTPClient: Sendable {
    private struct State {
        var runningCount = 0
        var waiting: [(ticket: Int, turn: EventLoopPromise<Void>)] = []
        var lastTicket = 0
        var idle: [HTTPExchange] = []
    }

    private let origin: HTTPOrigin
    private let patience: S3Patience
    private let state = Mutex(State())

    init(origin: HTTPOrigin, patience: S3Patience) {
        self.origin = origin
        self.patience = patience
    }

    deinit { closeIdle() }

    /// Sends a request. Cancelling the task ends it at once.
    func send(_ request: HTTPRequest, by route: S3Route) async throws(HTTPFailure) -> HTTPAnswer {
        do {
            try await waitForTurn()
            defer { endTurn() }
            var exchange = takeIdle()
            // An empty upload is complete with its head, so it cannot find out safely that a connection is stale.
            if request.head.method == .PUT && request.body.readableBytes == 0 { exchange.take()?.cancel() }
            if let exchange { return try await run(request, on: exchange, wasIdle: true) }
            return try await run(request, on: connect(by: route), wasIdle: false)
        } catch {
            throw error as? HTTPFailure ?? HTTPFailure(cause: .cancelled)
        }
    }

    /// Closes the connections that no request uses.
    func closeIdle() {
        let idle = state.withLock { state in
            defer { state.idle = [] }
            return state.idle
        }
        for exchange in idle { exchange.cancel() }
    }

    private func run(_ request: HTTPRequest, on exchange: HTTPExchange, wasIdle: Bool) async throws -> HTTPAnswer {
        do {
            try Task.checkCancellation()
            let future = exchange.start(request)
            let answer = try await withTaskCancellationHandler {
                try await future.get()
            } onCancel: {
                exchange.cancel()
            }
            if answer.followsRequest && answer.head.isKeepAlive { state.withLock { $0.idle.append(exchange) } }
            return answer
        } catch {
            exchange.cancel()
            // The server may have restarted, and then the other idle connections are stale too.
            if wasIdle && !Task.isCancelled { closeIdle() }
            throw error
        }
    }

    private func takeIdle() -> HTTPExchange? {
        state.withLock { state in
            state.idle.removeAll { !$0.channel.isActive }
            return state.idle.popLast()
        }
    }

    private func connect(by route: S3Route) async throws -> HTTPExchange {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        // Without a name, NIOSSL compares the certificate with the IP address.
        let name = (try? SocketAddress(ipAddress: origin.host, port: origin.port)) == nil ? origin.host : nil
        let (nearest, time) = (route.proxy?.origin ?? origin, min(patience.silence, patience.retries))
        let connecting = ClientBootstrap(group: loop)
            .connectTimeout(TimeAmount(time))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            // Else the kernel takes a whole upload at once, and a slow link looks like a silent server.
            .channelOption(.tcpOption(.init(rawValue: TCP_NOTSENT_LOWAT)), value: 2 * StoreLimits.sliceBytes)
            .channelOption(
                .recvAllocator,
                value: AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 16384, maximum: 256 << 10)
            )
            .connect(host: nearest.host, port: nearest.port)
            .flatMap { [origin] (channel: any Channel) -> EventLoopFuture<any Channel> in
                let tunnel = route.proxy?.openTunnel(to: origin, on: channel, within: time)
                return (tunnel ?? loop.makeSucceededVoidFuture()).map { channel }
            }
            .flatMapThrowing { [patience] (channel: any Channel) -> HTTPExchange in
                let (pipeline, exchange) = (
                    channel.pipeline.syncOperations, HTTPExchange(channel: channel, patience: patience)
                )
                do {
                    if let tls = route.tls {
                        try pipeline.addHandler(NIOSSLClientHandler(context: tls, serverHostname: name))
                    }
                    try pipeline.addHandlers(
                        HTTPRequestEncoder(),
                        ByteToMessageHandler(HTTPResponseDecoder(informationalResponseStrategy: .forward)), exchange)
                } catch {
                    channel.close(promise: nil)
                    throw error
                }
                return exchange
            }
        let first = loop.makePromise(of: HTTPExchange.self)
        connecting.cascade(to: first)
        do {
            return try await withTaskCancellationHandler {
                try await first.futureResult.get()
            } onCancel: {
                first.fail(CancellationError())
            }
        } catch {
            connecting.whenSuccess { $0.cancel() }
            if error is HTTPFailure { throw error }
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

    // MARK: Turns

    private func waitForTurn() async throws {
        try Task.checkCancellation()
        let waiter: (ticket: Int, turn: EventLoopPromise<Void>)? = state.withLock { state in
            guard state.runningCount == StoreLimits.connectionsMax else {
                state.runningCount += 1
                return nil
            }
            state.lastTicket += 1
            state.waiting.append((state.lastTicket, MultiThreadedEventLoopGroup.singleton.next().makePromise()))
            return state.waiting.last
        }
        guard let waiter else { return }
        try await withTaskCancellationHandler {
            try await waiter.turn.futureResult.get()
        } onCancel: {
            let removed = state.withLock { state in
                state.waiting.firstIndex { $0.ticket == waiter.ticket }.map { state.waiting.remove(at: $0) }
            }
            removed?.turn.fail(CancellationError())
        }
    }

    private func endTurn() {
        let next: EventLoopPromise<Void>? = state.withLock { state in
            guard state.waiting.isEmpty else { return state.waiting.removeFirst().turn }
            state.runningCount -= 1
            return nil
        }
        next?.succeed()
    }
}
