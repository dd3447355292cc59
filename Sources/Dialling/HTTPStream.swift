package import NIOCore
package import NIOHTTP1
internal import Synchronization

/// An answer whose body is read in pieces. If nobody reads it to its end, its connection ends with the last reference.
package final class HTTPStream: Sendable {
    package let head: HTTPResponseHead
    private let client: HTTPClient
    /// The piece that came with the head, and the connection until the answer is whole.
    private let state: Mutex<(first: ByteBuffer?, exchange: HTTPExchange?)>

    init(_ answer: HTTPAnswer, on exchange: HTTPExchange, of client: HTTPClient) {
        head = answer.head
        self.client = client
        state = Mutex((answer.body, answer.isWhole ? nil : exchange))
    }

    deinit { state.withLock { $0.exchange }?.cancel() }

    /// The next piece of the body; nil at its end. Only one task may read at a time.
    package func next() async throws(HTTPFailure) -> ByteBuffer? {
        let (first, exchange) = state.withLock { ($0.first.take(), $0.exchange) }
        if let first, first.readableBytes > 0 { return first }
        guard let exchange else { return nil }
        let piece = try await client.receive(exchange.more(), on: exchange)
        if piece.isWhole { state.withLock { $0.exchange = nil } }
        return piece.body.readableBytes > 0 ? piece.body : nil
    }
}
