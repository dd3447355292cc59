internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore

/// The other members as the integrity checks see them.
struct IntegrityPeers: Sendable {
    let peers: Peers

    /// How long one member may take to answer.
    static let patience = TimeAmount.milliseconds(2_000)

    /// Asks these members for their chain hash after a revision. Returns the hashes of those that answer in time.
    func hashes(
        after revision: Revision, appliedAtLeast index: LogIndex, of nodes: [NodeID], _ logger: Logger
    ) async -> [(NodeID, Digest)] {
        let place = FeedPlace(revision: revision, index: index)
        let deadline = NIODeadline.now() + Self.patience
        return await withTaskGroup(of: (NodeID, Digest)?.self) { group in
            for node in nodes {
                group.addTask {
                    do throws(HoldfastError) {
                        let answer = try await peers.ask(node, NodeRequests.feedHash, place, deadline: deadline)
                        return answer.hash.map { (node, $0) }
                    } catch {
                        // This member is unreachable or behind. It does not count this time.
                        logger.debug(
                            "A node did not send the checksum of its history.",
                            metadata: ["node": "\(node)", "reason": "\(error.message)"])
                        return nil
                    }
                }
            }
            var words: [(NodeID, Digest)] = []
            for await word in group { if let word { words.append(word) } }
            return words
        }
    }
}
