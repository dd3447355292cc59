package import NIOCore
package import NIOHTTP1
internal import Synchronization

/// One HTTP request, as the task that answers it sees it. Each call goes to the connection's loop.
package final class HTTPExchange: Sendable {
    private struct State {
        /// Nil once the exchange is over. The loop may be gone then.
        var connection: NIOLoopBound<HTTPConnection>?
        var holder: String?
    }

    package let head: HTTPRequestHead
    /// `HOST:PORT` of the other end.
    package let peer: String
    package let isTLS: Bool
    private let state: Mutex<State>

    init(_ head: HTTPRequestHead, of connection: HTTPConnection, on channel: any Channel, isTLS: Bool) {
        self.head = head
        self.isTLS = isTLS
        peer = channel.peerAddress
        let bound = NIOLoopBound(connection, eventLoop: channel.eventLoop)
        state = Mutex(State(connection: bound, holder: isTLS ? nil : ""))
    }

    /// The credential that the request has shown; nil while it is a stranger's. On loopback, all share one name.
    var holder: String? { state.withLock { $0.holder } }

    /// Says that the request has shown the valid credential `name`. Returns false if there is no room for its
    /// connection among those of the clients.
    package func admit(as name: String) async -> Bool {
        guard holder == nil else { return true }
        // This fails only if the connection is gone.
        guard (try? await ask { $0.admit(as: name, $1) }) == true else { return false }
        state.withLock { $0.holder = name }
        return true
    }

    /// The next bytes of the body; nil at its end. After a failure, all later calls fail too.
    package func read() async throws -> ByteBuffer? {
        try await withTaskCancellationHandler {
            try await ask { $0.read($1) }
        } onCancel: {
            post { $0?.stopReading() }
        }
    }

    /// Sends the answer, and ends the exchange.
    func send(_ answer: HTTPAnswer) async {
        do {
            if answer.bodyBytes(for: head) > 0 { try await answer.writing { try await self.write($0, of: answer) } }
            post { $0?.finish(answer) }
        } catch {
            post { $0?.refuse(.serviceUnavailable, TransportError.reason(error)) }
        }
    }

    /// Called on the loop. No later call reaches the connection.
    func end() { state.withLock { $0.connection = nil } }

    // MARK: Within

    private func write(_ piece: ByteBuffer, of answer: HTTPAnswer) async throws {
        guard answer.bytes > 0 || piece.readableBytes > 0 else { return }
        try await withTaskCancellationHandler {
            try await ask { $0.write(piece, of: answer, $1) }
        } onCancel: {
            post { $0?.refuse(.serviceUnavailable, "The answer was cancelled.") }
        }
    }

    private func ask<Value: Sendable>(
        _ question: @escaping @Sendable (HTTPConnection, CheckedContinuation<Value, any Error>) -> Void
    ) async throws -> Value {
        try await withCheckedThrowingContinuation { reply in
            post { connection in
                guard let connection else { return reply.resume(throwing: CancellationError()) }
                question(connection, reply)
            }
        }
    }

    /// Calls `work` once: on the loop with the connection, or with nil if the exchange is over.
    private func post(_ work: @escaping @Sendable (HTTPConnection?) -> Void) {
        let isPosted = state.withLock { state in
            state.connection?.eventLoop.execute { work(self.state.withLock { $0.connection }?.value) }
            return state.connection != nil
        }
        if !isPosted { work(nil) }
    }
}
