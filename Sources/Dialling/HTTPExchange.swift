internal import NIOCore
internal import NIOHTTP1

/// Runs requests on one connection, one after the other.
///
/// 1. An upload sends its body only after `100 Continue`, or after a short wait for it. So a connection that the server
///    closed while it was idle fails before the upload can have happened, and the upload may be repeated.
/// 2. The connection stays open only after a whole request and a whole answer.
/// 3. Silence counts only while somebody waits. The reader of a streamed answer gets what has arrived before a failure.
///
/// It is `Sendable` because only the channel's event loop touches its state: `start`, `more` and `cancel` go there first.
final class HTTPExchange: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = HTTPClientResponsePart
    typealias OutboundIn = HTTPClientRequestPart

    private struct Running {
        var request: HTTPRequest
        /// Nil while the reader of a streamed answer is busy with a piece.
        var promise: EventLoopPromise<HTTPAnswer>?
        var answer: HTTPAnswer?
        var hasGivenHead = false
        var mayHaveArrived = false
        var isSent = false
        var bytesAtProgress = 0
    }

    let channel: any Channel
    let origin: HTTPOrigin
    private var running: Running?
    /// Counts requests, so that a late callback cannot touch the next one.
    private var number = 0
    private var timer: Scheduled<Void>?
    private var invitationTimer: Scheduled<Void>?
    private var isPaused = false
    /// Why the connection ended.
    private var ending: HTTPFailure.Cause?

    init(channel: any Channel, origin: HTTPOrigin) {
        self.channel = channel
        self.origin = origin
    }

    /// Sends a request. The future fails only with an `HTTPFailure`.
    func start(_ request: HTTPRequest) -> EventLoopFuture<HTTPAnswer> {
        let promise = channel.eventLoop.makePromise(of: HTTPAnswer.self)
        channel.eventLoop.execute { self.begin(request, promise) }
        return promise.futureResult
    }

    /// The next piece of a streamed answer that is not whole yet.
    func more() -> EventLoopFuture<HTTPAnswer> {
        let promise = channel.eventLoop.makePromise(of: HTTPAnswer.self)
        channel.eventLoop.execute { [self] in
            guard running != nil else { return promise.fail(HTTPFailure(cause: ending ?? .broken)) }
            running?.promise = promise
            if let ending { return end(ending) }
            expectProgress()
            deliver()
        }
        return promise.futureResult
    }

    /// Ends the connection, and the request on it.
    func cancel() { channel.eventLoop.execute { self.end(.cancelled) } }

    // MARK: Sending

    private func begin(_ request: HTTPRequest, _ promise: EventLoopPromise<HTTPAnswer>) {
        if let ending { return promise.fail(HTTPFailure(cause: ending)) }
        number += 1
        running = Running(request: request, promise: promise)
        expectProgress()
        var head = request.head
        let waits = head.method == .PUT && request.body.readableBytes > 0
        if waits { head.headers.add(name: "expect", value: "100-continue") }
        write(.head(head)) { [self] in
            guard waits else { return sendBody() }
            invitationTimer = channel.eventLoop.scheduleTask(in: TimeAmount(request.patience.invitation)) {
                self.sendBody()
            }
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
        guard let slice = running?.request.body.readSlice(length: min(left, HTTPLimits.sliceBytes)) else { return }
        expectProgress()
        if left > HTTPLimits.sliceBytes {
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
        // When we close the connection, the decoder takes a body without a length for whole.
        guard ending == nil else { return }
        guard let request = running?.request, let isSent = running?.isSent, running?.answer?.isWhole != true else {
            return end(.broken)
        }
        switch unwrapInboundIn(data) {
        case .head(let head) where head.status.code < 200:
            if head.status == .continue { sendBody() }
        case .head(let head):
            running?.answer = HTTPAnswer(head: head, followsRequest: isSent)
            guard !request.isStreamed else { return }
            let announced = head.headers.first(name: "content-length").flatMap { Int($0) } ?? 0
            guard announced <= bodyBytesMax else { return endTooLarge() }
            running?.answer?.body.reserveCapacity(min(max(announced, 0), HTTPLimits.reservedBytesMax))
            expectProgress()
        case .body(let part):
            let count = (running?.answer?.body.readableBytes ?? 0) + part.readableBytes
            guard request.isStreamed || count <= bodyBytesMax else { return endTooLarge() }
            running?.answer?.body.writeImmutableBuffer(part)
            guard !request.isStreamed, count >= (running?.bytesAtProgress ?? 0) + request.patience.progressBytesMin
            else { return }
            running?.bytesAtProgress = count
            expectProgress()
        case .end:
            running?.answer?.isWhole = true
            deliver()
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) { deliver() }

    func read(context: ChannelHandlerContext) {
        isPaused =
            running?.request.isStreamed == true && running?.answer?.body.readableBytes ?? 0 >= HTTPLimits.aheadBytesMax
        if !isPaused { context.read() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { end(HTTPFailure.Cause(error)) }

    func channelInactive(context: ChannelHandlerContext) { end(.broken) }

    /// Gives a whole answer to whoever waits. Of a streamed answer, it also gives the head, and pieces that are progress.
    private func deliver() {
        guard let request = running?.request, let promise = running?.promise, var answer = running?.answer else {
            return
        }
        let isProgress = answer.body.readableBytes >= request.patience.progressBytesMin
        guard answer.isWhole || request.isStreamed && (isProgress || running?.hasGivenHead == false) else { return }
        timer?.cancel()
        invitationTimer?.cancel()
        if answer.isWhole {
            running = nil
            if answer.freesConnection { expectProgress(within: request.patience.idle) } else { end(.broken) }
        } else {
            running?.promise = nil
            running?.hasGivenHead = true
            if isProgress { running?.answer?.body = ByteBuffer() } else { answer.body = ByteBuffer() }
        }
        promise.succeed(answer)
        if exchange(&isPaused, with: false) { channel.read() }
    }

    private var bodyBytesMax: Int {
        guard let running, running.answer?.head.status == .ok else { return HTTPLimits.errorBytesMax }
        return min(running.request.answerBytesMax, Int(Int32.max))
    }

    private func endTooLarge() { end(running?.answer?.head.status == .ok ? .tooLarge : .broken) }

    /// Keeps (3).
    private func expectProgress() {
        guard let running, running.promise != nil else { return }
        expectProgress(within: running.request.patience.silence)
    }

    private func expectProgress(within time: Duration) {
        timer?.cancel()
        guard ending == nil else { return }
        timer = channel.eventLoop.scheduleTask(in: TimeAmount(time)) { self.end(.silent) }
    }

    /// Keeps (3).
    private func end(_ cause: HTTPFailure.Cause) {
        let isOpen = ending == nil
        let cause = ending ?? cause
        ending = cause
        timer?.cancel()
        invitationTimer?.cancel()
        if cause != .cancelled { deliver() }
        if let failed = running, let promise = failed.promise {
            running = nil
            promise.fail(HTTPFailure(cause: cause, mayHaveArrived: failed.mayHaveArrived))
        }
        if isOpen { channel.close(promise: nil) }
    }
}
