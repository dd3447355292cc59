// What a replica does that has just started, and needs to hear what the others remember of it.
//
// Somebody can set a disk back, for example by restoring a snapshot of the machine. The node then holds less than it
// acknowledged, and has forgotten votes. The disk itself does not show this, but the other members know. So:
// 1. Every member remembers what each other one said and held (`MemberMemory`).
// 2. When a connection to a member begins, the member is first told what the other one remembers of it. Whoever
//    tells it also forgets what it acknowledged beyond that (`.progressForgotten`): none of that was committed, and
//    the member may have lost it.
// 3. A replica that has just started neither votes nor campaigns until every other voter has told it, or
//    `RaftStart.recallTicks` are over. So what a candidate remembers always arrives before its request for a vote, and
//    as a rule what slower nodes remember does, too. The replica gives no vote in a term that one of them was in by
//    then: if it has forgotten a vote, the candidate that got the vote was in that term.
// 4. A replica that holds less than somebody remembers withholds its vote. It is repaired like one whose log was
//    damaged (`Raft+Amnesia.swift`).
// 5. Each member's word counts once while the replica runs, because a disk is set back only while its node is down. So
//    once the real member has spoken, nobody who pretends to be that member can take this replica's vote away.
// If no member that remembers can be reached, nobody notices the loss.
extension Raft {
    /// Whether this replica still waits for others to say what they remember of it.
    package var isRecalling: Bool { !unheard.isEmpty }

    /// Whether every other voter has told this replica since its start what it remembers. Voters in `silent`, which
    /// do not answer, are left out.
    package func hasHeard(allBut silent: Set<NodeID>) -> Bool {
        members.allVoters.allSatisfy { $0 == id || told.contains($0) || silent.contains($0) }
    }

    /// A member says what it remembers of this replica, and which term the member is in.
    mutating func recall(_ remembered: Remembered, by node: NodeID, in stated: Term) -> DropReason? {
        let newest = max(stated, remembered.term, remembered.entry.term)
        guard max(newest, remembered.entry.index) < Message.numbersEnd, believes(term: newest, of: node) else {
            return .impossible("it claims to remember something impossible")
        }
        guard told.insert(node).inserted else { return nil }
        // While this replica waits for the member, its word can only be about earlier lives. Later, the term
        // may have risen since the start.
        let isAwaited = unheard.contains(node)
        let hasLost = remembered.term > (isAwaited ? startTerm : term) || remembered.entry > log.lastID
        if hasLost {
            rememberMore.insert(node)
            admitLoss(remembered)
        }
        if isAwaited || hasLost {
            if newest > term { becomeFollower(term: newest, leader: noNode) }
            // In any term up to this one, this replica may have given a vote that its disk has forgotten.
            if newest == term { spendVote() }
        }
        stopWaiting { $0 == node }
        return nil
    }

    /// This replica holds less than it acknowledged. Its vote counts again once the others have repaired it. This
    /// happens at most once while it runs.
    mutating func admitLoss(_ remembered: Remembered?) {
        guard !withholdsVotes, !isRepaired else { return }
        withholdsVotes = true
        if role != .follower { becomeFollower(term: term, leader: noNode) }
        spendVote()
        requests.append(.setBack(remembered))
    }

    /// Whether only members in `parted` remember what this replica lost. A quorum has then gone on without the lost
    /// entries, and no election can bring them back. The answer is no until every other voter has told what it knows.
    package func hasLostOnly(to parted: Set<NodeID>) -> Bool {
        !rememberMore.isEmpty && rememberMore.isSubset(of: parted)
            && members.allVoters.allSatisfy { $0 == id || told.contains($0) }
    }

    /// Gives no vote in this term any more. A vote for itself without a campaign helps nobody.
    private mutating func spendVote() {
        if vote == noNode { vote = id }
    }

    /// Waits for some voters no longer. Requests for a vote that came meanwhile are answered when it waits for nobody.
    mutating func stopWaiting(for isOver: (NodeID) -> Bool) {
        guard isRecalling else { return }
        unheard.removeAll(where: isOver)
        guard unheard.isEmpty else { return }
        let held = heldRequests
        heldRequests = []
        for request in held { _ = receive(request) }
    }

    /// Keeps a request for a vote until this replica knows what its vote is worth; the newest of each candidate.
    mutating func hold(_ request: Message) {
        heldRequests.removeAll { $0.from == request.from }
        heldRequests.append(request)
    }
}
