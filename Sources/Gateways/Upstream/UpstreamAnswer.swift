internal import Dialling
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// The answer to one GET. Its failures name the upstream, and say what to do.
struct UpstreamAnswer: Sendable {
    private let stream: HTTPStream
    private let server: String

    var head: HTTPResponseHead { stream.head }

    /// Sends the request, and waits for the head of the answer.
    init(to address: UpstreamAddress, headers: HTTPHeaders, by route: Route, of client: HTTPClient, patience: Duration)
        async throws(HoldfastError)
    {
        let server = "The upstream \(address.origin)" + (route.proxy.map { ", behind the proxy \($0.origin)," } ?? "")
        let request = HTTPRequest(
            head: HTTPRequestHead(version: .http1_1, method: .GET, uri: address.target, headers: headers),
            patience: HTTPPatience(
                connecting: patience, silence: patience, progressBytesMin: Limits.upstreamProgressBytesMin))
        do {
            stream = try await client.stream(request, by: route)
        } catch {
            throw Self.error(error.cause, of: server)
        }
        self.server = server
    }

    /// The next piece of the body; nil at its end. Only one task may read at a time.
    func next() async throws(HoldfastError) -> ByteBuffer? {
        do {
            return try await stream.next()
        } catch {
            throw Self.error(error.cause, of: server)
        }
    }

    private static func error(_ cause: HTTPFailure.Cause, of server: String) -> HoldfastError {
        let message =
            switch cause {
            case .cancelled: "The fetch was cancelled."
            case .silent: "\(server) does not answer. Check the network, and try again."
            case .broken, .tooLarge: "\(server) has broken off its answer. Try again."
            case .unreachable(let reason): "\(server) cannot be reached: \(reason). Check the address and the network."
            case .noTunnel(let status):
                "\(server) cannot be reached: the proxy answers \(status). Check HTTPS_PROXY, or name the server in NO_PROXY."
            case .untrusted:
                "\(server) has no certificate for its name that this machine trusts. Let SSL_CERT_FILE name its authority."
            }
        return HoldfastError(cause == .silent ? .deadlineExceeded : .unavailable, message)
    }
}
