public import Holdfast
public import ServiceLifecycle

/// Runs a node in a `ServiceGroup` of swift-service-lifecycle.
///
/// ```swift
/// let group = ServiceGroup(services: [NodeService(node)], gracefulShutdownSignals: [.sigterm], logger: logger)
/// try await group.run()
/// ```
public struct NodeService: Service {
    private let node: HoldfastNode

    /// Takes a node that has not started yet.
    public init(_ node: HoldfastNode) { self.node = node }

    /// Starts the node, and stops it when the group shuts down. Throws if the node cannot start or cannot go on.
    public func run() async throws {
        try await cancelWhenGracefulShutdown { try await node.run() }
    }
}
