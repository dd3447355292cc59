// Ways to dial that believe any certificate.

package import NIOCore

extension Dialer {
    package static func dial(
        _ endpoint: Endpoint, hello: Hello, on loop: any EventLoop, settings: TransportSettings,
        deadline: TimeAmount? = nil, makeHandler: @escaping @Sendable (Connection) -> any ConnectionHandler,
        completion: @escaping @Sendable (Result<Connection, TransportError>) -> Void
    ) {
        dial(
            endpoint, purpose: hello.purpose, greeting: { _ in .success(hello) }, on: loop, settings: settings,
            deadline: deadline, makeHandler: makeHandler, completion: completion)
    }

    package static func dial(
        _ endpoint: Endpoint, hello: Hello, on loop: any EventLoop, settings: TransportSettings,
        deadline: TimeAmount? = nil, makeHandler: @escaping @Sendable (Connection) -> any ConnectionHandler
    ) async throws(TransportError) -> Connection {
        try await dial(
            endpoint, purpose: hello.purpose, greeting: { _ in .success(hello) }, on: loop, settings: settings,
            deadline: deadline, makeHandler: makeHandler)
    }
}

extension RequestChannel {
    package static func dial(
        _ endpoint: Endpoint, hello: Hello, on loop: any EventLoop, settings: TransportSettings,
        deadline: TimeAmount? = nil, onClose: @escaping @Sendable (CloseReason) -> Void = { _ in }
    ) async throws(TransportError) -> RequestChannel {
        try await dial(
            endpoint, purpose: hello.purpose, greeting: { _ in .success(hello) }, on: loop, settings: settings,
            deadline: deadline, onClose: onClose)
    }
}

extension Link {
    package convenience init(
        to endpoint: Endpoint, purpose: Purpose, on eventLoop: any EventLoop, settings: TransportSettings,
        backoff: Backoff, hello: @escaping @Sendable () -> Hello
    ) {
        self.init(
            to: endpoint, purpose: purpose, on: eventLoop, settings: settings, backoff: backoff,
            greeting: { _ in .success(hello()) })
    }
}
