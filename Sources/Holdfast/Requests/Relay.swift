internal import NIOCore
internal import ReplicaCore

/// Takes the requests of a directory's owner from a follower to the leader. The owner has no token, so only the node in
/// that directory knows who the owner is.
enum Relay {
    /// The kinds that may need the leader.
    static let kinds: [FrameKind] = [.command, .call, .chunkMessage, .acting]

    /// Asks the host of a directory, and through it the leader. No error names another node to ask.
    static func call(
        _ kind: FrameKind, _ body: ByteBuffer, at host: any RequestTarget, deadline: NIODeadline
    ) async throws(CallFailure) -> ByteBuffer {
        do throws(CallFailure) {
            return try await host.call(kind, body, deadline: deadline)
        } catch {
            guard error.error.code == .notLeader else { throw error }
            var failure = error
            failure.error.details["endpoint"] = nil
            guard kinds.contains(kind) else { throw failure }
            var wrapped = ByteBuffer(integer: kind.rawValue)
            wrapped.writeImmutableBuffer(body)
            return try await call(.relay, wrapped, at: host, deadline: deadline)
        }
    }

    /// Makes one attempt. Only the owner's router knows what may be repeated.
    static var handler: Handler {
        .frame(.relay, "relay", for: .everything) { (payload, call) async throws(HoldfastError) in
            // The leader takes the request for this member's own. The owner has the member's key anyway, and a token has not.
            if call.sender.who != .owner { try call.require(.members) }
            var body = payload
            guard let kind = body.readInteger(as: UInt8.self).flatMap(FrameKind.init), kinds.contains(kind) else {
                throw HoldfastError(.invalidArgument, "A node does not pass on requests of this kind.")
            }
            guard let leader = call.parts.peers.nodes[call.parts.state.now.leadership.leader] else {
                throw HoldfastError(
                    .unavailable, "The node knows no leader. Look at the cluster with: holdfast cluster status")
            }
            do throws(CallFailure) {
                return try await leader.call(kind, body, deadline: call.deadline)
            } catch {
                if error.isAnswer { throw error.error }
                throw HoldfastError(error.mayHaveHappened ? .outcomeUnknown : .unavailable, error.error.message)
            }
        }
    }
}
