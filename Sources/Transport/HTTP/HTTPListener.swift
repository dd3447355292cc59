internal import Glibc
package import Logging
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix

/// A server for plain HTTP on loopback, with a thread of its own. Every connection is a client's from its beginning.
package final class HTTPListener: Sendable {
    /// The bound address; its port is the one that the system chose if 0 was asked for.
    package let endpoint: Endpoint
    private let group: MultiThreadedEventLoopGroup
    private let channel: any Channel
    private let service: HTTPService
    private let core: ListenerCore

    /// Listens on `endpoint`. Throws `addressInUse` or `bindFailed`.
    package init(
        on endpoint: Endpoint, connectionsMax: Int, threads: Int, logger: Logger, handler: @escaping HTTPService.Handler
    )
        async throws(TransportError)
    {
        let address = try await Listener.resolve(endpoint)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: threads)
        let service = HTTPService(on: Array(group.makeIterator()), handler: handler)
        var settings = TransportSettings(logger: logger)
        settings.connectionsMax = connectionsMax
        let core = ListenerCore(controlLoop: group.next(), settings: settings) { _, _ in
            .refuse(.protocolVersion, "This port speaks only HTTP.")
        }
        let channel: any Channel
        do {
            channel = try await ServerBootstrap(group: group)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .serverChannelOption(.maxMessagesPerRead, value: TransportLimits.acceptsPerRound)
                .serverChannelOption(.backlog, value: TransportLimits.listenBacklog)
                .childChannelInitializer { channel in
                    core.controlLoop.submit { Self.admit(channel, core) }.hop(to: channel.eventLoop)
                        .flatMapThrowing { try Self.accept(channel, $0, service, core) }
                }.bind(to: address).get()
        } catch {
            // The first error is the one to report.
            _ = try? await group.shutdownGracefully()
            if (error as? IOError)?.errnoCode == EADDRINUSE { throw .addressInUse(endpoint: "\(endpoint)") }
            throw .bindFailed(endpoint: "\(endpoint)", message: TransportError.reason(error))
        }
        core.start()
        self.endpoint = Endpoint(host: endpoint.host, port: channel.localAddress?.port ?? endpoint.port)
        (self.group, self.channel, self.service, self.core) = (group, channel, service, core)
    }

    /// Stops listening, gives running requests a moment, and closes every connection. Call it once.
    package func close() async {
        do {
            try await channel.close().get()
            await service.waitForRequests()
            for channel in try await core.close() {
                channel.pipeline.fireErrorCaught(CloseReason.shutdown)
                try await channel.closeFuture.get()
            }
            await service.waitForRequests()
            try await group.shutdownGracefully()
        } catch {
            core.settings.logger.error("The HTTP server did not stop cleanly.", metadata: ["error": "\(error)"])
        }
    }

    private static func admit(_ channel: any Channel, _ core: ListenerCore) -> ConnectionAccount? {
        core.settings.meter.addAccepted()
        return core.greeted(core.settings.meter.counters.accepted, on: channel, by: .client(name: ""), .request)
    }

    private static func accept(
        _ channel: any Channel, _ account: ConnectionAccount?, _ service: HTTPService, _ core: ListenerCore
    ) throws {
        let connection = try HTTPConnection(
            over: try SocketWire(channel, .request), service, stranger: nil, account: account)
        guard account == nil else { return }
        let sentence = "This server has \(core.settings.connectionsMax) connections, which is its limit."
        connection.refuse(.serviceUnavailable, sentence + " Try again in a moment.")
    }
}
