package import RaftCore

// Who leads, and when this node hands over.
extension Engine {
    struct Leading {
        /// A transfer that somebody waits for.
        struct Transfer {
            var target: NodeID
            var deadline: UInt64
            var ticket: Ticket
        }

        var transfer: Transfer?
        var diskWatch: DiskWatch
        var preference = LeaderPreference()
        /// When each member last answered this leader.
        var heardAt: [NodeID: UInt64] = [:]

        init(electionTicks: Int) { diskWatch = DiskWatch(electionTicks: electionTicks) }
    }

    mutating func leadershipChanged(_ now: Leadership) {
        if now.role != .leader { failCommands(.unknown(.leaderChanged)) }
        // In the middle of a turn's effects: the reads are asked for again in the next one.
        retryReads()
        settleTransfer()
        isTurnDue = true
        outputs.append(.leadership(now))
    }

    /// A member cannot be reached. Where its process has ended, nobody waits for a leader that is gone.
    mutating func lost(_ node: NodeID, isGone: Bool) {
        unreachable(node)
        if isGone, raft.leader == node, raft.role != .leader { tell(.forgetLeader) }
        isTurnDue = true
    }

    /// The last message to a member did not arrive, or its connection is gone: what it was to fetch must be offered again.
    mutating func unreachable(_ node: NodeID) {
        tell(.unreachable(node))
        if raft.progress(of: node)?.state == .snapshot { tell(.snapshotReported(node, succeeded: false)) }
    }

    // MARK: Transfers that were asked for

    /// Hands leadership to `node`; answered once it leads, or with a failure after two election timeouts.
    mutating func transfer(to node: NodeID, _ ticket: Ticket) {
        guard raft.role == .leader else { return fail(ticket, notLeader) }
        guard raft.confState.voters.contains(node) else { return fail(ticket, .notVoter(node)) }
        guard node != raft.id else { return outputs.append(.answer(ticket, .done)) }
        if case .dropped(let refusal) = tell(.transferLeadership(to: node)) { return fail(ticket, .dropped(refusal)) }
        if let before = leadership.transfer { endTransfer(.overtaken(before.target)) }
        leadership.transfer = Leading.Transfer(target: node, deadline: now + settings.transferPatience, ticket: ticket)
        isTurnDue = true
    }

    /// Answers a transfer that has succeeded, or whose time is over.
    mutating func settleTransfer() {
        guard let waiting = leadership.transfer else { return }
        if raft.leader == waiting.target {
            leadership.transfer = nil
            outputs.append(.answer(waiting.ticket, .done))
        } else if now >= waiting.deadline {
            endTransfer(.notTaken(by: waiting.target))
        }
    }

    mutating func endTransfer(_ failure: Failure) {
        guard let waiting = leadership.transfer else { return }
        leadership.transfer = nil
        fail(waiting.ticket, failure)
    }

    // MARK: A leader that should not lead

    /// The log or the rows have failed. Nothing can be acknowledged any more: callers hear it now, and a leader hands over instead of holding the
    /// cluster up until its process ends. Keeps (10).
    mutating func fail() {
        guard !condition.hasFailed else { return }
        condition.hasFailed = true
        failCommands(.unknown(.failed))
        failReads(.failed)
        yieldLeadership()
        isTurnDue = true
    }

    /// The rows here are not to be relied on: nothing is answered from them any more, and a leader hands over. Whatever was proposed here may have been
    /// applied wrongly, so its callers learn only that its outcome is unknown. Keeps (10).
    mutating func quarantine(_ isOn: Bool) {
        condition.isQuarantined = isOn
        guard isOn else { return }
        failCommands(.unknown(.quarantined))
        failReads(.quarantined)
        yieldLeadership()
        isTurnDue = true
    }

    /// A leader whose disk has failed, or stalls for longer than any election timeout, hands over.
    mutating func watchDisk(_ wait: UInt64) {
        let isStalled = leadership.diskWatch.tick(waitingSince: wait)
        if condition.hasFailed || condition.isQuarantined || isStalled { yieldLeadership() }
    }

    /// Lets the best follower take over, without waiting for it.
    private mutating func yieldLeadership() {
        guard raft.role == .leader, raft.transferee == noNode, let successor else { return }
        tell(.transferLeadership(to: successor))
    }

    /// The voter that would take over best: reachable, with a log that is not far behind, complete, and with the longest log.
    package var successor: NodeID? {
        let voters = raft.confState.voters
        let able = raft.followers.filter {
            $0.id != raft.id && voters.contains($0.id) && reachable.contains($0.id)
        }
        let longest = able.map(\.match).max() ?? 0
        let near = able.filter { $0.match + settings.caughtUpEntries >= longest && state.isComplete($0.id) }
        return (near.isEmpty ? able : near).max { $0.match < $1.match }?.id
    }

    /// A new leader that is not complete looks for one that is.
    mutating func preferComplete(_ lacksChunks: Bool?) {
        let leads = raft.role == .leader && raft.term(at: raft.commitIndex) == raft.term && raft.transferee == noNode
        guard leadership.preference.wantsAnother(term: leads ? raft.term : nil, lacks: lacksChunks, now: now) else {
            return
        }
        let (answering, caughtUp) = standing()
        let able = raft.confState.voters.first {
            $0 != raft.id && answering.contains($0) && caughtUp.contains($0) && state.isComplete($0)
        }
        guard let able else { return }
        leadership.preference.settle()
        outputs.append(.note(.prefers(able)))
        tell(.transferLeadership(to: able))
        isTurnDue = true
    }
}
