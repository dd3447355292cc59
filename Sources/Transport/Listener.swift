// One listening address.
//
//                                               TLS runs on        the handler runs on
//   accept and first bytes ─┬─ request          the client loop    the control loop, through the `Relay`
//   on the client loop      ├─ consensus        the control loop   the control loop
//   (`Entrance`)            ├─ bulk             a bulk loop        that loop
//                           └─ HTTPS            an HTTP loop       a task for each request
//
// `ConnectionSlots` decides who may be connected, and `ClientBudget` how much memory they may hold. Admission runs on
// the control loop, so it sees the node's state between two turns.

internal import Glibc
internal import Logging
package import NIOCore
internal import NIOPosix
internal import Synchronization

/// One listening address with its accepted connections.
package final class Listener: Sendable {
    /// The bound address; its port is the one that the system chose if 0 was asked for.
    package let endpoint: Endpoint
    private let channel: (any Channel)?
    private let socket = Mutex<(channel: any Channel, path: String)?>(nil)
    private let entrance: Entrance

    private init(endpoint: Endpoint, channel: (any Channel)?, entrance: Entrance) {
        self.endpoint = endpoint
        self.channel = channel
        self.entrance = entrance
        entrance.core.start()
    }

    /// A listener without a port, for `listen(atSocket:)`.
    package convenience init(
        controlLoop: any EventLoop, bulkLoops: [any EventLoop], settings: TransportSettings, admit: @escaping Admit
    ) {
        let core = ListenerCore(controlLoop: controlLoop, settings: settings, admit: admit)
        let entrance = Entrance(on: controlLoop, bulkLoops: bulkLoops, core: core, relay: nil)
        self.init(endpoint: Endpoint(host: "local", port: 0), channel: nil, entrance: entrance)
    }

    /// Listens on `endpoint`. Without a `clientLoop`, the control loop does that loop's work too. Throws `addressInUse`
    /// or `bindFailed`. If this machine takes its own name for loopback, it listens on all addresses.
    package static func bind(
        _ endpoint: Endpoint, controlLoop: any EventLoop, bulkLoops: [any EventLoop],
        clientLoop: (any EventLoop)? = nil,
        settings: TransportSettings, admit: @escaping Admit
    ) async throws(TransportError) -> Listener {
        var address = try await resolve(endpoint)
        if address.isLoopback, endpoint.isMachineName {
            address = try await resolve(
                Endpoint(host: address.protocol == .inet ? "0.0.0.0" : "::", port: endpoint.port))
        }
        let core = ListenerCore(controlLoop: controlLoop, settings: settings, admit: admit)
        let clientLoop = clientLoop ?? controlLoop
        do {
            let relay = try await Relay(clientLoop: clientLoop, controlLoop: controlLoop)
            let entrance = Entrance(on: clientLoop, bulkLoops: bulkLoops, core: core, relay: relay)
            do {
                let channel = try await bootstrap(entrance).serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                    .childChannelOption(.tcpOption(.tcp_nodelay), value: 1).bind(to: address).get()
                let bound = Endpoint(host: endpoint.host, port: channel.localAddress?.port ?? endpoint.port)
                return Listener(endpoint: bound, channel: channel, entrance: entrance)
            } catch {
                try await relay.close()
                throw error
            }
        } catch let error as IOError where error.errnoCode == EADDRINUSE {
            throw .addressInUse(endpoint: "\(endpoint)")
        } catch {
            throw .bindFailed(endpoint: "\(endpoint)", message: TransportError.reason(error))
        }
    }

    /// Also listens on a Unix socket that only this user can reach. All connections share the same limits. The caller
    /// makes sure that no other process listens at `path`.
    package func listen(atSocket path: String) async throws(TransportError) {
        do {
            let channel = try await Self.bootstrap(entrance).withBoundSocket(try SocketFile(path).bind()).get()
            socket.withLock { $0 = (channel, path) }
        } catch {
            throw .bindFailed(endpoint: path, message: TransportError.reason(error))
        }
    }

    /// Stops listening and closes every accepted connection.
    package func close() async {
        let socket = socket.withLock { $0.take() }
        // If the file stays, the next listener replaces it.
        if let socket { unlink(socket.path) }
        for case let channel? in [channel, socket?.channel] {
            do {
                try await channel.close().get()
            } catch {
                // Already closed: that is what was asked for.
            }
        }
        do {
            let channels = try await entrance.close() + entrance.core.close()
            for channel in channels { channel.pipeline.fireErrorCaught(CloseReason.shutdown) }
            for channel in channels { try await channel.closeFuture.get() }
            try await entrance.relay?.close()
        } catch {
            entrance.core.settings.logger.debug(
                "This node could not close all connections cleanly.", metadata: ["error": "\(error)"])
        }
    }

    private static func bootstrap(_ entrance: Entrance) -> ServerBootstrap {
        ServerBootstrap(group: entrance.loop)
            .serverChannelOption(.maxMessagesPerRead, value: TransportLimits.acceptsPerRound)
            .serverChannelOption(.backlog, value: TransportLimits.listenBacklog)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try entrance.accepted(channel) }
            }
    }

    /// Looks the host up.
    static func resolve(_ endpoint: Endpoint) async throws(TransportError) -> SocketAddress {
        do {
            // getaddrinfo blocks: not on a thread of the cooperative pool.
            return try await NIOThreadPool.singleton.runIfActive {
                try SocketAddress.makeAddressResolvingHost(endpoint.host, port: endpoint.port)
            }
        } catch {
            throw .bindFailed(endpoint: "\(endpoint)", message: "the host name is unknown")
        }
    }
}
