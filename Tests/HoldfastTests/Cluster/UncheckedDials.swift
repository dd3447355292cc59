// Ways to dial that believe any certificate.

import NIOCore
import Transport

extension Dialer {
    static func dial(
        _ endpoint: Endpoint, hello: Hello, on loop: any EventLoop, settings: TransportSettings,
        deadline: TimeAmount? = nil, makeHandler: @escaping @Sendable (Connection) -> any ConnectionHandler
    ) async throws(TransportError) -> Connection {
        try await dial(
            endpoint, purpose: hello.purpose, greeting: { _ in .success(hello) }, on: loop, settings: settings,
            deadline: deadline, makeHandler: makeHandler)
    }
}

extension RequestChannel {
    static func dial(
        _ endpoint: Endpoint, hello: Hello, on loop: any EventLoop, settings: TransportSettings,
        deadline: TimeAmount? = nil
    ) async throws(TransportError) -> RequestChannel {
        try await dial(
            endpoint, purpose: hello.purpose, greeting: { _ in .success(hello) }, on: loop, settings: settings,
            deadline: deadline)
    }
}
