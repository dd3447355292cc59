/// Finds out whether a quorum has all the writes that one member knows to be committed.
///
/// If a quorum has lost some writes, that member may be the only one that still has them. So its state is replaced only
/// if a quorum holds them, too, and not while nobody can tell.
package struct HistoryBallot: Sendable {
    /// What the words come to.
    package enum Verdict: Sendable, Hashable {
        /// A quorum holds everything: nothing would be lost with this member.
        case shared
        /// A quorum lacks something; these members, ascending.
        case parted([UInt64])
        /// Too few could tell.
        case unknown
    }

    private let members: Members
    private var holding: Set<UInt64>
    private var lacking: Set<UInt64> = []

    /// - Parameters:
    ///   - node: whose history is in question. It holds what it holds.
    ///   - members: the configuration as of that node.
    package init(on node: UInt64, members: Members) {
        self.members = members
        holding = [node]
    }

    /// Takes a member's word, the first of each.
    package mutating func add(holds: Bool, _ node: UInt64) {
        guard !holding.contains(node), !lacking.contains(node) else { return }
        if holds { holding.insert(node) } else { lacking.insert(node) }
    }

    package var verdict: Verdict {
        if members.isQuorum(lacking.sorted()) { return .parted(lacking.sorted()) }
        return members.isQuorum(holding.sorted()) ? .shared : .unknown
    }
}
