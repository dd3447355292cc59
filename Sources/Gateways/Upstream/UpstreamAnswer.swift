internal import Dialling
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// The answer to one request. Its failures name the upstream, and say what to do.
struct UpstreamAnswer: Sendable {
    var head: HTTPResponseHead
    /// Where it came from.
    let address: UpstreamAddress
    /// The headers of the redirects that led there.
    var redirects = HTTPHeaders()
    private let body: @Sendable () async throws(HTTPFailure) -> ByteBuffer?
    private let server: String

    /// Sends the request, and waits for the head of the answer. Only the answer to a GET comes in pieces.
    init(
        _ method: HTTPMethod, to address: UpstreamAddress, headers: HTTPHeaders, body: ByteBuffer, by route: Route,
        of client: HTTPClient, patience: Duration
    ) async throws(HoldfastError) {
        let server = "The upstream \(address.origin)" + (route.proxy.map { ", behind the proxy \($0.origin)," } ?? "")
        let request = HTTPRequest(
            head: HTTPRequestHead(version: .http1_1, method: method, uri: address.target, headers: headers), body: body,
            patience: HTTPPatience(
                connecting: patience, silence: patience, progressBytesMin: Limits.upstreamProgressBytesMin),
            answerBytesMax: method == .POST ? Limits.listingBytesMax : .max)
        do {
            if method == .GET {
                let stream = try await client.stream(request, by: route)
                head = stream.head
                self.body = { () async throws(HTTPFailure) in try await stream.next() }
            } else {
                let answer = try await Self.send(request, by: route, of: client)
                let whole = Watched<ByteBuffer?>(answer.body)
                head = answer.head
                self.body = { whole.update { $0.take() } }
            }
        } catch {
            throw Self.error(error.cause, of: server)
        }
        (self.address, self.server) = (address, server)
    }

    /// The upstream may have closed a kept connection. Every request to it only reads, so it may go out twice.
    private static func send(_ request: HTTPRequest, by route: Route, of client: HTTPClient) async throws(HTTPFailure)
        -> HTTPAnswer
    {
        do {
            return try await client.send(request, by: route)
        } catch {
            guard error.cause == .broken else { throw error }
            client.closeIdle()
            return try await client.send(request, by: route)
        }
    }

    /// The next piece of the body; nil at its end. Only one task may read at a time.
    func next() async throws(HoldfastError) -> ByteBuffer? {
        do {
            return try await body()
        } catch {
            throw Self.error(error.cause, of: server)
        }
    }

    /// The whole body; nil if it has more than so many bytes.
    func collect(upTo bytes: Int) async throws(HoldfastError) -> ByteBuffer? {
        var whole = ByteBuffer()
        while let piece = try await next() {
            guard piece.readableBytes <= bytes - whole.readableBytes else { return nil }
            whole.writeImmutableBuffer(piece)
        }
        return whole
    }

    private static func error(_ cause: HTTPFailure.Cause, of server: String) -> HoldfastError {
        let message =
            switch cause {
            case .cancelled: "The fetch was cancelled."
            case .silent: "\(server) does not answer. Check the network, or allow it more time with --timeout."
            case .broken, .tooLarge: "\(server) has broken off its answer. Try again."
            case .unreachable(let reason): "\(server) cannot be reached: \(reason). Check the address and the network."
            case .noTunnel(let status):
                "\(server) cannot be reached: the proxy answers \(status). Check HTTPS_PROXY, or name the server in NO_PROXY."
            case .untrusted:
                "\(server) has no certificate for its name that this machine trusts. Let SSL_CERT_FILE name its authority."
            }
        return HoldfastError(
            cause == .silent ? .deadlineExceeded : .unavailable, message,
            details: cause == .cancelled || cause == .untrusted ? [:] : [Retries.passingDetail: "true"])
    }
}

extension UpstreamAnswer {
    var length: UInt64? { head.headers.first(name: "Content-Length").flatMap { UInt64($0) } }

    /// How the body is compressed. Some S3 stores keep `aws-chunked` from the upload, and send plain bytes.
    var encoding: String? {
        head.headers["Content-Encoding"].first { !["", "identity", "aws-chunked"].contains($0.lowercased()) }
    }

    /// What `Content-Range` says, such as `bytes 7-99/300`. Nil if it is not valid, or the body has another length.
    var part: (range: Range<UInt64>, total: UInt64?)? {
        let words = (head.headers.first(name: "Content-Range") ?? "").trimmingPrefix("bytes ")
        let numbers = words.split { "-/".contains($0) }.map { UInt64($0) }
        guard numbers.count == 3, let first = numbers[0], let last = numbers[1], first <= last, last < .max,
            length == nil || length == last + 1 - first
        else { return nil }
        return (first..<last + 1, numbers[2])
    }
}
