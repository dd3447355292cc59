/// Decides whose history is right, by what the members say about the feed at one revision.
///
/// The chain hash after a revision covers everything before it, so members that agree at one revision have the same
/// history. A quorum is right, because a quorum acknowledged the history. One against one decides nothing.
package struct FeedBallot: Sendable {
    /// What the words come to.
    package enum Verdict: Sendable, Hashable {
        /// No two words differ.
        case agreed
        /// A quorum gave `right`; these members, ascending, gave something else.
        case odd([UInt64], right: Digest)
        /// Words differ and none has a quorum: an alarm, never a choice.
        case tied
    }

    /// The configuration as of the one who counts.
    package var members: Members
    private var words: [(node: UInt64, hash: Digest)] = []

    /// No words yet.
    package init(members: Members) { self.members = members }

    /// Counts a member's answer: its chain hash after the revision. The hash is `.zero` if the member never made that revision. Only the first answer of
    /// each member counts, and other nodes have no say.
    package mutating func add(_ hash: Digest, of node: UInt64) {
        guard members.contains(node), !words.contains(where: { $0.node == node }) else { return }
        words.append((node, hash))
    }

    /// How many words were given.
    package var count: Int { words.count }

    package var verdict: Verdict {
        guard let first = words.first else { return .agreed }
        if words.allSatisfy({ $0.hash == first.hash }) { return .agreed }
        for candidate in words where candidate.hash != .zero {
            let nodes = words.filter { $0.hash == candidate.hash }.map(\.node)
            guard members.isQuorum(nodes) else { continue }
            return .odd(words.filter { $0.hash != candidate.hash }.map(\.node).sorted(), right: candidate.hash)
        }
        return .tied
    }
}
