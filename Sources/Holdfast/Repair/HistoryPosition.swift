internal import RaftCore
internal import ReplicaCore

/// A member's position in its history. Another member compares it with its own.
struct HistoryPosition: Codable, Sendable, Equatable {
    /// The term of the member's committed entry at the index in the question. 0 if it has no such entry, or no longer
    /// knows its term.
    var term: Term
    /// The member's last committed entry.
    var committed: EntryID
    /// The member's chain hash after the revision in the question. Zero if it never made that revision; nil if it no
    /// longer knows.
    var hash: Digest?
    /// The members that have acknowledged nothing in the term of `committed`, as far as this member knows. Nil unless its
    /// log ends before the index in the question. Release 0.2.0 does not send it.
    var absent: [NodeID]?

    /// Whether this member has the last committed entry of another one. Nil if nobody can tell.
    ///
    /// If two logs have one entry in common, they are the same up to it (paper figure 3).
    ///
    /// - Parameters:
    ///   - own: the chain hash after that entry.
    ///   - there: the term of the other one's entry at the index of `committed`; nil if it has none there, or no longer knows.
    ///   - node: the other one.
    func holds(_ entry: EntryID, hash own: Digest, there: Term?, of node: NodeID) -> Bool? {
        if term != 0 { return term == entry.term }
        if committed.index < entry.index {
            // Two committed entries at one index belong to two histories, and no leader of a later term lacks a committed entry.
            // If neither shows it, a member that lacks the entry and committed others without that node went on alone.
            let wentOn = committed.term > entry.term || absent?.contains(node) == true
            let hasParted = there.map { $0 != committed.term } ?? wentOn
            return hasParted ? false : nil
        }
        // This member's log no longer reaches back that far.
        if committed.term == entry.term { return true }
        return hash.map { $0 == own }
    }
}

extension Replica {
    /// The other members that have acknowledged nothing in a term or later, as far as this node knows.
    func absent(since term: Term) -> [NodeID] {
        raft.confState.members.filter { $0 != raft.id && memory[$0].entry.term < term }
    }
}
