internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// Where the answers came from, for a client that has asked a site that is not the primary.
public enum AnsweringSite: Sendable, Equatable {
    /// The node at `asked` sent the client on to the primary. Both are `HOST:PORT`.
    case primary(endpoint: String, asked: String)
    /// The standby answered a stale read from its own data.
    case standby(endpoint: String)
    /// A site that neither takes writes nor follows the primary answered a stale read.
    case stopped(endpoint: String)
}

extension Store {
    /// Which site has answered this client's reads and writes. Nil if it has only asked a primary, or a cluster that
    /// has no second site. After a stale read, this asks the same node for the role of its site.
    public func answeringSite() async throws(HoldfastError) -> AnsweringSite? {
        let (detour, reader, last) = router.state.withLock { state in
            (state.detour, state.staleReader, state.targets.dropFirst(state.leader ?? state.preferred).first?.name)
        }
        if let detour, let endpoint = detour.primary.first(where: { $0 == last }) ?? detour.primary.first {
            return .primary(endpoint: endpoint, asked: detour.asked)
        }
        guard router.learns, let node = router.state.withLock({ $0.targets.first { $0.name == reader } }) else {
            return nil
        }
        do throws(CallFailure) {
            switch try await node.call(ClusterRequests.members, Nothing(), .stale, deadline: deadline).siteRole {
            case .standby?: return .standby(endpoint: node.name)
            case .fenced?: return .stopped(endpoint: node.name)
            case .alone?, .primary?, nil: return nil
            }
        } catch {
            throw error.error
        }
    }
}
