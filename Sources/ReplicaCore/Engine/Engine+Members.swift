package import RaftCore

// Changes of the members, and what a leader knows of them.
extension Engine {
    struct Changes {
        /// Committed changes that the state machine has not applied yet. It may still refuse them.
        var unapplied: [(index: LogIndex, change: ConfigurationChange)] = []
        /// Callers that wait for a change that this node proposed.
        var waiting: [(index: LogIndex, ticket: Ticket)] = []
        /// The entry after the last change that this node, as leader, saw applied: once it is applied too, the change's commit is durable on a quorum of
        /// the new members.
        var settling: LogIndex = 0
    }

    mutating func propose(_ change: ConfigurationChange, _ ticket: Ticket) {
        guard raft.role == .leader else { return fail(ticket, notLeader) }
        if let refusal { return fail(ticket, refusal) }
        switch tell(.proposeConfiguration(change)) {
        case .proposed(let index, _, _): changes.waiting.append((index, ticket))
        case .dropped(let refusal): fail(ticket, .dropped(refusal))
        default: preconditionFailure("a change by a leader was neither taken nor refused")
        }
        isTurnDue = true
    }

    /// Lets an applied change take effect in consensus, or not. Keeps (6).
    mutating func configured(_ outcome: ConfigurationOutcome) {
        if let place = changes.unapplied.firstIndex(where: { $0.index == outcome.index }) {
            let change = changes.unapplied.remove(at: place).change
            // A snapshot that is being installed brought its own members, and they are newer.
            if outcome.refusal == nil, outcome.index > raft.installing ?? 0 { take(change, outcome) }
        }
        guard let place = changes.waiting.firstIndex(where: { $0.index == outcome.index }) else { return }
        outputs.append(.answer(changes.waiting.remove(at: place).ticket, .configuration(outcome)))
    }

    private mutating func take(_ change: ConfigurationChange, _ outcome: ConfigurationOutcome) {
        var members: Members?
        if case .configured(let state) = tell(.configurationApplied(change)) { members = Members(state) }
        precondition(
            members == outcome.members,
            "after the change at \(outcome.index) consensus has the members \(String(describing: members)), the state machine "
                + "\(outcome.members)")
        guard !outcome.members.isJoint, raft.role == .leader else { return }
        // In an idle cluster nothing else would come after the change, its commit would be known in memory only, and after a crash the members that are
        // left would ask those that went for their votes. Keeps (5). Refused only where another node is about to lead: it begins with an empty entry
        // of its own.
        if case .proposed(let first, _, _) = tell(.propose([[]])) { changes.settling = first }
    }

    /// Whether a change of the members is in the log and not applied, or may be, or a crash could make its end unknown.
    package var isChanging: Bool {
        raft.hasUnappliedConfiguration || Members(raft.confState) != state.members || appliedIndex < changes.settling
            || hasCommittedNothing
    }

    /// Whether this is a leader before the first commit of its term. Until then it may be the only member that knows how the last change ended, and it
    /// may know so in memory only.
    private var hasCommittedNothing: Bool { raft.role == .leader && raft.term(at: raft.commitIndex) != raft.term }

    /// From now on, only committed entries count as acknowledged by this member, because it may have lost the others.
    mutating func connected(_ node: NodeID) {
        memory.learn(raft.acknowledged)
        tell(.progressForgotten(of: node))
        isTurnDue = true
    }

    /// Only the leader knows what the members have acknowledged, and only for its own term.
    mutating func remember(_ acknowledged: [(node: NodeID, entry: EntryID)], saidBy node: NodeID) {
        let term = raft.term
        guard node == raft.leader, acknowledged.allSatisfy({ $0.entry.term == term }) else { return }
        memory.learn(acknowledged)
    }

    mutating func heard(_ node: NodeID) { leadership.heardAt[node] = now }

    /// Which members answered a moment ago, and whose log is, but for what is on its way, the leader's. The leader is among both.
    ///
    /// - Parameter since: answers before it count for nothing.
    package func standing(since: UInt64 = 0) -> (answering: Set<NodeID>, caughtUp: Set<NodeID>) {
        let recent = max(since, now - min(now, settings.answerAge))
        var answering: Set<NodeID> = [raft.id]
        var caughtUp: Set<NodeID> = [raft.id]
        for follower in raft.followers where follower.id != raft.id {
            if let heard = leadership.heardAt[follower.id], heard >= recent, reachable.contains(follower.id) {
                answering.insert(follower.id)
            }
            if follower.state == .replicate, follower.match + settings.caughtUpEntries >= raft.lastIndex,
                follower.match > 0
            {
                caughtUp.insert(follower.id)
            }
        }
        return (answering, caughtUp)
    }

    /// Whether nobody can bring back what this node lost. It leads, so all voters together have no more than it has. Or the others went on without it,
    /// and the only members that have it keep it for an operator.
    package var hasLostForGood: Bool { raft.role == .leader || raft.hasLostOnly(to: memory.orphaned) }
}
