internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Answers questions about the integrity of this node's state, off the control loop.
final class IntegrityService: Sendable {
    private let identity: NodeIdentity
    private let commands: any CommandPlane
    private let replica: Replica
    private let peers: IntegrityPeers
    private let quarantine: Quarantine
    private let rebuilding: Rebuild
    private let scrub: Scrub
    private let figures: NodeFigures
    private let logger: Logger
    private let isLooking = Atomic<Bool>(false)

    init(
        identity: NodeIdentity, commands: any CommandPlane, replica: Replica, peers: IntegrityPeers,
        quarantine: Quarantine, rebuild: Rebuild, scrub: Scrub, figures: NodeFigures, logger: Logger
    ) {
        self.identity = identity
        self.commands = commands
        self.replica = replica
        self.peers = peers
        self.quarantine = quarantine
        rebuilding = rebuild
        self.scrub = scrub
        self.figures = figures
        self.logger = logger
    }

    /// Fetches the rows of this node anew. Returns once it serves again.
    func rebuild() async throws(HoldfastError) { try await rebuilding.run() }

    /// Begins to read everything that this node keeps at rest.
    func beginScrub() { scrub.begin() }

    /// What the last scrub found, or the one under way so far.
    var scrubReport: ScrubReport { scrub.report }

    /// This node's word on the feed. Zero: what made the revision is applied here, and the revision is not there. Nil: there is nothing to
    /// compare, because the revision is compacted here or the rows are quarantined already.
    func feedHash(
        after revision: Revision, appliedAtLeast index: LogIndex, deadline: NIODeadline
    ) async throws(HoldfastError) -> Digest? {
        guard !quarantine.isOn else { return nil }
        try await commands.waitApplied(index, deadline: deadline)
        return try await completed { complete in
            replica.readLane.submit { view, fault in
                if let fault { return complete(.failure(fault)) }
                do throws(RowError) {
                    complete(.success(try Self.feedHash(after: revision, index, in: view)))
                } catch {
                    complete(.failure(HoldfastError(error)))
                }
            }
        }
    }

    private static func feedHash(
        after revision: Revision, _ index: LogIndex, in view: borrowing ReadView
    ) throws(RowError) -> Digest? {
        let state = view.state
        // After a rewind the revision may be another one, or none.
        if state.index > index, try SiteView(loading: view.rows).record.rewoundIndex > index { return nil }
        if state.revision == revision { return state.feedHash }
        // At the same index there is no other revision.
        if state.index == index || state.revision < revision { return .zero }
        guard revision >= state.feedFloor else { return nil }
        return try FeedReader.hash(after: revision, rows: view.rows) ?? .zero
    }

    /// Another node says that this node's history differs from that of a quorum. One node alone cannot put this node
    /// into quarantine, so this node asks the others itself.
    func askMembers(at revision: Revision, appliedAtLeast index: LogIndex) {
        guard isLooking.compareExchange(expected: false, desired: true, ordering: .acquiring).exchanged else { return }
        Task {
            do throws(HoldfastError) {
                try await compare(at: revision, appliedAtLeast: index)
            } catch {
                // If it is true, the other node will say it again.
                logger.notice(
                    "This node could not compare its history with the others.", metadata: ["reason": "\(error.message)"]
                )
            }
            isLooking.store(false, ordering: .releasing)
        }
    }

    /// Quarantines this node if a quorum of the members has the same hash, and this node has another one.
    private func compare(at revision: Revision, appliedAtLeast index: LogIndex) async throws(HoldfastError) {
        let members = commands.members
        var ballot = FeedBallot(members: members)
        let others = members.everyone.filter { $0 != identity.node }
        for (node, hash) in await peers.hashes(after: revision, appliedAtLeast: index, of: others, logger) {
            ballot.add(hash, of: node)
        }
        // The others answered with what they had applied. After this barrier, this node has applied as much. So if it
        // still lacks the revision, it really lacks it, and is not just behind.
        let deadline = NIODeadline.now() + IntegrityPeers.patience
        try await replica.barrier(deadline: deadline)
        guard let own = try await feedHash(after: revision, appliedAtLeast: index, deadline: deadline) else { return }
        ballot.add(own, of: identity.node)
        figures.feedChecks.increment()
        guard case .odd(let nodes, let right) = ballot.verdict, nodes.contains(identity.node) else { return }
        await quarantine.enterDiffering(at: revision, own: own, right: right)
    }
}
