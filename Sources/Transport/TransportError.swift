/// What can go wrong with connections and requests.
package enum TransportError: Error, Sendable, Hashable {
    /// Nobody listens at the address (ECONNREFUSED): the process there is gone.
    case connectionRefused(endpoint: String)
    /// The address could not be reached: no route, unknown host, no answer in time.
    case unreachable(endpoint: String, message: String)
    /// The other end answered the hello with a refusal.
    case refused(RefusalCode, String)
    /// The other end took the connection and then did not complete the handshake.
    case handshakeFailed(String)
    /// This end does not believe the other end's certificates, and has sent nothing. The text is a full sentence.
    case untrusted(String)
    /// TLS cannot use this process's own certificates or key.
    case unusableCertificate(String)
    /// The deadline passed; a request may have been carried out.
    case deadlineExceeded
    /// The connection ended after the request was handed to the socket; it may have been carried out.
    case connectionLost(String)
    /// The connection was closed before the request was handed to the socket: it was not carried out.
    case notSent(String)
    /// A queue is full: nothing was sent; try again later.
    case overloaded
    /// The frame is longer than the connection takes: nothing was sent.
    case tooLarge(bytes: Int, limit: Int)
    /// The address is in use.
    case addressInUse(endpoint: String)
    /// The address cannot be listened on.
    case bindFailed(endpoint: String, message: String)

    /// Whether a request that ended with this may nevertheless have been carried out.
    package var mayHaveHappened: Bool {
        switch self {
        case .deadlineExceeded, .connectionLost: true
        default: false
        }
    }
}

extension TransportError: CustomStringConvertible {
    /// What a client tells its user about the node at `address`. It names the address once.
    package func sentence(about address: String) -> String {
        switch self {
        case .connectionRefused: "Nobody listens at \(address)."
        case .unreachable(_, let message): "\(address) cannot be reached: \(message)."
        case .handshakeFailed: "The program at \(address) does not answer as a Holdfast node does."
        case .deadlineExceeded: "The node at \(address) did not answer in time."
        case .connectionLost(let reason), .notSent(let reason): "The connection to \(address) was lost (\(reason))."
        case .untrusted(let sentence), .refused(.unauthenticated, let sentence): sentence
        default: "\(address): \(self)"
        }
    }

    package var description: String {
        switch self {
        case .connectionRefused(let endpoint):
            "nobody listens at \(endpoint); is the node running?"
        case .unreachable(let endpoint, let message):
            "\(endpoint) cannot be reached: \(message)"
        case .refused(_, let sentence), .untrusted(let sentence):
            sentence
        case .unusableCertificate(let message):
            "The node cannot use its certificate: \(message)."
        case .handshakeFailed(let message):
            "handshake failed: \(message)"
        case .deadlineExceeded:
            "the deadline passed before an answer came"
        case .connectionLost(let message):
            "the connection was lost before an answer came: \(message)"
        case .notSent(let message):
            "not sent: \(message)"
        case .overloaded:
            "Too much is waiting to be sent. Try again later."
        case .tooLarge(let bytes, let limit):
            "The request has \(bytes) bytes, and the limit is \(limit)."
        case .addressInUse(let endpoint):
            "\(endpoint) is in use by another process. Choose another port with --listen HOST:PORT."
        case .bindFailed(let endpoint, let message):
            "The node cannot listen on \(endpoint): \(message). Choose another address with --listen."
        }
    }
}

/// Why a connection ended.
package enum CloseReason: Error, Sendable, Hashable {
    /// This end closed it; the text says why.
    case local(String)
    /// The other end closed it in order.
    case remote
    /// The socket failed.
    case failed(String)
    /// The other end sent bytes that are not frames.
    case badFrame(FrameFault)
    /// The other end does not read what it is sent.
    case peerNotReading
    /// The other end began a frame and did not finish it.
    case unfinishedFrame
    /// All connections together held too much memory, and this one held the most.
    case overBudget
    /// The process or its event loop is stopping.
    case shutdown
}

extension CloseReason {
    /// Whether to drop what is queued: the other end does not take it, or its memory is needed now.
    var givesUpQueue: Bool { self == .peerNotReading || self == .overBudget }
}

extension CloseReason: CustomStringConvertible {
    package var description: String {
        switch self {
        case .local(let why): why
        case .remote: "closed by the other end"
        case .failed(let message): message
        case .badFrame(let fault): fault.description
        case .peerNotReading: "the other end does not read what it is sent"
        case .unfinishedFrame: "the other end began a frame and did not finish it"
        case .overBudget: "all clients together held too much memory, and this one held the most"
        case .shutdown: "shutting down"
        }
    }
}
