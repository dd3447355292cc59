public import Logging
internal import Synchronization
internal import Transport

/// A server for plain HTTP that only programs on this machine can reach.
///
/// ```swift
/// let server = try await WebServer.listen(on: "127.0.0.1:7080", logger: logger) { await gateway.answer($0) }
/// await server.stop()
/// ```
/// Every function may be called from any task.
public final class WebServer: Sendable {
    /// The address that the server listens on, `HOST:PORT`.
    public let endpoint: String
    private let listener: Mutex<HTTPListener?>

    private init(_ listener: HTTPListener) {
        endpoint = listener.endpoint.description
        self.listener = Mutex(listener)
    }

    /// Starts a server. Port 0 lets the system choose.
    ///
    /// - Throws: `invalidArgument` for an address that is not on loopback; `unavailable` if it is in use.
    public static func listen(on endpoint: String, logger: Logger, handler: @escaping WebHandler)
        async throws(HoldfastError) -> WebServer
    {
        guard let address = Endpoint(endpoint), await address.isLoopback else {
            throw HoldfastError(
                .invalidArgument,
                "'\(endpoint)' is not a loopback address, and plain HTTP protects nothing. Use 127.0.0.1:PORT. "
                    + "Other machines can run a gateway of their own, or use the TLS port of a node.")
        }
        // The other half of the files is for what the handler opens.
        let connectionsMax = min(ProcessLimits.raiseFiles() / 2, HTTPLimits.connectionsMax)
        let threads = try TransferThreads.count(nil)
        do throws(TransportError) {
            let listener = try await HTTPListener(
                on: address, connectionsMax: connectionsMax, threads: threads, logger: logger
            ) {
                await handler(WebRequest(exchange: $0)).answer
            }
            return WebServer(listener)
        } catch {
            throw HoldfastError(.unavailable, "\(error)")
        }
    }

    /// Stops listening. Running requests get two seconds, and are then cancelled. Calling it again does nothing.
    public func stop() async { await listener.withLock { $0.take() }?.close() }
}
