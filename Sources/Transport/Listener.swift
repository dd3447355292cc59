// One listening address.
//
//   accept ─▶ hello read on the control loop ─▶ admission ─┬─ consensus, request: stays on the control loop
//                                                          └─ bulk: its socket moves to the bulk loop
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
    private let core: ListenerCore

    private init(endpoint: Endpoint, channel: (any Channel)?, core: ListenerCore) {
        self.endpoint = endpoint
        self.channel = channel
        self.core = core
    }

    /// A listener without a port, for `listen(atSocket:)`.
    package convenience init(
        controlLoop: any EventLoop, bulkLoop: any EventLoop, settings: TransportSettings, admit: @escaping Admit
    ) {
        let core = ListenerCore(controlLoop: controlLoop, bulkLoop: bulkLoop, settings: settings, admit: admit)
        core.start()
        self.init(endpoint: Endpoint(host: "local", port: 0), channel: nil, core: core)
    }

    /// Listens on `endpoint` and serves consensus and request connections on `controlLoop`, bulk ones on `bulkLoop`.
    /// Throws `plaintextRefused` for anything beyond loopback unless the settings allow it, `addressInUse` or
    /// `bindFailed`.
    package static func bind(
        _ endpoint: Endpoint, controlLoop: any EventLoop, bulkLoop: any EventLoop, settings: TransportSettings,
        admit: @escaping Admit
    ) async throws(TransportError) -> Listener {
        let address = try await resolve(endpoint)
        if !address.isLoopback {
            guard settings.allowPlaintext else {
                throw .plaintextRefused(endpoint: "\(endpoint)", address: "\(address.ipAddress ?? "?")")
            }
            settings.logger.warning(
                "This node listens without encryption. Anyone on the network can read and write.",
                metadata: ["endpoint": "\(endpoint)"])
        }
        let core = ListenerCore(controlLoop: controlLoop, bulkLoop: bulkLoop, settings: settings, admit: admit)
        core.start()
        do {
            let channel = try await bootstrap(core).serverChannelOption(.socketOption(.so_reuseaddr), value: 1).bind(
                to: address
            ).get()
            let port = channel.localAddress?.port ?? endpoint.port
            return Listener(endpoint: Endpoint(host: endpoint.host, port: port), channel: channel, core: core)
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
            let channel = try await Self.bootstrap(core).withBoundSocket(try SocketFile(path).bind()).get()
            socket.withLock { $0 = (channel, path) }
        } catch {
            throw .bindFailed(endpoint: path, message: "\(error)")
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
        await core.closeAll()
    }

    private static func bootstrap(_ core: ListenerCore) -> ServerBootstrap {
        ServerBootstrap(group: core.controlLoop, childGroup: core.controlLoop)
            .serverChannelOption(.backlog, value: TransportLimits.listenBacklog)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try core.accepted(channel) }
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
