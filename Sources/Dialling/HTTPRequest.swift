package import NIOCore
package import NIOHTTP1

/// One request, with all its bytes in memory.
package struct HTTPRequest: Sendable {
    package var head: HTTPRequestHead
    package var body: ByteBuffer
    var patience: HTTPPatience
    /// The largest body of an answer with status 200. A streamed answer has no limit.
    var answerBytesMax: Int
    /// Whether the answer comes in pieces, no faster than they are asked for.
    var isStreamed = false

    package init(
        head: HTTPRequestHead, body: ByteBuffer = ByteBuffer(), patience: HTTPPatience, answerBytesMax: Int = .max
    ) {
        (self.head, self.body, self.patience, self.answerBytesMax) = (head, body, patience, answerBytesMax)
    }
}

/// One whole answer, or the next piece of a streamed one.
package struct HTTPAnswer: Sendable {
    package var head: HTTPResponseHead
    package var body = ByteBuffer()
    /// False if the server answered before it could have had the whole request.
    package var followsRequest: Bool
    var isWhole = false

    /// Whether the connection may carry another request.
    var freesConnection: Bool { isWhole && followsRequest && head.isKeepAlive }
}

/// The timeouts of a request.
package struct HTTPPatience: Sendable {
    /// For a new connection.
    var connecting: Duration
    /// A request fails after this time without progress.
    var silence: Duration
    /// A download shows progress with this many bytes, so a server cannot hold a request by sending single bytes.
    var progressBytesMin: Int
    /// An upload waits this long for `100 Continue`, and then sends its body anyway.
    package var invitation = Duration.seconds(1)
    /// An unused connection is closed after this time.
    package var idle = Duration.seconds(15)

    package init(connecting: Duration, silence: Duration, progressBytesMin: Int) {
        (self.connecting, self.silence, self.progressBytesMin) = (connecting, silence, progressBytesMin)
    }
}

/// The limits of `HTTPClient`.
enum HTTPLimits {
    /// So many requests with a whole answer run at a time, and so many idle connections are kept. That leaves room
    /// beside a transfer of small objects. The callers' windows limit the bytes.
    static let connectionsMax = 72
    static let errorBytesMax = 64 << 10
    /// An announced length reserves at most so much memory.
    static let reservedBytesMax = 8 << 20
    /// An upload shows progress with each slice of this size.
    static let sliceBytes = 128 << 10
    /// So many bytes of a streamed answer are read ahead.
    static let aheadBytesMax = 1 << 20
}
