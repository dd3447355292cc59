internal import RaftCore
internal import ReplicaCore
internal import Storage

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

    /// Whether this member has the last committed entry of another one. Nil if nobody can tell.
    ///
    /// If two logs have one entry in common, they are the same up to it (paper figure 3).
    ///
    /// - Parameters:
    ///   - own: the chain hash after that entry.
    ///   - there: the term of the other one's entry at the index of `committed`; nil if it has none there, or no longer knows.
    func holds(_ entry: EntryID, hash own: Digest, there: Term?) -> Bool? {
        if term != 0 { return term == entry.term }
        if committed.index < entry.index {
            // Two committed entries at one index belong to two histories, and no leader of a later term lacks a committed entry.
            let hasParted = there.map { $0 != committed.term } ?? (committed.term > entry.term)
            return hasParted ? false : nil
        }
        // This member's log no longer reaches back that far.
        if committed.term == entry.term { return true }
        return hash.map { $0 == own }
    }
}

extension AppliedState {
    /// Whether other rows, which are at `state`, have all revisions of this state. Nil if they do not show that.
    func isContinued(by rows: RowStore, at state: AppliedState) throws(RowError) -> Bool? {
        if let isContinued = try isInFeed(of: rows, at: state) { return isContinued }
        guard index <= state.index else { return false }
        return try TermStarts(loading: rows).term(at: index, before: state).map { $0 == term }
    }

    private func isInFeed(of rows: RowStore, at state: AppliedState) throws(RowError) -> Bool? {
        // The cluster itself has undone revisions since then.
        if try SiteView(loading: rows).record.rewoundIndex > index { return nil }
        guard revision < state.revision else { return revision == state.revision && feedHash == state.feedHash }
        guard revision + 1 >= state.feedFloor else { return nil }
        let found = try FeedReader.hash(after: revision, rows: rows)
        return found == nil && revision < state.feedFloor ? nil : found == feedHash
    }
}
