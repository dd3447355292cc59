// Checks that a message must pass before a replica believes any part of it.
//
// A peer may be faulty, or the sender may be no peer at all. A message that no sound replica sends is refused here,
// before it reaches the term, the log or the disk. If a replica wrote down a term of 2^64 - 1, it could never start
// again.
extension Message {
    /// Every term and every index stays below this number: at a billion a second it would take 146 years to reach it.
    package static let numbersEnd: UInt64 = 1 << 62

    /// Why no sound replica sends this message; nil if one may send it. The texts contain no numbers, so that there are
    /// only a few different ones.
    package var flaw: String? {
        guard from != noNode else { return "it has no sender" }
        // Only requests to the leader have no term: their sender need not know who leads.
        guard (term == 0) == (kind == .propose || kind == .readIndex) else {
            return "a message of its kind cannot have this term"
        }
        guard max(term, logTerm, index, commit, rejectHint) < Self.numbersEnd else {
            return "it contains an impossible number"
        }
        guard term == 0 || logTerm <= term else { return "it names an entry of a later term than its own" }
        guard !reject || kind != .appendEntriesResponse || rejectHint <= index else {
            return "its hint lies behind the entry that it rejects"
        }
        if kind == .appendEntries, !continuesItself { return "its entries do not follow each other" }
        if let snapshot {
            guard snapshot.index > 0, snapshot.index < Self.numbersEnd, snapshot.term <= term else {
                return "it offers an impossible state snapshot"
            }
        }
        return nil
    }

    /// Whether the entries follow `index` and each other, and their terms neither fall nor exceed the sender's term.
    private var continuesItself: Bool {
        var last = EntryID(term: logTerm, index: index)
        for entry in entries {
            guard entry.index == last.index + 1, entry.term >= max(last.term, 1), entry.term <= term else {
                return false
            }
            last = entry.id
        }
        return last.index < Self.numbersEnd
    }
}

extension Raft {
    /// How far one member alone can raise this replica's term with one message: by 8,000 elections at the product's
    /// `termSpread`. It would take some ten thousand million such messages to reach the last term.
    static let termLeapMax: Term = 1 << 28
    /// The same limit for a replica that has no term yet, such as one that joins an old cluster.
    private static let firstTermMax: Term = 1 << 48

    /// Why a message from outside must not be believed; nil if it may be taken.
    package mutating func objection(to message: Message) -> String? {
        if let flaw = message.flaw { return flaw }
        if message.from == id, !message.kind.mayNameItsReceiver { return "it names its receiver as its sender" }
        if message.kind == .propose, !configuration.forwardsProposals { return "members do not forward proposals" }
        guard message.entries.allSatisfy({ $0.data.count <= configuration.entryBytesMax }) else {
            return "an entry in it is larger than the log accepts"
        }
        guard believes(term: message.term, of: message.from) else {
            return "its term is too far ahead, and no majority has confirmed it"
        }
        return nil
    }

    /// Whether this replica may enter a term that a member states. One member can raise the term only by a limited
    /// number of elections: at the last term, no candidate could be elected any more. A replica that was away while the
    /// term rose further believes a majority.
    mutating func believes(term stated: Term, of node: NodeID) -> Bool {
        guard stated > term, stated - term > (term == 0 ? Self.firstTermMax : Self.termLeapMax) else {
            // Whoever names an ordinary term again takes an earlier claim back.
            if !farTerms.isEmpty { farTerms.removeAll { $0.node == node } }
            return true
        }
        guard members.isVoter(node) else { return false }
        farTerms.removeAll { $0.node == node }
        farTerms.append((node, stated))
        let farTerms = farTerms
        let common = Quorum.committed(members.voters, members.votersOutgoing) { voter in
            farTerms.first { $0.node == voter }?.term
        }
        return common > term && stated <= common + Self.termLeapMax
    }
}

extension Message.Kind {
    /// Whether `from` may be the receiver itself.
    fileprivate var mayNameItsReceiver: Bool {
        switch self {
        // A replica answers itself once a write is durable.
        case .appendEntriesResponse, .requestVoteResponse, .requestPreVoteResponse: true
        // `from` is the target. A transfer to the leader itself calls off one that is under way.
        case .transferLeadership: true
        // A member that no longer leads passes a request on, perhaps back to the one that sent it.
        case .propose, .readIndex: true
        default: false
        }
    }
}
