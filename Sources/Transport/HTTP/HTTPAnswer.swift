internal import Primitives
internal import Glibc
package import NIOCore
package import NIOHTTP1

/// The answer to an HTTP request. Its size is known before its body is made.
package struct HTTPAnswer: Sendable {
    /// Writes the body, one piece at a time.
    package typealias Writing = @Sendable (_ write: @Sendable (ByteBuffer) async throws -> Void) async throws -> Void

    package var status: HTTPResponseStatus
    package var headers: HTTPHeaders
    let bytes: UInt64
    let writing: Writing

    package init(_ status: HTTPResponseStatus, headers: HTTPHeaders, bytes: UInt64, writing: @escaping Writing) {
        self.status = status
        self.headers = headers
        self.bytes = bytes
        self.writing = writing
    }

    package init(_ status: HTTPResponseStatus, headers: HTTPHeaders, body: ByteBuffer) {
        self.init(status, headers: headers, bytes: UInt64(body.readableBytes)) { try await $0(body) }
    }

    /// An answer that is one sentence.
    package init(_ status: HTTPResponseStatus, _ sentence: String) {
        var headers: HTTPHeaders = ["Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff"]
        if status == .serviceUnavailable { headers.add(name: "Retry-After", value: "1") }
        self.init(status, headers: headers, body: ByteBuffer(string: sentence + "\n"))
    }

    /// How many bytes follow the head.
    func bodyBytes(for request: HTTPRequestHead?) -> UInt64 {
        request?.method == .HEAD || !status.mayHaveResponseBody ? 0 : bytes
    }

    /// The status line and the headers. No text of a handler can begin a new line.
    func head(keepsAlive: Bool) -> ByteBuffer {
        var head = ByteBuffer()
        head.reserveCapacity(1 << 10)
        func line(_ text: String) {
            head.writeBytes(text.utf8.map { $0 < 0x20 || $0 == 0x7F ? UInt8(ascii: " ") : $0 })
            head.writeString("\r\n")
        }
        line("HTTP/1.1 \(status.code) \(status.reasonPhrase)")
        for (name, value) in headers where !Self.ownHeaders.contains(name.lowercased()) { line("\(name): \(value)") }
        line("Date: \(Self.date)")
        if status.mayHaveResponseBody { line("Content-Length: \(bytes)") }
        line(keepsAlive ? "Connection: keep-alive" : "Connection: close")
        line("")
        return head
    }

    private static let ownHeaders = ["content-length", "transfer-encoding", "connection", "date"]

    private static var date: String { UTCTime(seconds: time(nil)).httpDate }
}
