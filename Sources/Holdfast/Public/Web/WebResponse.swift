public import NIOCore
public import NIOHTTP1
internal import Transport

/// The answer to a `WebRequest`.
///
/// The server sets `Content-Length`, `Date` and `Connection`, and leaves the body out for HEAD and for the statuses 204
/// and 304. It turns control characters in headers into spaces.
///
/// ```swift
/// WebResponse(.ok, bytes: size) { write in
///     for try await piece in stream { try await write(piece) }
/// }
/// ```
public struct WebResponse: Sendable {
    var answer: HTTPAnswer

    /// The status to send.
    public var status: HTTPResponseStatus {
        get { answer.status }
        set { answer.status = newValue }
    }

    /// The headers to send.
    public var headers: HTTPHeaders {
        get { answer.headers }
        set { answer.headers = newValue }
    }

    /// A response whose body is in memory.
    public init(_ status: HTTPResponseStatus, headers: HTTPHeaders = [:], body: ByteBuffer = ByteBuffer()) {
        answer = HTTPAnswer(status, headers: headers, body: body)
    }

    /// A response whose body is made while it is sent.
    ///
    /// - Parameter writing: must write exactly `bytes`. It is not called if no body is sent. `write` waits for a slow
    ///   caller, and works best with pieces of 256 KiB. The head goes out with the first piece, which may be empty.
    ///   If `writing` throws before that, the caller gets status 503 with the error. If it throws later, the connection
    ///   is cut.
    public init(
        _ status: HTTPResponseStatus, headers: HTTPHeaders = [:], bytes: UInt64,
        writing: @escaping @Sendable (_ write: @Sendable (ByteBuffer) async throws -> Void) async throws -> Void
    ) {
        answer = HTTPAnswer(status, headers: headers, bytes: bytes, writing: writing)
    }
}
