internal import Dialling
internal import NIOCore
internal import NIOHTTP1

/// One request, with all its bytes in memory.
struct HTTPRequest: Sendable {
    var head: HTTPRequestHead
    var body: ByteBuffer
    /// The largest body of an answer with status 200.
    var answerBytesMax: Int
}

/// One whole answer.
struct HTTPAnswer: Sendable {
    var head: HTTPResponseHead
    var body = ByteBuffer()
    /// False if the server answered before it could have had the whole request.
    var followsRequest: Bool
}

/// Runs requests on one connection, one after the other.
///
/// 1. An upload sends its body only after `100 Continue`, or after a short wait for it. So a connection that the server
///    closed while it was idle fails before the upload can have happened, and the upload may be repeated.
/// 2. The connection stays open only after a whole request and a whole answer.
///
/// It is `Sendable` because only the channel's event loop touches its state: `start` and `cancel` go there first.
final class HTTPExchange: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = HTTPClientResponsePart

    private struct Running {
        var request: HTTPRequest
        var promise: EventLoopPromise<HTTPAnswer>
        var answer: HTTPAnswer?
        var mayHaveArrived = false
        var isSent = false
        var bytesAtProgress = 0
    }

    let channel: any Channel
    private let patience: S3Patience
    private var running: Running?
    /// Counts requests, so that a late callback cannot touch the next one.
    private var number = 0
    private var timer: Scheduled<Void>?
    private var invitationTimer: Scheduled<Void>?
    /// Why the connection ended.
    private var ending: HTTPFailure.Cause?

    init(channel: any Channel, patience: S3Patience) {
        self.channel = channel
        self.patience = patience
    }

    /// Sends a request. The future fails only with an `HTTPFailure`.
    func start(_ request: HTTPRequest) -> EventLoopFuture<HTTPAnswer> {
        let promise = channel.eventLoop.makePromise(of: HTTPAnswer.self)
        channel.eventLoop.execute { self.begin(request, promise) }
        return promise.futureResult
    }

    /// Ends the connection, and the request on it.
    func cancel() { channel.eventLoop.execute { self.end(.cancelled) } }

    // MARK: Sending

    private func begin(_ request: HTTPRequest, _ promise: EventLoopPromise<HTTPAnswer>) {
        if let ending { return promise.fail(HTTPFailure(cause: ending)) }
        number += 1
        running = Running(request: request, promise: promise)
        expectProgress(within: patience.silence)
        var head = request.head
        let waits = head.method == .PUT && request.body.readableBytes > 0
        if waits { head.headers.add(name: "expect", value: "100-continue") }
        write(.head(head)) { [self] in
            guard waits else { return sendBody() }
            invitationTimer = channel.eventLoop.scheduleTask(in: TimeAmount(patience.invitation)) { self.sendBody() }
        }
    }

    private func sendBody() {
        invitationTimer?.cancel()
        guard running?.mayHaveArrived == false, running?.answer == nil else { return }
        running?.mayHaveArrived = true
        sendSlice()
    }

    private func sendSlice() {
        let left = running?.request.body.readableBytes ?? 0
        guard let slice = running?.request.body.readSlice(length: min(left, StoreLimits.sliceBytes)) else { return }
        expectProgress(within: patience.silence)
        if left > StoreLimits.sliceBytes {
            let number = number
            // The turn through the event loop keeps the stack flat, and lets an early answer in.
            return write(.body(.byteBuffer(slice))) { [self] in
                channel.eventLoop.execute { if self.number == number { self.sendSlice() } }
            }
        }
        running?.isSent = true
        if left > 0 { channel.write(HTTPClientRequestPart.body(.byteBuffer(slice)), promise: nil) }
        write(.end(nil)) {}
    }

    private func write(_ part: HTTPClientRequestPart, then next: @escaping @Sendable () -> Void) {
        let number = number
        channel.writeAndFlush(part).whenComplete { result in
            guard self.number == number, self.running != nil else { return }
            switch result {
            case .success: next()
            case .failure(let error): self.end(HTTPFailure.Cause(error))
            }
        }
    }

    // MARK: Receiving

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard let isSent = running?.isSent else { return end(.broken) }
        switch unwrapInboundIn(data) {
        case .head(let head) where head.status.code < 200:
            if head.status == .continue { sendBody() }
        case .head(let head):
            running?.answer = HTTPAnswer(head: head, followsRequest: isSent)
            let announced = head.headers.first(name: "content-length").flatMap { Int($0) } ?? 0
            guard announced <= bodyBytesMax else { return endTooLarge() }
            running?.answer?.body.reserveCapacity(min(max(announced, 0), StoreLimits.pageBytesMax))
            expectProgress(within: patience.silence)
        case .body(let part):
            let count = (running?.answer?.body.readableBytes ?? 0) + part.readableBytes
            guard count <= bodyBytesMax else { return endTooLarge() }
            running?.answer?.body.writeImmutableBuffer(part)
            guard count >= (running?.bytesAtProgress ?? 0) + StoreLimits.progressBytesMin else { return }
            running?.bytesAtProgress = count
            expectProgress(within: patience.silence)
        case .end:
            guard let promise = running?.promise, let answer = running?.answer else { return }
            running = nil
            invitationTimer?.cancel()
            if answer.followsRequest && answer.head.isKeepAlive {
                expectProgress(within: patience.idle)
            } else {
                end(.broken)
            }
            promise.succeed(answer)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { end(HTTPFailure.Cause(error)) }

    func channelInactive(context: ChannelHandlerContext) { end(.broken) }

    private var bodyBytesMax: Int {
        guard let running, running.answer?.head.status == .ok else { return StoreLimits.errorBytesMax }
        return min(running.request.answerBytesMax, Int(Int32.max))
    }

    private func endTooLarge() { end(running?.answer?.head.status == .ok ? .tooLarge : .broken) }

    private func expectProgress(within time: Duration) {
        timer?.cancel()
        timer = channel.eventLoop.scheduleTask(in: TimeAmount(time)) { self.end(.silent) }
    }

    private func end(_ cause: HTTPFailure.Cause) {
        guard ending == nil else { return }
        ending = cause
        timer?.cancel()
        invitationTimer?.cancel()
        let failed = running
        running = nil
        channel.close(promise: nil)
        failed?.promise.fail(HTTPFailure(cause: cause, mayHaveArrived: failed?.mayHaveArrived ?? true))
    }
}
