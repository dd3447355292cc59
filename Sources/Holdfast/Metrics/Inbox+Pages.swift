internal import NIOCore
internal import ReplicaCore

extension Inbox {
    /// What the member answers over HTTP. It asks in its own name, so it serves only what anyone may ask for.
    func page(at path: String) async throws(HoldfastError) -> String? {
        guard path == "/metrics" else { return nil }
        guard let member else { throw HoldfastError(.unavailable, "The node is starting or stopping.") }
        do {
            return try await LocalTarget(name: member.endpoint, inbox: self)
                .call(NodeRequests.metrics, Nothing(), deadline: .now() + .seconds(10)).text
        } catch {
            throw error.error
        }
    }
}
