internal import Glibc
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import Synchronization

/// Sends HTTP/1.1 requests, and keeps connections for the next ones.
///
/// 1. At most `HTTPLimits.connectionsMax` calls of `send` run at a time. The others wait in order. The callers of
///    `stream` have their own limits.
/// 2. A request opens a connection only if it finds no idle one, or closes one instead. So 1 limits connections too.
package final class HTTPClient: Sendable {
    private struct State {
        var runningCount = 0
        var waiting: [(ticket: Int, turn: EventLoopPromise<Void>)] = []
        var lastTicket = 0
        var idle: [HTTPExchange] = []
    }

    private let state = Mutex(State())

    package init() {}

    deinit { closeIdle() }

    /// Sends a request once, and waits for the whole answer. Cancelling the task ends it at once.
    package func send(_ request: HTTPRequest, by route: Route) async throws(HTTPFailure) -> HTTPAnswer {
        do {
            try await waitForTurn()
        } catch {
            throw HTTPFailure(cause: .cancelled)
        }
        defer { endTurn() }
        var idle = takeIdle(to: route.origin)
        // An empty upload is complete with its head, so it cannot find out safely that a connection is stale.
        if request.head.method == .PUT && request.body.readableBytes == 0 { idle.take()?.cancel() }
        guard let idle else { return try await run(request, on: connect(by: route, for: request)) }
        return try await run(request, onIdle: idle)
    }

    /// Sends a GET, and waits for the head of the answer. If a kept connection was stale, it tries a new one.
    package func stream(_ request: HTTPRequest, by route: Route) async throws(HTTPFailure) -> HTTPStream {
        precondition(request.head.method == .GET, "only a GET may be repeated")
        var request = request
        request.isStreamed = true
        if let idle = takeIdle(to: route.origin) {
            do {
                let stream = HTTPStream(try await run(request, onIdle: idle), on: idle, of: self)
                // Some servers say this when they close an idle connection.
                if stream.head.status != .requestTimeout { return stream }
                closeIdle()
            } catch {
                // A NAT that has forgotten the connection makes it silent.
                guard error.cause == .broken || error.cause == .silent else { throw error }
            }
        }
        let exchange = try await connect(by: route, for: request)
        return HTTPStream(try await run(request, on: exchange), on: exchange, of: self)
    }

    /// Closes the connections that no request uses.
    package func closeIdle() {
        for connection in state.withLock({ exchange(&$0.idle, with: []) }) { connection.cancel() }
    }

    /// Waits for an answer or a piece of it. After the last one, the connection is this client's again.
    func receive(_ future: EventLoopFuture<HTTPAnswer>, on exchange: HTTPExchange) async throws(HTTPFailure)
        -> HTTPAnswer
    {
        let answer: HTTPAnswer
        do {
            answer = try await withTaskCancellationHandler {
                try await future.get()
            } onCancel: {
                exchange.cancel()
            }
        } catch {
            throw error as? HTTPFailure ?? HTTPFailure(cause: .cancelled, mayHaveArrived: true)
        }
        guard answer.freesConnection else { return answer }
        let surplus = state.withLock { state in
            state.idle.append(exchange)
            return state.idle.count > HTTPLimits.connectionsMax ? state.idle.removeFirst() : nil
        }
        surplus?.cancel()
        return answer
    }

    private func run(_ request: HTTPRequest, on exchange: HTTPExchange) async throws(HTTPFailure) -> HTTPAnswer {
        guard !Task.isCancelled else {
            exchange.cancel()
            throw HTTPFailure(cause: .cancelled)
        }
        return try await receive(exchange.start(request), on: exchange)
    }

    private func run(_ request: HTTPRequest, onIdle exchange: HTTPExchange) async throws(HTTPFailure) -> HTTPAnswer {
        do {
            return try await run(request, on: exchange)
        } catch {
            // The server may have restarted, and then the other idle connections are stale too.
            if !Task.isCancelled { closeIdle() }
            throw error
        }
    }

    private func takeIdle(to origin: HTTPOrigin) -> HTTPExchange? {
        state.withLock { state in
            state.idle.removeAll { !$0.channel.isActive }
            return state.idle.lastIndex { $0.origin == origin }.map { state.idle.remove(at: $0) }
        }
    }

    private func connect(by route: Route, for request: HTTPRequest) async throws(HTTPFailure) -> HTTPExchange {
        try await route.connect(within: request.patience.connecting) { channel in
            // Else the kernel takes a whole upload at once, and a slow link looks like a silent server.
            try channel.syncOptions?.setOption(
                .tcpOption(.init(rawValue: TCP_NOTSENT_LOWAT)), value: 2 * HTTPLimits.sliceBytes)
            let exchange = HTTPExchange(channel: channel, origin: route.origin)
            try channel.pipeline.syncOperations.addHandler(exchange)
            return exchange
        }
    }

    // MARK: Turns

    private func waitForTurn() async throws {
        try Task.checkCancellation()
        let waiter: (ticket: Int, turn: EventLoopPromise<Void>)? = state.withLock { state in
            guard state.runningCount == HTTPLimits.connectionsMax else {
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
