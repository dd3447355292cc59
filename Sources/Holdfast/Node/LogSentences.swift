internal import RaftCore
internal import ReplicaCore

// What a node's log says about elections and models.

extension Leadership {
    /// What has become of this node.
    func sentence(of node: NodeID) -> String {
        switch role {
        case .leader: "Node \(node) is now the leader."
        case .preCandidate: "Node \(node) has no leader and asks whether it could be elected."
        case .candidate: "Node \(node) asks for votes."
        case .follower where leader == noNode: "Node \(node) waits for a leader."
        case .follower: "Node \(node) follows the leader, node \(leader)."
        }
    }
}

extension ModelLogEntry {
    /// What somebody did to this model.
    func sentence(of name: String) -> String {
        let subject = "\(name)@\(alias ?? version ?? "")"
        let move = (previous.map { "from version \($0) " } ?? "") + "to version \(version ?? "")"
        return switch kind {
        case .published: "Model \(subject) was published."
        case .deleted: "Model \(subject) was deleted."
        case .undeleted: "Model \(subject) was undeleted."
        case .aliasSet: "Alias \(subject) was \(previous == nil ? "set" : "moved") \(move)."
        case .aliasRolledBack: "Alias \(subject) was rolled back \(move)."
        case .aliasDeleted: "Alias \(subject) was deleted."
        }
    }
}
