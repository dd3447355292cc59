internal import Logging
internal import NIOCore
internal import Primitives
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

// How a node compares its history with those of the other members. The numbers refer to the invariants of `NodeOrphans`.
extension NodeOrphans {
    /// Asks again while too few members can tell, as after a start.
    func judgePatiently() async -> HistoryBallot.Verdict {
        let deadline = NIODeadline.now() + Self.patience
        var pause = RetryPause()
        while true {
            let verdict = await judge()
            guard verdict == .unknown, .now() < deadline, !Task.isCancelled else { return verdict }
            await pause.wait(until: deadline)
        }
    }

    /// Asks the others whether they have what is committed here. If a quorum of them lacks something, marks this node.
    func judge() async -> HistoryBallot.Verdict {
        guard objection == nil else { return .parted([]) }
        guard await hasReplayed(within: .seconds(1)) else { return .unknown }
        let own = state.now.applied
        var words: [NodeID: Bool] = [:]
        var verdict = await ballot(among: state.now.members, on: own, words: &words)
        if verdict == .unknown, let dissenter = words.first(where: { !$0.value })?.key,
            let present = await members(at: dissenter)
        {
            // The others may have replaced members since. Keeps (1): the dissenter could name itself alone.
            let second = await ballot(among: present, on: own, words: &words)
            if case .parted(let lacking) = second, lacking.count > 1 { verdict = second }
        }
        // Keeps (1).
        guard case .parted(let lacking) = verdict, let other = lacking.first else {
            logger.notice("This node found no quorum that lacks its writes.", metadata: ["words": "\(verdict)"])
            return verdict
        }
        let common = await lastCommon(with: other, own)
        await part(
            RepairMark(
                .history,
                "it has committed writes after revision \(common) that nodes \(lacking) lack, because they went on "
                    + "without it",
                milliseconds: WallClock.milliseconds, revision: common))
        return verdict
    }

    /// Asks the members that have not said yet whether they have what is applied here, and counts the answers.
    private func ballot(among members: Members, on own: AppliedState, words: inout [NodeID: Bool]) async
        -> HistoryBallot.Verdict
    {
        var ballot = HistoryBallot(on: node, members: members)
        for other in members.everyone where other != node {
            if words[other] == nil { words[other] = await holds(other, own) }
            if let holds = words[other] { ballot.add(holds: holds, other) }
        }
        return ballot.verdict
    }

    /// Whether another member has everything that led to a state. Nil if it does not answer, or nobody can tell.
    func holds(_ other: NodeID, _ end: AppliedState) async -> Bool? {
        guard let position = await position(of: other, at: end.index, end.revision) else { return nil }
        let there = await term(at: position.committed.index)
        return position.holds(EntryID(term: end.term, index: end.index), hash: end.feedHash, there: there)
    }

    /// Returns the term of the entry at an index, even after a compaction. Returns nil if the term is unknown.
    func term(at index: LogIndex) async -> Term? {
        if let term = await onLoop({ $0.raft.term(at: index) }) { return term }
        let now = state.now.replicated
        return now.terms.term(at: index, before: now.applied)
    }

    /// Asks another node for the members, and dials them at the addresses that it names. This node's addresses may be
    /// wrong, because the others may have lost a change of address.
    private func members(at other: NodeID) async -> Members? {
        guard case .success(let report) = await ask(other, ClusterRequests.members, Nothing()) else { return nil }
        await onLoop { [peers] _ in
            for member in report.addresses {
                if let endpoint = Endpoint(member.endpoint) { peers.follow(member.node, to: endpoint) }
            }
        }
        return report.members
    }

    private func part(_ mark: RepairMark) async {
        await LaneThread.run("hf-quarantine") { [quarantine] in quarantine.enter(mark) }
        await onLoop { [recollection] replica in
            // Entries that this node did not know to be committed count as well.
            replica.take(.part)
            recollection.tellAll()
        }
    }

    private func position(of other: NodeID, at index: LogIndex, _ revision: Revision) async -> HistoryPosition? {
        try? await ask(other, NodeRequests.position, FeedPlace(revision: revision, index: index)).get()
    }

    /// The last revision that the other member is proven to have too; 0 if the feeds no longer show one. If two histories
    /// agree after one revision, they agree before it.
    private func lastCommon(with other: NodeID, _ own: AppliedState) async -> Revision {
        // The logs may differ only in entries that made no revision.
        if await position(of: other, at: 0, own.revision)?.hash == own.feedHash { return own.revision }
        var (low, high) = (own.feedFloor == 0 ? 0 : own.feedFloor - 1, own.revision)
        var proven: Revision = 0
        while low + 1 < high {
            let middle = low + (high - low) / 2
            let found = await read { rows throws(RowError) -> (Revision, Digest)? in
                guard let revision = try FeedReader.first(from: middle, rows: rows) else { return nil }
                return try FeedReader.hash(after: revision, rows: rows).map { (revision, $0) }
            }
            // There is no revision between the middle and the upper end.
            guard case .some(.some(let (revision, hash))) = found, revision < high else {
                high = middle
                continue
            }
            guard let position = await position(of: other, at: 0, revision) else { break }
            if position.hash == hash { proven = revision }
            // If the other member no longer knows a revision, only later ones can prove anything.
            if position.hash ?? hash == hash { low = revision } else { high = middle }
        }
        return proven
    }

    /// What this node has at a log index and after a revision.
    func position(at index: LogIndex, _ revision: Revision, deadline: NIODeadline) async -> HistoryPosition {
        let committed = await onLoop { replica in
            EntryID(term: replica.raft.term(at: replica.raft.commitIndex) ?? 0, index: replica.raft.commitIndex)
        }
        let term = index <= committed.index ? await term(at: index) : nil
        var position = HistoryPosition(term: term ?? 0, committed: committed, hash: nil)
        // An entry that is committed but not yet applied makes no difference.
        if !quarantine.isOn, position.committed.index >= index,
            await isApplied(index, deadline: min(deadline, .now() + .seconds(1)))
        {
            let own = state.now.applied
            let found = await read { rows throws(RowError) -> Digest? in
                if revision == own.revision { return own.feedHash }
                if revision > own.revision { return .zero }
                return revision < own.feedFloor
                    ? nil : try FeedReader.hash(after: revision, rows: rows) ?? .zero
            }
            if case .some(let hash) = found { position.hash = hash }
        }
        // Once an operator has exported or dropped this node's orphans, the other members may go on without them.
        let isSettled = mark == nil && objection != nil
        return isSettled ? HistoryPosition(term: 0, committed: EntryID(term: 0, index: 0), hash: nil) : position
    }
}
