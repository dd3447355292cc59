internal import RaftCore
internal import ReplicaCore

/// What `SpareKeeper` has of a simulated node. It also keeps its own account of what the node has seen, and checks each
/// replacement against that.
///
/// It is `Sendable` because everything in a world runs on one thread.
final class SimulatedSpares: SpareServices, @unchecked Sendable {
    /// Short enough that many faults outlast it, in milliseconds.
    static let (after, gap): (UInt64, UInt64) = (3_000, 8_000)

    let node: SimulatedServices
    /// When this node last did not lead, and when each member last answered it.
    private var followedAt: Instant = 0
    private var heardAt: [NodeID: Instant] = [:]
    /// For each member, whether each witness has reached it at the last question.
    private var words: [NodeID: [NodeID: Bool]] = [:]
    /// The members that have said how they are, at the last question.
    private var answering: Set<NodeID> = []
    private var hasRecorded = false

    init(_ node: SimulatedServices) { self.node = node }

    func start() {
        followedAt = node.world.now
        node.run { await SpareKeeper.run(at: self, afterMilliseconds: Self.after, gapMilliseconds: Self.gap) }
    }

    // MARK: SpareServices

    var isOperated: Bool { node.ended == nil && node.process.changesUnderWay > 0 }

    func health(of member: NodeID) async -> MemberHealth? {
        let health = await node.health(of: member)
        if health == nil { answering.remove(member) } else { answering.insert(member) }
        return health
    }

    func reaches(_ member: NodeID, from witness: NodeID) async -> Bool? {
        let word: Bool? = try? await node.ask(witness, patience: .milliseconds(800)) { there throws(Refusal) in
            await there.health(of: member) != nil
        }
        words[member, default: [:]][witness] = word
        return word
    }

    func record(_ kind: String, _ text: String, reasons: [String]) {
        node.log(.notice, text, ["reasons": reasons.joined(separator: " ")])
        if kind == "replace" { hasRecorded = true }
    }

    func show(_ prospects: [Prospect]) {}

    // MARK: The account

    func hears(_ message: Message) {
        if !node.leads { followedAt = node.world.now }
        if message.kind == .heartbeatResponse { heardAt[message.from] = node.world.now }
    }

    /// Checks a change that this node proposes, and stamps it as the product does.
    func proposes(_ change: ConfigurationChange) -> ConfigurationChange {
        let world = node.world
        let isUnasked = node.process.changesUnderWay == 0
        if isUnasked, node.leads {
            world.lastChange = world.now
            if let flaw = flaw(of: change) { world.fail("node \(node.process.id) replaces a voter, but \(flaw)") }
        }
        var stamped = change
        stamped.context = ConfigurationStamp(time: world.now / 1_000, sender: isUnasked ? .cluster : Sender(.owner))
            .added(to: change.context)
        return stamped
    }

    private func flaw(of change: ConfigurationChange) -> String? {
        let (world, state) = (node.world, node.process.engine.state)
        guard let new = change.steps.first?.node, let old = change.steps.last?.node,
            change.steps == [.init(.addVoter, new), .init(.remove, old)]
        else { return "not in one step: \(change.steps)" }
        // The keeper counts whole milliseconds.
        if max(followedAt, heardAt[old] ?? 0) + (Self.after - 2) * 1_000 > world.now { return "it has not waited" }
        let said = words[old] ?? [:]
        let denying = state.members.voters.filter { said[$0] == false }
        if !state.members.isQuorum(denying) || state.members.voters.contains(where: { said[$0] == true }) {
            return "only \(denying) say that node \(old) is gone"
        }
        if state.members.voters.contains(where: { $0 != old && !answering.contains($0) }) { return "two are missing" }
        if state.automation.pause != nil { return "automation is paused" }
        if !hasRecorded { return "no event says so" }
        let last = state.members.voters.compactMap { world.firstChosen[$0] }.max()
        if let last, last / 1_000 + Self.gap > world.now / 1_000 { return "another was replaced shortly before" }
        world.firstChosen[new] = world.firstChosen[new] ?? world.now
        return nil
    }
}

extension SimulatedServices {
    fileprivate func health(of member: NodeID) async -> MemberHealth? {
        try? await ask(member, patience: .milliseconds(300)) { there throws(Refusal) in
            guard there.ended == nil else { throw .stopping }
            return MemberHealth(
                featureVersion: FeatureVersion.known,
                isRepairing: there.process.raft.withholdsVotes || there.process.engine.condition.isQuarantined,
                isDiskFull: there.process.node.disk.isFull)
        }
    }
}

extension Climate {
    /// Disks get lost, and only spares take their places. A quiet world has no models, so that no copying delays a spare.
    mutating func prepareForSpares(seed: UInt64, isQuiet: Bool) {
        if isQuiet { (pushers, hasModels) = (0, false) }
        voters = seed.isMultiple(of: 3) ? 5 : 3
        kinds.removeAll { [.recovery, .setBack, .lostDisk, .membership].contains($0) }
        kinds += [.lostDisk, .membership]
    }
}

// The operator of a world with spares never changes the voters.
extension World {
    /// The voters that were spares once.
    package var formerSpares: [UInt64] { newestMembers.voters.filter { $0 > climate.voters } }
    package var voters: [UInt64] { newestMembers.voters }
    package var spareCount: Int { leaderOfAll?.applier.replicated.spares.count ?? 0 }

    /// Keeps two spares that live, and ends a pause after a while.
    func keepSpares() {
        schedule(.operate, after: 400_000)
        retireRemoved()
        guard let leader = leaderOfAll, !isOperating, !leader.engine.isChanging else { return }
        let state = leader.applier.replicated
        guard state.featureVersion == FeatureVersion.known else {
            return leader.propose(
                Envelope(time: 0, command: .raiseFeatures(to: FeatureVersion.known)).encoded(), .nobody)
        }
        if state.automation.pause != nil, isCalm || (faultsMax > 0 && dice.chance(perMille: 150)) { pause(false) }
        if let dead = state.spares.first(where: { node($0).isGone }) {
            _ = ask(.remove(dead), leader)
        } else if state.spares.count < 2, isCalm || nodes.count < 16 {
            // The leader gives the next free ID, so only one node may wait to join.
            var new = nodes.first { $0.id > climate.voters && state.roster[$0.id] == nil }
            if new == nil {
                new = addNode(Members(voters: (1...UInt64(climate.voters)).map { $0 }))
                new.map(start)
            }
            if let new { _ = ask(.join(endpoint: "node-\(new.id)", disk: new.incarnation, wish: .spare), leader) }
        }
    }

    /// Pauses or resumes automation; false if nobody leads.
    @discardableResult
    package func pause(_ isPaused: Bool) -> Bool {
        guard let leader = leaderOfAll else { return false }
        leader.propose(Envelope(time: 0, command: .automation(pausedFor: isPaused ? "" : nil)).encoded(), .nobody)
        return true
    }

    /// Cuts the way between two nodes, in both directions.
    package func cut(_ one: UInt64, _ other: UInt64) {
        network.cut(one, other)
        network.cut(other, one)
    }

    /// Switches a node off for so many microseconds.
    package func switchOff(_ id: UInt64, for time: UInt64) { crash(node(id), restartAfter: time) }
}
