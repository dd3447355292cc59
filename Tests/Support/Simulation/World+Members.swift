internal import RaftCore
internal import ReplicaCore

// The operator: asks for what the command line offers. The product's `Reconfiguration` decides every step.
extension World {
    /// Whether an operator waits for a change of the members.
    var isOperating: Bool { nodes.contains { $0.process?.changesUnderWay ?? 0 > 0 } }

    /// Asks the leader for the next change that makes sense; false if there is none, or no leader.
    @discardableResult
    func operate() -> Bool {
        if isCalm { schedule(.operate, after: 400_000) }
        retireRemoved()
        guard let leader = leaderOfAll else { return false }
        let members = leader.applier.members
        // Operators get in each other's way only while no member is damaged.
        let isCareful = isCalm || members.everyone.contains { !node($0).isSound }
        if isCareful, isOperating || members.isJoint || leader.engine.isChanging { return false }
        let gone = members.voters.first { node($0).isGone }
        if let dead = members.learners.first(where: { node($0).isGone }) { return ask(.remove(dead), leader) }
        if let learner = members.learners.first {
            let old = gone ?? (!isCalm && dice.chance(perMille: 300) ? dice.pick(members.voters) : nil)
            guard survives(members.voters.filter { $0 != old } + [learner]) else { return false }
            return ask(
                old.map { .replace(old: $0, new: learner, endpoint: "node-\(learner)") } ?? .promote(learner), leader)
        }
        // A cluster that was recovered has one voter left, and grows again.
        if branch > 0, gone == nil, members.voters.count < min(3, climate.voters) { return addLearner(leader) }
        if let gone, isCalm || dice.chance(perMille: 700) {
            return members.voters.count > 3 && dice.chance(perMille: 400) ? remove(gone, leader) : addLearner(leader)
        }
        guard !isCalm else { return false }
        switch dice.below(3) {
        case 0 where members.voters.count > 1: return remove(dice.pick(members.voters), leader)
        case 1 where leader.applier.roster.records.contains(where: \.isRemoved): return addRemoved(leader)
        default: return members.voters.count < 6 && nodes.count < 16 && addLearner(leader)
        }
    }

    private func remove(_ voter: NodeID, _ leader: Process) -> Bool {
        survives(leader.applier.members.voters.filter { $0 != voter }) && ask(.remove(voter), leader)
    }

    private func addLearner(_ leader: Process) -> Bool {
        // A node that an earlier request did not get in is tried again.
        var node = nodes.last { $0.id > climate.voters && !$0.isGone && leader.applier.roster[$0.id] == nil }
        if node == nil, nodes.count < 24 {
            node = addNode(Members(voters: (1...UInt64(climate.voters)).map { $0 }))
            node.map(start)
        }
        return node.map { ask(.addLearner($0.id, endpoint: "node-\($0.id)"), leader) } ?? false
    }

    /// Proposes an ID that was used before, as no plan would. The state machine must refuse it.
    private func addRemoved(_ leader: Process) -> Bool {
        let id = dice.pick(leader.applier.roster.records.filter(\.isRemoved)).node
        let context = MemberAddress.encode([MemberAddress(node: id, endpoint: "node-\(id)")])
        let change = ConfigurationChange([.init(.addLearner, id)], context: context)
        leader.tell(.change(leader.waiting.add(.command(.nobody)), change))
        return true
    }

    /// Has the leader carry a request out.
    func ask(_ request: MembershipRequest, _ leader: Process) -> Bool {
        note { "the operator asks node \(leader.id): \(request)" }
        let services = leader.services
        leader.changesUnderWay += 1
        services.run { () throws(Refusal) in
            try await Reconfiguration.carryOut(request, at: services, patience: .seconds(2))
        } then: { result in
            if case .success = result, !request.isFulfilled(by: services.state.members) {
                services.world.fail("\(request) is called done, and the members are \(services.state.members)")
            }
            services.process.changesUnderWay -= 1
            services.world.lastChange = services.world.now
        }
        return true
    }

    /// Whether the operator dares to ask for these voters. The plan must notice lost nodes by itself, but it cannot
    /// know of damage that nobody has found yet.
    private func survives(_ voters: [NodeID]) -> Bool {
        voters.allSatisfy { node($0).isSound || node($0).isGone }
            || Members(voters: voters).isQuorum(voters.filter { node($0).isSound })
    }

    /// Who leads the highest term and is not stopped.
    var leaderOfAll: Process? {
        nodes.compactMap(\.process).filter { $0.raft.role == .leader && $0.node.pausedUntil <= now }
            .max { $0.raft.term < $1.raft.term }
    }

    /// Nodes that were removed some time ago are switched off; until then they may do what they like.
    func retireRemoved() {
        // The operator waits until a leader says that the change is over.
        guard !isOperating, let leader = leaderOfAll, !leader.engine.isChanging else { return }
        let members = newestMembers
        for node in nodes where !node.isGone && node.isRunning && !members.contains(node.id) {
            let isNew = leader.applier.roster[node.id] == nil
            if isNew ? isCalm && members.learners.isEmpty : dice.chance(perMille: 400) && canLose(node) { lose(node) }
        }
    }
}

extension MembershipRequest {
    fileprivate func isFulfilled(by members: Members) -> Bool {
        if members.isJoint || leaver.map(members.contains) == true { return false }
        if case .promote(let node) = self { return members.voters.contains(node) }
        return newcomer.map { members.contains($0.node) } ?? true
    }
}
