internal import Dialling
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// The answer to one GET, on a connection of its own. The connection ends with the last reference to the answer.
final class UpstreamAnswer: Sendable {
    let head: HTTPResponseHead
    private let reader: AnswerReader
    private let server: String
    private let patience: Duration

    /// Sends the request, and waits for the head of the answer.
    init(to address: UpstreamAddress, headers: HTTPHeaders, by route: Route, patience: Duration)
        async throws(HoldfastError)
    {
        let server = "The upstream \(address.origin)" + (route.proxy.map { ", behind the proxy \($0.origin)," } ?? "")
        let request = HTTPRequestHead(version: .http1_1, method: .GET, uri: address.target, headers: headers)
        let deadline = NIODeadline.now() + TimeAmount(patience)
        do {
            let reader = try await route.connect(within: patience) { channel in
                let reader = AnswerReader(channel: channel)
                try channel.pipeline.syncOperations.addHandler(reader)
                channel.write(HTTPClientRequestPart.head(request), promise: nil)
                channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
                return reader
            }
            head = try await reader.wait(until: deadline) { $0.head }
            self.reader = reader
        } catch {
            throw Self.error(error, of: server)
        }
        (self.server, self.patience) = (server, patience)
    }

    deinit { reader.end(.cancelled) }

    /// The next piece of the body; nil at its end. Only one task may read at a time.
    func next() async throws(HoldfastError) -> ByteBuffer? {
        do {
            let piece = try await reader.wait(until: .now() + TimeAmount(patience)) { $0.takePiece() }
            return piece.readableBytes > 0 ? piece : nil
        } catch {
            throw Self.error(error, of: server)
        }
    }

    private static func error(_ error: any Error, of server: String) -> HoldfastError {
        let cause = (error as? HTTPFailure)?.cause ?? .broken
        let message =
            switch cause {
            case .cancelled: "The fetch was cancelled."
            case .silent: "\(server) does not answer. Check the network, and try again."
            case .broken, .tooLarge: "\(server) has broken off its answer. Try again."
            case .unreachable(let reason): "\(server) cannot be reached: \(reason). Check the address and the network."
            case .noTunnel(let status):
                "\(server) cannot be reached: the proxy answers \(status). Check HTTPS_PROXY, or name the server in NO_PROXY."
            case .untrusted:
                "\(server) has no certificate for its name that this machine trusts. Let SSL_CERT_FILE name its authority."
            }
        return HoldfastError(cause == .silent ? .deadlineExceeded : .unavailable, message)
    }
}

/// Takes one answer from a connection, no faster than it is asked for.
///
/// It is `Sendable` because only the channel's event loop touches its state: `wait` and `end` go there first.
private final class AnswerReader: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = HTTPClientRequestPart

    private(set) var head: HTTPResponseHead?
    private let channel: any Channel
    private var body = ByteBuffer()
    private var isWhole = false
    private var isPaused = false
    private var ending: HTTPFailure.Cause?
    /// Answers the task that waits, if it can, and says whether it has.
    private var wake: (() -> Bool)?

    init(channel: any Channel) { self.channel = channel }

    /// Waits until `take` finds something. If it throws, the connection has ended.
    func wait<Value: Sendable>(
        until deadline: NIODeadline, for take: @escaping @Sendable (AnswerReader) -> Value?
    ) async throws -> Value {
        let promise = channel.eventLoop.makePromise(of: Value.self)
        channel.eventLoop.execute { [self] in
            let timer = channel.eventLoop.scheduleTask(deadline: deadline) { self.end(.silent) }
            wake = { [self] in
                let failure = ending.map { Result<Value, any Error>.failure(HTTPFailure(cause: $0)) }
                guard let result = take(self).map(Result<Value, any Error>.success) ?? failure else { return false }
                timer.cancel()
                promise.completeWith(result)
                return true
            }
            answerWaiter()
        }
        return try await withTaskCancellationHandler {
            try await promise.futureResult.get()
        } onCancel: {
            end(.cancelled)
        }
    }

    /// The bytes that have come. They are empty at the end of the body, and nil while they are too few.
    func takePiece() -> ByteBuffer? {
        guard isWhole || body.readableBytes >= Limits.upstreamProgressBytesMin else { return nil }
        let piece = body
        body = ByteBuffer()
        if isPaused {
            isPaused = false
            channel.read()
        }
        return piece
    }

    /// Closes the connection.
    func end(_ cause: HTTPFailure.Cause) {
        channel.eventLoop.execute { [self] in
            ending = ending ?? cause
            channel.close(promise: nil)
            answerWaiter()
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isWhole else { return end(.broken) }
        switch unwrapInboundIn(data) {
        case .head(let head): if head.status.code >= 200 { self.head = head }
        case .body(let part): body.writeImmutableBuffer(part)
        case .end: isWhole = head != nil
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) { answerWaiter() }

    func read(context: ChannelHandlerContext) {
        isPaused = body.readableBytes >= Limits.upstreamPieceBytes
        if !isPaused { context.read() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { end(HTTPFailure.Cause(error)) }

    func channelInactive(context: ChannelHandlerContext) { end(.broken) }

    private func answerWaiter() {
        guard let waiter = wake.take() else { return }
        if !waiter() { wake = waiter }
    }
}
