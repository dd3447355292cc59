internal import Glibc
internal import Logging
package import NIOCore
internal import NIOPosix
internal import NIOSSL

/// Judges the certificates of the end that was dialled, and returns the hello for it. Nothing has been sent yet. The other
/// end has the key of the first certificate; nothing else was checked. The chain is empty only on a Unix socket.
package typealias Greeting = @Sendable (_ chain: [[UInt8]]) -> Result<Hello, TransportError>

/// Makes outgoing connections: connect, TLS, hello, welcome.
package enum Dialer {
    /// Dials `endpoint` on `loop`; `completion` is called once, on the loop, after `makeHandler`'s handler has heard
    /// `connected`. The deadline (the settings' own, or `deadline` if sooner) covers connect and handshake.
    package static func dial(
        _ endpoint: Endpoint, purpose: Purpose, greeting: @escaping Greeting, on loop: any EventLoop,
        settings: TransportSettings,
        deadline: TimeAmount? = nil, makeHandler: @escaping @Sendable (Connection) -> any ConnectionHandler,
        completion: @escaping @Sendable (Result<Connection, TransportError>) -> Void
    ) {
        let connectDeadline = min(settings.connectDeadline, deadline ?? settings.connectDeadline)
        let bootstrap = ClientBootstrap(group: loop).connectTimeout(connectDeadline)
        let started = NIODeadline.now()
        let connected: EventLoopFuture<any Channel>
        if endpoint.isSocket {
            do {
                let file = try SocketFile(endpoint.host)
                connected = bootstrap.connect(to: try file.address).always { _ in withExtendedLifetime(file) {} }
            } catch {
                connected = loop.makeFailedFuture(error)
            }
        } else if let address = literal(endpoint) {
            connected = bootstrap.connect(to: address)
        } else {
            connected = bootstrap.connect(host: endpoint.host, port: endpoint.port)
        }
        connected.whenComplete { result in
            switch result {
            case .failure(let error):
                completion(.failure(TransportError(connecting: error, endpoint)))
            case .success(let channel):
                let sooner = min(settings.handshakeDeadline, deadline ?? settings.handshakeDeadline)
                do {
                    // The handlers come last: of several addresses tried at once only one becomes this channel.
                    try DialHandshake(
                        channel, purpose, greeting: greeting, settings: settings, makeHandler: makeHandler,
                        completion: completion
                    ).begin(deadline: deadline == nil ? .now() + sooner : started + sooner)
                } catch {
                    channel.close(promise: nil)
                    completion(.failure(.handshakeFailed(TransportError.reason(error))))
                }
            }
        }
    }

    /// Dials and waits for the welcome.
    package static func dial(
        _ endpoint: Endpoint, purpose: Purpose, greeting: @escaping Greeting, on loop: any EventLoop,
        settings: TransportSettings,
        deadline: TimeAmount? = nil, makeHandler: @escaping @Sendable (Connection) -> any ConnectionHandler
    ) async throws(TransportError) -> Connection {
        let result = await withCheckedContinuation { (continuation: DialContinuation) in
            dial(
                endpoint, purpose: purpose, greeting: greeting, on: loop, settings: settings, deadline: deadline,
                makeHandler: makeHandler
            ) {
                continuation.resume(returning: $0)
            }
        }
        return try result.get()
    }

    private typealias DialContinuation = CheckedContinuation<Result<Connection, TransportError>, Never>

    private static func literal(_ endpoint: Endpoint) -> SocketAddress? {
        do {
            return try SocketAddress(ipAddress: endpoint.host, port: endpoint.port)
        } catch {
            return nil  // A name, for the resolver.
        }
    }
}

extension TransportError {
    /// What a failed connect says: refused only if every address of the host refused.
    init(connecting error: any Error, _ endpoint: Endpoint) {
        let causes: [any Error]
        if let several = error as? NIOConnectionError {
            causes = several.connectionErrors.map(\.error)
        } else {
            causes = [error]
        }
        let refused = causes.allSatisfy { ($0 as? IOError)?.errnoCode == ECONNREFUSED }
        if refused, !causes.isEmpty {
            self = .connectionRefused(endpoint: "\(endpoint)")
        } else {
            self = .unreachable(
                endpoint: "\(endpoint)", message: causes.first.map(Self.reason) ?? "the host name is unknown")
        }
    }

    /// Why a socket or TLS has failed, without the names of functions and types.
    static func reason(_ error: any Error) -> String {
        switch error {
        case let error as IOError: return String(cString: strerror(error.errnoCode)).lowercased()
        case ChannelError.connectTimeout: return "the host does not answer"
        case is ChannelError, NIOSSLError.uncleanShutdown: return "the connection has ended"
        case is SocketAddressError: return "the address is not valid, or its name is unknown"
        case is CancellationError: return "the work was cancelled"
        case is NIOSSLError, is BoringSSLError, is NIOSSLExtraError:
            // BoringSSL names its reason, such as WRONG_VERSION_NUMBER, only in its text.
            let name = "\(error)".split(separator: "OPENSSL_internal:").dropFirst().first?.prefix { $0 != " " }
            return "TLS has failed" + (name.map { " (\($0))" } ?? "")
        default: return "\(error)"
        }
    }
}
