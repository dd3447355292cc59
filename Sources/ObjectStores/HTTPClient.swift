internal import Dialling
internal import Glibc
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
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

    private let patience: S3Patience
    private let state = Mutex(State())

    init(patience: S3Patience) { self.patience = patience }

    deinit { closeIdle() }

    /// Sends a request. Cancelling the task ends it at once.
    func send(_ request: HTTPRequest, by route: Route) async throws(HTTPFailure) -> HTTPAnswer {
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

    private func connect(by route: Route) async throws -> HTTPExchange {
        try await route.connect(within: min(patience.silence, patience.retries)) { [patience] channel in
            // Else the kernel takes a whole upload at once, and a slow link looks like a silent server.
            try channel.syncOptions?.setOption(
                .tcpOption(.init(rawValue: TCP_NOTSENT_LOWAT)), value: 2 * StoreLimits.sliceBytes)
            let exchange = HTTPExchange(channel: channel, patience: patience)
            try channel.pipeline.syncOperations.addHandler(exchange)
            return exchange
        }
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
