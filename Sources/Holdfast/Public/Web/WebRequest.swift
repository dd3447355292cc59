public import NIOCore
public import NIOHTTP1
internal import Transport

/// Answers HTTP requests, for a `WebServer` or for `NodeConfiguration.webHandler`. Each request has a task of its own,
/// which is cancelled when its connection is lost.
public typealias WebHandler = @Sendable (WebRequest) async -> WebResponse

/// An HTTP request whose head has arrived. It is of use until its response is sent.
///
/// ```swift
/// let handler: WebHandler = { request in
///     WebResponse(.ok, body: ByteBuffer(string: "You asked for \(request.head.uri).\n"))
/// }
/// ```
public struct WebRequest: Sendable {
    let exchange: HTTPExchange

    /// The method, the target and the headers, as they were sent.
    public var head: HTTPRequestHead { exchange.head }
    /// The body. A handler need not read it.
    public var body: WebBody { WebBody(exchange: exchange) }
    /// `HOST:PORT` of the caller.
    public var peer: String { exchange.peer }
    /// Whether the request came to the TLS port of a node.
    public var isTLS: Bool { exchange.isTLS }

    /// Says that the request has shown a valid token. Call it for each such request, before reading its body.
    ///
    /// On a node, a connection is a stranger's until then: it has 30 seconds and 96 KiB, and ends with its answer.
    /// On a `WebServer`, this does nothing.
    ///
    /// - Throws: `overloaded` if the node has no room for another client.
    public func admit(as tokenID: String) async throws(HoldfastError) {
        guard await exchange.admit(as: tokenID) else {
            throw HoldfastError(
                .overloaded, "The node has no room for another connection. Ask another node, or try again later.")
        }
    }
}

/// The body of a request. It can be read once, by one task at a time. The caller can send only as fast as it is read.
///
/// ```swift
/// for try await piece in request.body { count += piece.readableBytes }
/// ```
/// Reading throws a `HoldfastError` with the code `invalidArgument` if the body is cut off or stalls.
public struct WebBody: AsyncSequence, Sendable {
    /// The body has more bytes than `collect(upTo:)` allows.
    public struct TooLarge: Error, Sendable, Hashable {
        /// How many bytes were allowed.
        public let bytesMax: Int
    }

    /// Gives the bytes that have arrived, usually up to 256 KiB at a time.
    public struct AsyncIterator: AsyncIteratorProtocol, Sendable {
        let exchange: HTTPExchange

        /// The next bytes; nil at the end of the body.
        public mutating func next() async throws -> ByteBuffer? {
            do {
                return try await exchange.read()
            } catch {
                throw HoldfastError(.invalidArgument, "The body of the request did not arrive in full. Send it again.")
            }
        }
    }

    let exchange: HTTPExchange

    /// Begins to read the body.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(exchange: exchange) }

    /// The whole body. Throws `TooLarge` as soon as it is known to have more than `bytes`.
    public func collect(upTo bytes: Int) async throws -> ByteBuffer {
        let announced = exchange.head.headers.first(name: "Content-Length").flatMap { UInt64($0) } ?? 0
        guard announced <= bytes else { throw TooLarge(bytesMax: bytes) }
        var whole = ByteBuffer()
        for try await piece in self {
            guard piece.readableBytes <= bytes - whole.readableBytes else { throw TooLarge(bytesMax: bytes) }
            whole.writeImmutableBuffer(piece)
        }
        return whole
    }
}
