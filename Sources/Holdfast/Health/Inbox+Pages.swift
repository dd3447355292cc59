internal import NIOCore
internal import ReplicaCore
internal import Transport

extension Inbox {
    /// What the member answers over HTTPS. The token needs what the same request needs on any other connection.
    func page(for request: PageRequest) async throws(HoldfastError) -> Page {
        guard request.path == "/metrics" else { return .notFound }
        guard let member else { throw HoldfastError(.unavailable, "The node is starting or stopping.") }
        do throws(HoldfastError) {
            let sender = try await member.service.gate.sender(of: request.token, at: request.address)
            do throws(HoldfastError) {
                try member.state.require(NodeRequests.metrics.access, of: sender)
            } catch {
                member.accessLog.answered(sender, with: error)
                throw error
            }
        } catch {
            if error.code == .unavailable { throw error }
            return error.code == .permissionDenied ? .forbidden(error.message) : .unauthenticated(error.message)
        }
        do {
            return .text(
                try await LocalTarget(name: member.endpoint, inbox: self)
                    .call(NodeRequests.metrics, Nothing(), deadline: .now() + .seconds(10)).text)
        } catch {
            throw error.error
        }
    }
}
