internal import NIOCore
internal import Synchronization
internal import Transport

/// Where the answer to one request goes: back over its connection, or to a caller in this process. Answered exactly once.
enum Reply: Sendable {
    case connection(ServerConnection, id: UInt64, ServerConnection.OpenRequest)
    case local(@Sendable (Result<ByteBuffer, HoldfastError>) -> Void)

    /// Answers with what `body` writes; on the control loop.
    func succeed(_ body: (inout ByteBuffer) -> Void) {
        switch self {
        case .connection(let connection, let id, _):
            succeeded(connection.send(.success, id: id, body))
        case .local(let complete):
            var buffer = ByteBuffer()
            body(&buffer)
            complete(.success(buffer))
        }
    }

    /// Answers with an error; on the control loop.
    func fail(_ error: HoldfastError) {
        switch self {
        case .connection(let connection, let id, let request):
            connection.log(error, of: id)
            connection.send(.failure, id: id) { ErrorCodec.encode(error, into: &$0) }
            connection.answered(request)
        case .local(let complete):
            complete(.failure(error))
        }
    }

    /// Answers with bytes that are already encoded, or with an error; on the control loop.
    func complete(_ result: Result<ByteBuffer, HoldfastError>) {
        switch (self, result) {
        case (.connection(let connection, let id, _), .success(let payload)):
            succeeded(connection.send(.success, id: id, payload: payload))
        case (.local(let complete), _): complete(result)
        case (_, .failure(let error)): fail(error)
        }
    }

    /// The request does not end with one answer, because a watch has begun. The watch is counted separately.
    func becomesStream() {
        if case .connection(let connection, _, let request) = self { connection.answered(request) }
    }

    private func succeeded(_ isSent: Bool) {
        guard case .connection(let connection, let id, let request) = self else { return }
        if !connection.carried.isEmpty { connection.carried[id] = nil }
        guard !isSent else { return connection.answered(request) }
        // The answer is too long for a frame, or the connection has no room; then it has none for this error either.
        // The caller must not wait in vain. A command is already applied. If the caller asks again, its session returns
        // a shorter answer.
        fail(HoldfastError(.outcomeUnknown, "The answer is too long to send. Ask for less in each request."))
    }

    /// Counts what the connection holds; nil for a caller in this process.
    fileprivate var account: ConnectionAccount? {
        if case .connection(let connection, _, _) = self { return connection.account }
        return nil
    }

    /// The connection that the request came over; nil for a request of this process.
    var owner: ObjectIdentifier? {
        if case .connection(let connection, _, _) = self { return ObjectIdentifier(connection) }
        return nil
    }

    /// Whether to make an answer now. Not while too many earlier answers wait for the other end. May be called from any
    /// thread.
    var takesAnswer: Bool { account?.takesAnswers ?? true }
}

/// Answers on their way from other threads to the control loop, and the connections that have something to flush.
///
/// `@unchecked Sendable`: `posted` is a Mutex; `dirty` is touched only on the control loop.
final class ReplyQueue: @unchecked Sendable {
    private struct Posted {
        var answers: [(Reply, Result<ByteBuffer, HoldfastError>)] = []
        /// Reads that wait until their callers take the earlier answers.
        var delayed: [ReadJob] = []
        var isWakeUpDue = false
        /// The loop is about to end: nobody is left to be answered over a connection.
        var isClosed = false
    }

    private let loop: any EventLoop
    private let posted = Mutex(Posted())
    private var dirty: [ServerConnection] = []

    init(loop: any EventLoop) { self.loop = loop }

    /// Answers from any thread; many answers share one wake-up.
    func post(_ reply: Reply, _ result: Result<ByteBuffer, HoldfastError>) {
        if case .local(let complete) = reply { return complete(result) }
        if case .success(let payload) = result { reply.account?.answer(payload.readableBytes) }
        post { $0.answers.append((reply, result)) }
    }

    /// Makes a read wait until its caller has taken the earlier answers. May be called from any thread.
    func delay(_ job: ReadJob) { post { $0.delayed.append(job) } }

    private func post(_ change: (inout Posted) -> Void) {
        let wakes = posted.withLock { posted in
            guard !posted.isClosed else { return false }
            change(&posted)
            defer { posted.isWakeUpDue = true }
            return !posted.isWakeUpDue
        }
        if wakes { loop.execute { self.drain() } }
    }

    /// Remembers a connection that was sent something outside of its own read burst (on the loop).
    func touched(_ connection: ServerConnection) { dirty.append(connection) }

    /// Hands everything that was sent to the sockets (on the loop).
    func flush() {
        for connection in dirty { connection.flush() }
        dirty.removeAll(keepingCapacity: true)
    }

    /// Drops what is posted from now on: the connections are closed, and the loop ends soon.
    func close() { posted.withLock { $0.isClosed = true } }

    private func drain() {
        var answers: [(Reply, Result<ByteBuffer, HoldfastError>)] = []
        var delayed: [ReadJob] = []
        posted.withLock { posted in
            swap(&answers, &posted.answers)
            swap(&delayed, &posted.delayed)
            posted.isWakeUpDue = false
        }
        for (reply, result) in answers {
            if case .success(let payload) = result { reply.account?.answer(-payload.readableBytes) }
            reply.complete(result)
        }
        for job in delayed {
            if case .connection(let connection, _, _) = job.reply { connection.delay(job) }
        }
        flush()
    }
}
