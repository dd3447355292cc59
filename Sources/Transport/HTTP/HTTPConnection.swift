internal import Glibc
internal import NIOCore
internal import NIOHTTP1

/// One HTTP/1.1 connection of a server. Everything runs on its loop.
///
/// Invariants:
/// 1. It answers one request at a time. Later ones wait in `waiting`, and meanwhile it reads nothing.
/// 2. An answer is complete only if it has exactly the bytes that its head names. Otherwise it is the last one.
/// 3. On a node, it stays open after an answer only if the request has shown a valid credential.
/// 4. After its last answer, it throws input away until the other end closes. If it closed first, the kernel would
///    reset the connection, and a client that still sends its body would never read the answer.
final class HTTPConnection: WireReader {
    enum Input {
        case part(HTTPServerRequestPart)
        case fault(HTTPResponseStatus, String)
    }

    /// The request that is being answered.
    private struct Current {
        let exchange: HTTPExchange
        let task: Task<Void, Never>
        var owesContinue: Bool
        /// Bytes of the body that the handler has not read, and whether the last ones have come.
        var unread = ByteBuffer()
        var isReceived = false
        var isReadingStopped = false
        var reader: CheckedContinuation<ByteBuffer?, any Error>?
        var writers: [CheckedContinuation<Void, any Error>] = []
        /// Bytes of the answer that are still to be written; nil before its head.
        var bytesLeft: UInt64?
        var keepsAlive = false
    }

    private enum Stage { case open, sendingLast, lingering, ended }

    private let wire: SocketWire
    private let service: HTTPService
    private let isTLS: Bool
    private var loop: any EventLoop { wire.channel.eventLoop }
    private var stranger: HTTPStranger?
    private var admission: EventLoopFuture<ConnectionAccount?>?
    private var account: ConnectionAccount?
    private var stage = Stage.open
    private var current: Current?
    private var waiting = CircularBuffer<Input>()
    private var takesInput = true
    private var isReadHeld = false
    /// Bytes that have come of the next head.
    private var headBytes = 0
    private var received: UInt64 = 0
    private var written: UInt64 = 0
    /// The end offsets of the pieces in memory. The first piece begins at `released`.
    private var pieceEnds = CircularBuffer<UInt64>()
    private var released: UInt64 = 0
    private var memory = Tally()
    /// For how many seconds the other end has been behind, and `received` when it last was not.
    private var patience: (seconds: Int, received: UInt64) = (0, 0)
    private var lingered = 0
    private var clock: Scheduled<Void>?
    private var failure = CloseReason.remote

    /// Takes over the wire. On a node the connection begins as a stranger's, and on loopback with an account.
    @discardableResult
    init(over wire: SocketWire, _ service: HTTPService, stranger: HTTPStranger?, account: ConnectionAccount?) throws {
        self.wire = wire
        self.service = service
        self.stranger = stranger
        self.account = account
        isTLS = stranger != nil
        wire.sliceBytesMax = HTTPLimits.sliceBytesMax
        try wire.setOptions()
        try wire.channel.syncOptions?.setOption(
            .tcpOption(NIOBSDSocket.Option(rawValue: TCP_NOTSENT_LOWAT)),
            value: ChannelOptions.Types.SocketOption.Value(HTTPLimits.kernelUnsentBytesMax))
        try wire.channel.pipeline.syncOperations.addHandlers(HTTPInput.handlers(for: self), position: .before(wire))
        wire.reader = self
        lookLater()
    }

    // MARK: Requests

    /// Notes that bytes have come, and calls `decode` unless they are to be thrown away.
    func take(bytes: Int, decode: () -> Void) {
        received += UInt64(bytes)
        account?.received(frames: 0, bytes: bytes, isReceiving: false)
        guard takesInput else { return }
        if current == nil, headBytes == 0 { patience = (0, received) }
        // The next head may begin before this end knows that the last answer is over.
        if waiting.isEmpty, current?.isReceived != false { headBytes += bytes }
        decode()
        // The decoder's own limits do not count white space.
        if headBytes > HTTPLimits.headBytesMax { take(HTTPInput.longHead) }
    }

    func take(_ input: Input) {
        guard takesInput else { return }
        if case .part(.head) = input { headBytes = 0 }
        let isFull = waiting.count >= HTTPLimits.waitingPartsMax
        waiting.append(isFull ? .fault(.tooManyRequests, "Wait for the answers before you send more requests.") : input)
        if case .fault? = waiting.last { takesInput = false }
        advance()
    }

    /// Keeps (1).
    private func advance() {
        while current?.isReceived != true, let input = waiting.popFirst() {
            switch input {
            case .part(.head(let head)):
                let exchange = HTTPExchange(head, of: self, on: wire.channel, isTLS: isTLS)
                let expects = head.headers.first(name: "Expect")?.lowercased() == "100-continue"
                current = Current(
                    exchange: exchange, task: service.start(exchange), owesContinue: expects && head.version.minor > 0)
                patience = (0, received)
            case .part(.body(let bytes)): current?.unread.writeImmutableBuffer(bytes)
            case .part(.end): current?.isReceived = true
            case .fault(let status, let sentence): refuse(status, sentence)
            }
        }
        if current?.isReceived == true || current?.unread.readableBytes != 0, let reader = current?.reader.take() {
            let bytes = current?.unread
            current?.unread = ByteBuffer()
            reader.resume(returning: bytes?.readableBytes == 0 ? nil : bytes)
        }
        settle()
    }

    func read(_ reader: CheckedContinuation<ByteBuffer?, any Error>) {
        guard current?.isReadingStopped == false, current?.reader == nil else {
            stopReading()
            return reader.resume(throwing: CancellationError())
        }
        current?.reader = reader
        if current?.owesContinue == true, current?.bytesLeft == nil {
            current?.owesContinue = false
            send(ByteBuffer(string: "HTTP/1.1 100 Continue\r\n\r\n"))
        }
        advance()
    }

    func stopReading() {
        current?.isReadingStopped = true
        current?.reader.take()?.resume(throwing: CancellationError())
    }

    func admit(as name: String, _ reply: CheckedContinuation<Bool, any Error>) {
        guard let stranger else { return reply.resume(returning: true) }
        let room = admission ?? stranger.askForRoom(for: wire.channel, as: name)
        admission = room
        room.assumeIsolated().whenComplete { result in
            if case .success(let account?) = result, self.stage == .open {
                self.account = account
                self.stranger.take()?.letIn()
                self.settle()
            }
            reply.resume(returning: self.account != nil)
        }
    }

    // MARK: Answers

    /// Sends a piece of the body. `writer` goes on when little enough is in memory.
    func write(_ piece: ByteBuffer, of answer: HTTPAnswer, _ writer: CheckedContinuation<Void, any Error>) {
        let (left, count) = (current?.bytesLeft ?? answer.bytes, UInt64(piece.readableBytes))
        current?.writers.append(writer)
        guard count <= left else { return refuse(.internalServerError, "The answer is too long. This is a bug.") }
        if current?.bytesLeft == nil { begin(answer) }
        current?.bytesLeft = left - count
        queue(piece)
        settle()
        if answer.bytes > HTTPLimits.downloadBytesMin {
            service.inTurn(on: wire.channel.eventLoop, wire.flush)
        } else {
            wire.flush()
        }
    }

    /// The handler has written all that it has. Keeps (2).
    func finish(_ answer: HTTPAnswer) {
        guard current?.bytesLeft ?? answer.bodyBytes(for: current?.exchange.head) == 0 else {
            return refuse(.internalServerError, "The answer is too short. This is a bug.")
        }
        if current?.bytesLeft == nil { begin(answer) }
        let keepsAlive = current?.keepsAlive == true
        endRequest()
        if keepsAlive { advance() } else { closeAfterAnswer() }
        wire.flush()
    }

    /// Refuses the request and closes the connection. The client gets the sentence if no answer has begun yet.
    func refuse(_ status: HTTPResponseStatus, _ sentence: String) {
        guard stage == .open else { return }
        if current?.bytesLeft == nil {
            let answer = HTTPAnswer(status, sentence)
            var bytes = answer.head(keepsAlive: false)
            if answer.bodyBytes(for: current?.exchange.head) > 0 { bytes.writeString(sentence + "\n") }
            queue(bytes)
        }
        current?.task.cancel()
        endRequest()
        closeAfterAnswer()
        wire.flush()
    }

    /// Queues the head. Keeps (3).
    private func begin(_ answer: HTTPAnswer) {
        guard let exchange = current?.exchange else { return }
        // After a request for another protocol, the decoder reads no further one.
        let asksForMore = exchange.head.headers.contains(name: "Upgrade") || exchange.head.method == .CONNECT
        let keepsAlive =
            exchange.head.isKeepAlive && !asksForMore && exchange.holder != nil && current?.isReceived == true
        current?.keepsAlive = keepsAlive
        queue(answer.head(keepsAlive: keepsAlive))
    }

    private func queue(_ piece: ByteBuffer) {
        written += UInt64(piece.readableBytes)
        pieceEnds.append(written)
        wire.write(.bytes(piece))
        wire.write(.mark)
    }

    private func send(_ piece: ByteBuffer) {
        queue(piece)
        wire.flush()
    }

    private func endRequest() {
        guard let ended = current.take() else { return }
        ended.exchange.end()
        ended.reader?.resume(throwing: CancellationError())
        for writer in ended.writers { writer.resume(throwing: CancellationError()) }
        patience = (0, received)
    }

    /// Keeps (4).
    private func closeAfterAnswer() {
        (stage, takesInput) = (.sendingLast, false)
        waiting.removeAll()
        stranger?.discardInput()
        settle()
    }

    // MARK: From the wire

    /// `HTTPInput` takes all bytes before they reach the wire.
    func received(_ bytes: ByteBuffer) {}

    func mayRead() -> Bool {
        isReadHeld = !hasRoomForInput
        return !isReadHeld
    }

    func progressed() {
        while let end = pieceEnds.first, end <= wire.taken { released = pieceEnds.removeFirst() }
        settle()
    }

    func failed(_ reason: CloseReason) {
        guard stage != .ended else { return }
        failure = reason
        if case .local = reason, stranger != nil, stage == .open, headBytes > 0 || current != nil {
            let status: HTTPResponseStatus = current == nil ? .requestTimeout : .serviceUnavailable
            refuse(status, "The node has seen no valid token on this connection in time. Try again.")
        }
        wire.close(dropping: reason.givesUpQueue)
    }

    func ended() {
        (stage, takesInput) = (.ended, false)
        waiting.removeAll()
        clock.take()?.cancel()
        current?.task.cancel()
        endRequest()
        account?.hold(memory.change(by: -memory.bytes))
        stranger.take()?.ended(written > 0 ? nil : failure)
    }

    // MARK: Memory and time

    private var hasRoomForInput: Bool {
        guard waiting.isEmpty else { return false }
        guard let current else { return true }
        // A stranger may send little. So its body waits in the kernel until the handler has looked at the token.
        if stranger != nil, current.reader == nil { return false }
        return current.unread.readableBytes < HTTPLimits.unreadBytesMax
    }

    /// Counts what is in memory, and lets go on whoever has waited for room.
    private func settle() {
        guard stage != .ended else { return }
        let unsent = Int(written - released)
        if let account {
            account.hold(memory.change(by: unsent + (current?.unread.readableBytes ?? 0) - memory.bytes))
            account.sent(taken: wire.taken, waiting: unsent, memory: unsent)
            account.setInUse(current != nil)
        }
        if unsent <= HTTPLimits.unsentBytesMax {
            while let writer = current?.writers.popLast() { writer.resume() }
        }
        if stage == .sendingLast, unsent == 0 {
            (stage, patience) = (.lingering, (0, received))
            wire.channel.close(mode: .output, promise: nil)
        }
        if isReadHeld, hasRoomForInput {
            isReadHeld = false
            wire.read()
        }
    }

    private func lookLater() {
        clock = loop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            self.lookLater()
            self.look()
        }
    }

    /// Counts looks instead of time: if this process was suspended, the other end is not to blame. The listener looks
    /// after readers that stall.
    private func look() {
        if stage == .lingering {
            lingered += 1
            let isSilent = isLate(HTTPLimits.lingerSilentSeconds, for: 1)
            if isSilent || lingered > HTTPLimits.lingerSeconds { wire.close(dropping: false) }
        } else if current?.reader != nil {
            guard isLate(HTTPLimits.bodySeconds, for: HTTPLimits.bodyBytesMin) else { return }
            let least = "\(HTTPLimits.bodyBytesMin) bytes in \(HTTPLimits.bodySeconds) seconds"
            refuse(.requestTimeout, "The body of the request came too slowly. Send at least \(least).")
        } else if current == nil, headBytes > 0 {
            guard isLate(HTTPLimits.headSeconds, for: .max) else { return }
            refuse(.requestTimeout, "The headers of a request must arrive within \(HTTPLimits.headSeconds) seconds.")
        } else if current == nil, written == released, isLate(HTTPLimits.idleSeconds, for: .max) {
            closeAfterAnswer()
        }
    }

    /// Counts a second. Returns whether more than `seconds` have passed in which fewer than `bytes` came.
    private func isLate(_ seconds: Int, for bytes: Int) -> Bool {
        patience =
            received - patience.received >= UInt64(bytes) ? (0, received) : (patience.seconds + 1, patience.received)
        return patience.seconds > seconds
    }
}
