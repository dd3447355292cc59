// A member whose log was damaged has its term and its vote, but fewer entries than it had acknowledged.
//
// It begins a new log at the applied index. The others may have committed the missing entries only because this
// member had acknowledged them. So:
// 1. The member withholds its vote (`RaftStart.withholdsVotes`). Otherwise the others could elect a leader that
//    lacks committed entries. The member still appends entries and acknowledges them: what it acknowledges now is
//    true. A withheld vote counts only if every voter votes for the same candidate. That candidate then has the
//    newest of all logs that are left, so nobody could do better. Without this exception, a cluster whose disks were
//    all set back would never have a leader again. If there are learners, or only one voter, withheld votes never
//    count: the learners may know more.
// 2. The leader forgets what the member had acknowledged (`.progressForgotten`), and then confirms by a read
//    index that it leads. Every entry that any leader has committed, or will ever commit, by counting on the old
//    log is at or below this index.
// 3. Once the member holds everything through this index, durably and committed, it has its
//    vote again (`.votesAllowed`).
extension Raft {
    /// Takes what a member acknowledged back, and asks its log anew where it ends.
    mutating func forgetProgress(of node: NodeID) {
        guard role == .leader, node != id else { return }
        members.forgetProgress(of: node, lastIndex: log.lastIndex)
        // It would not campaign.
        if transferee == node { transferee = noNode }
    }

    /// Whether this replica may believe a commit index from a heartbeat. The leader derives that index from what it
    /// believes this member to hold. A disk that was set back may hold less, or other entries. If the log ends with an
    /// entry of this leader's term, it is a prefix of the leader's log (Log Matching, paper figure 3), and the index is
    /// right. For any other log, an append tells the commit index.
    func believes(commit: LogIndex) -> Bool { commit <= log.lastIndex && log.lastID.term == term }

    /// Takes no further part, and treats the whole log as committed: the others may have acknowledged any of these
    /// entries with this replica's help.
    mutating func part() {
        hasParted = true
        withholdsVotes = true
        if role != .follower { becomeFollower(term: term, leader: noNode) }
        log.advanceCommit(to: log.lastIndex)
    }

    /// Whether everything through `index` is here, durable and committed. Then a new log has every entry that was
    /// committed by counting on the damaged one.
    package func holds(committedThrough index: LogIndex) -> Bool {
        // Both indexes count a state snapshot before it is durable.
        log.incoming == nil && log.commit >= index && log.persistedThrough >= index
    }
}

extension Membership {
    /// Knows nothing of a member's log any more; answers to appends that left before count no more.
    mutating func forgetProgress(of node: NodeID, lastIndex: LogIndex) {
        guard let place = place(of: node) else { return }
        let old = progress[place]
        progress[place] = Progress(
            id: old.id, next: lastIndex + 1, inflights: inflights, isLearner: old.isLearner,
            recentActive: old.recentActive, session: sessions.next())
    }
}
