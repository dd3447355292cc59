internal import RaftCore
internal import ReplicaCore
internal import Storage

// A quorum is lost for good, and an operator makes a new cluster of what one survivor has: `holdfast cluster recover`.
extension World {
    /// Loses every node but one and recovers the cluster from this one; false where the cluster is not ready for it.
    func recover(_ own: inout Dice) -> Bool {
        guard branch < 3, nodes.count < 14 else { return false }
        let survivors = nodes.filter { node in
            guard node.isSound, newestMembers.contains(node.id), let process = node.process else { return false }
            return process.applier.featureVersion == FeatureVersion.known && process.applier.lineage != nil
                && process.raft.installing == nil
        }
        guard let last = survivors.min(by: { $0.durable.last < $1.durable.last }) else {
            nameCluster()
            return false
        }
        // As a rule the one that has least: then writes are lost that were acknowledged.
        let survivor = own.chance(perMille: 700) ? last : own.pick(survivors)
        for node in nodes where node.id != survivor.id && !node.isGone { lose(node) }
        crash(survivor, restartAfter: nil)
        do {
            if let backup = bucket?.backup, own.chance(perMille: 500) { try restore(survivor, from: backup) }
            try refound(survivor)
            try inheritBucket(survivor)
        } catch {
            fail("node \(survivor.id) cannot be recovered: \(error)")
        }
        // Until then nothing that the lost nodes have said is on its way any more.
        survivor.isSetBack = true
        schedule(.start(survivor.id, survivor.life), after: own.between(6_000_000, 9_000_000))
        return true
    }

    /// Gives a node these rows, and an empty log behind them.
    func replaceDisk(of node: SimulatedNode, with rows: SimulatedRows) throws {
        let state = try AppliedState(loading: rows)
        (node.disk, node.durable, node.durableRows, node.inFlight) = (
            SimulatedDisk(), DurableLog(), rows, (.max, false)
        )
        try LogStore.format(
            directory: "", identity: node.id, options: logOptions(node),
            after: EntryID(term: state.term, index: state.index), hardState: HardState(term: state.term))
        node.disk.complete()
        node.durable.reset(to: state.index, state.term)
        node.durable.wrote(HardState(term: state.term), [])
    }

    /// Every cluster of the product raises its features and names its history soon after the first start.
    private func nameCluster() {
        guard let leader = leaderOfAll else { return }
        for command in [Command.raiseFeatures(to: FeatureVersion.known), .lineage(Lineage(0x11, 1))] {
            leader.propose(Envelope(time: 0, command: command).encoded(), .nobody)
        }
    }

    /// Applies all of the survivor's log, and makes of its rows those of a new cluster; the log begins anew behind them.
    private func refound(_ node: SimulatedNode) throws {
        let (log, recovered) = try LogStore.open(directory: "", options: logOptions(node))
        node.disk.complete()
        checkRestart(node, recovered, log)
        var rows = node.durableRows
        var applier = try Applier(loading: rows)
        var needsReset = false
        let start = try RaftStart(
            recovered, applied: EntryID(term: applier.state.term, index: applier.state.index),
            configuration: applier.members.confState, log: log, needsReset: &needsReset)
        branch += 1
        let lineage = Lineage(0x11, branch + 1)
        let gap = try applier.applySurvivingLog(
            committed: start.hardState.commit, last: needsReset ? 0 : recovered.lastIndex, lineage: lineage
        ) {
            try log.read(from: $0.lowerBound, to: $0.upperBound, bytesMax: 1 << 20).map { CommittedEntry($0) }
        } apply: { applier, entries in
            _ = try rows.apply(entries, with: &applier)
        }
        recoveredThrough.append(gap?.after ?? applier.state.revision)
        var batch = WriteBatch()
        try Applier.refound(
            as: node.id, at: "node-\(node.id)", lineage: lineage, leaps: gap == nil, rows: rows, into: &batch)
        try rows.write(batch)
        let state = applier.state
        _ = try log.carryOut([.reset(sequence: 0, index: state.index, term: state.term)])
        try log.settle()
        node.disk.complete()
        node.durable.reset(to: state.index, state.term)
        node.durableRows = rows
        node.memory = MemberMemory()
        node.copy = nil
        try checks.refound(node.id, at: state, rows)
        note { "the cluster goes on with node \(node.id) alone, from revision \(state.revision)" }
    }
}
