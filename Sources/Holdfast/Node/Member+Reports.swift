internal import Primitives
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

// What the threads, the engine and the repair report to the member.
extension Member {
    // MARK: On the apply thread

    /// A group is in the rows.
    func applied(_ group: AppliedGroup) {
        let output = group.output
        let before = state.now.replicated
        let now = group.state
        if now.featureVersion > seal.known, now.featureVersion > before.featureVersion {
            fault.report(
                HoldfastError(
                    .incompatible,
                    "The cluster uses feature version \(now.featureVersion), and this node knows "
                        + "\(seal.known). Start this node with the release that the others run."))
        }
        if now.lineage != before.lineage { record(now.lineage) }
        if now.trust?.version != before.trust?.version || now.roster.index != before.roster.index
            || now.site.trust != before.site.trust
        {
            keyring.take(now)
        }
        // Completeness hears of a publish before its index shows, and finds all the rest.
        var facts = now
        (facts.applied, facts.uploads) = (before.applied, before.uploads)
        state.update { [facts] in $0.take(facts) }
        chunks.applied(output, now)
        service.parts.abuse.applied(output)
        service.parts.abuse.changed(from: before.access, to: now.access)
        state.update { $0.take(now) }
        if now.site.peer != before.site.peer { site.gate.review(state) }
        for (name, entry) in output.modelLog {
            // What a restart repeats from the log is no news.
            let isRepeated = (output.outcomes.last?.index ?? now.applied.index) <= state.now.startIndex
            logger.log(
                level: isRepeated ? .debug : .info, "\(entry.sentence(of: name))",
                metadata: ["revision": "\(entry.revision)"])
        }
        let applied = Engine.Applied(
            state: now, outcomes: output.outcomes, configurations: output.configurations)
        let (hasRewound, changes) = (output.rewound != nil, output.keys)
        let fence = now.site == before.site ? nil : state.now.fenceOfRevisions
        inbox.post { member in
            if !applied.configurations.isEmpty { member.configured(applied.configurations) }
            if now.featureVersion > before.featureVersion { member.rose(to: now.featureVersion) }
            member.replica.take(.applied(applied))
            if hasRewound { member.watches.rewound(to: now.applied.revision) }
            member.watches.applied(now.applied.revision, changes: changes)
            if let fence { member.watches.fenced(fence) }
        }
    }

    /// A token has lost rights.
    func withdrew(_ access: AccessTable) {
        let before = state.now.replicated.access
        state.update { $0.take(access) }
        service.parts.abuse.changed(from: before, to: access)
        inbox.post { $0.watches.endForbidden() }
    }

    /// The rows of a state snapshot are in force, durably.
    func installed(_ snapshot: ReplicatedState) {
        show(snapshot)
        inbox.post { member in
            member.configured()
            member.replica.take(.installed(snapshot))
            member.watches.applied(snapshot.applied.revision, changes: nil)
            if let fence = member.state.now.fenceOfRevisions { member.watches.fenced(fence) }
        }
        // Whoever sent the rows is sound: these are, too, and checkpoints of those before are not.
        if quarantine.isOn {
            shelf.forgetAll()
            quarantine.leaveReporting()
        }
    }

    /// Rows that were fetched anew, and say the same, are in force.
    func rebuilt(_ rows: ReplicatedState) {
        parts.events.note(
            kind: "rebuild", "Node \(parts.identity.node) has copied its database from another node.",
            reasons: state.now.quarantine.map { ["It was quarantined: \($0)."] } ?? [],
            isAutomatic: stores.directory.quarantineMark?.cause == .rows)
        show(rows)
        inbox.post { $0.replica.take(.rebuilt(rows)) }
        shelf.forgetAll()
        quarantine.leaveReporting()
    }

    /// A pass over rows that nothing can read any more has ended. Views of them keep them on the disk.
    func swept() {
        replica.readLane.release { [replica, space] in replica.scanLane.release { space.historyDropped() } }
    }

    /// The rows can take no more.
    func applyFailed(_ error: HoldfastError) {
        // The next start fetches the rows anew before it serves.
        if error.code == .corrupted { _ = MemberStores.doubt(stores.directory, error.message) }
        fault.report(error)
    }

    /// Other rows are in force: everyone who keeps something of the rows before learns what these say.
    private func show(_ snapshot: ReplicatedState) {
        record(snapshot.lineage)
        keyring.take(snapshot)
        // Completeness hears of what was published before its index shows. It must already find that this node is a member,
        // or it tells nobody, and a new node never gets its vote.
        var facts = snapshot
        (facts.applied, facts.uploads) = (state.now.applied, state.now.replicated.uploads)
        state.update { [facts] in $0.take(facts) }
        chunks.installed()
        state.update { values in
            values.take(snapshot)
            // The log that there was at the start is no more: what of it was committed is in the state.
            values.startIndex = min(values.startIndex, snapshot.applied.index)
        }
        site.gate.review(state)
        // Lets the view of the rows before go, so that they are closed and removed.
        replica.readLane.submit { _, _ in }
        replica.scanLane.submit { _, _ in }
    }

    private func record(_ lineage: Lineage?) {
        guard let lineage else { return }
        do throws(DirectoryError) {
            try stores.directory.recordLineage(lineage)
        } catch {
            fault.report(HoldfastError(.incompatible, error.message))
        }
    }

    // MARK: On the control loop

    /// Role, leader or term changed. The first leader of a new cluster names its lineage.
    func leadershipChanged(_ leadership: Leadership) {
        state.update { $0.leadership = leadership }
        raiser.check()
        logger.info(
            "\(leadership.sentence(of: replica.raft.id))", metadata: ["term": "\(leadership.term)"])
        guard leadership.role == .leader else { return }
        parts.events.note(kind: "leader", "Node \(leadership.leader) is the leader, in term \(leadership.term).")
        guard state.now.lineage == nil else { return }
        Task { [state, router, raiser, logger] in
            // Whoever waits for the lineage of a new cluster then also finds its feature version.
            await raiser.attemptEnded()
            let lineage = Lineage(UInt64.random(in: 1...(.max)), UInt64.random(in: 0...(.max)))
            var pause = RetryPause()
            // If another node leads now, it names a lineage itself.
            while state.now.lineage == nil, state.now.leadership.role == .leader, !state.now.isStopped {
                do throws(HoldfastError) {
                    _ = try await router.proposeHere(.lineage(lineage), deadline: .now() + .seconds(10))
                } catch {
                    logger.debug("The leader could not set the cluster ID yet.", metadata: ["reason": "\(error)"])
                }
                await pause.wait()
            }
        }
    }

    /// The leader's log contradicts an entry that is committed here.
    func contradicted(_ entry: EntryID, by leader: NodeID) { orphans.contradicted(entry, by: leader) }

    /// The other members have noticed that somebody put an older copy of this node's disk back. The node has its vote
    /// again once they have repaired it.
    func wasSetBack(_ remembered: Remembered?) {
        let found =
            if let remembered {
                "other members remember that this node was in term \(remembered.term) and had entry "
                    + "\(remembered.entry.index) of term \(remembered.entry.term), which it now lacks: an older copy of "
                    + "its disk was put back"
            } else {
                "a copy of this node has had its place, and may have acknowledged writes that this node lacks"
            }
        logger.critical(
            "This node runs on an older copy of its disk. It does not vote until the other nodes have repaired it.",
            metadata: ["found": "\(found)", "last-index": "\(replica.raft.lastIndex)"])
        state.update { $0.hasNoVote = true }
        let mark = RepairMark(.log, found, milliseconds: WallClock.milliseconds)
        jobs.start([logRepair(marking: mark)])
    }

    /// Some configuration entries were applied.
    private func configured(_ outcomes: [ConfigurationOutcome]) {
        for outcome in outcomes {
            if let refusal = outcome.refusal {
                replica.figures.configurationsRefused.increment()
                logger.notice(
                    "A change of the members had no effect.",
                    metadata: ["index": "\(outcome.index)", "reason": "\(refusal.message)"])
            } else {
                replica.figures.configurations.increment()
                logger.notice(
                    "The members of the cluster have changed.",
                    metadata: [
                        "index": "\(outcome.index)", "voters": "\(outcome.members.voters)",
                        "learners": "\(outcome.members.learners)",
                    ])
            }
        }
        configured()
    }

    /// Brings links, clients' addresses and this node's own life in line with the configuration that is applied.
    private func configured() {
        let now = state.now
        let removed = Set(now.roster.records.filter(\.isRemoved).map(\.node))
        peers.configure(now.endpoints, removed: removed)
        service.dropMembers { removed.contains($0.nodeID) }
        router.know(now.others(than: replica.raft.id))
        if removed.contains(replica.raft.id) {
            departure.refused(
                .removed,
                "node \(replica.raft.id) was removed from the cluster at log index "
                    + "\(now.roster[replica.raft.id]?.removed ?? 0)")
        }
    }

    /// The cluster's feature version has risen. Members that do not know it must not receive anything more. Their
    /// connections are closed, and refused when either side dials again.
    private func rose(to version: UInt32) {
        peers.drop(olderThan: version)
        service.dropMembers { $0.featureVersion < version }
    }

    // MARK: From anywhere

    /// Rows turned out to be unreadable.
    func foundDamage(_ error: HoldfastError) { Task { [damage] in await damage.found(error.message) } }

    /// Whether the rows of a state snapshot may take the place of those here.
    func mayReplaceRows(with rows: StagedRows, from leader: NodeID) async -> Bool {
        await orphans.mayReplace(with: rows, from: leader)
    }
}
