internal import RaftCore
internal import ReplicaCore
internal import Storage

// The storm: which fault strikes next, and how long it lasts.
extension World {
    /// Strikes once and plans the next strike. The first strikes are of every kind that the climate has.
    func strike() {
        guard !isCalm else { return }
        schedule(.fault, after: faultDice.between(climate.faultGap / 4, 2 * climate.faultGap))
        let kind = faults < climate.kinds.count ? climate.kinds[faults] : faultDice.pick(climate.kinds)
        var own = faultDice.split()
        faults += 1
        guard sites?.countsFault() ?? (faults <= faultsMax) else { return }
        note { "FAULT \(self.faults): \(kind)" }
        if strike(kind, &own) { kindsSeen |= kind.bit }
    }

    /// Does what the kind says; false if there was nothing to do it to.
    private func strike(_ kind: FaultKind, _ own: inout Dice) -> Bool {
        switch kind {
        case .loss: weather(kind, for: own.between(500_000, 8_000_000)) { $0.lossPerMille = 10 + own.below(300) }
        case .duplication:
            weather(kind, for: own.between(500_000, 8_000_000)) { $0.duplicationPerMille = 10 + own.below(300) }
        case .delay:
            weather(kind, for: own.between(500_000, 5_000_000)) { $0.extraDelay = own.between(20_000, 800_000) }
        case .partition: partition(&own)
        case .oneWayPartition:
            weather(kind, for: own.between(300_000, 6_000_000)) { network in
                for from in nodes { for to in nodes where own.chance(perMille: 300) { network.cut(from.id, to.id) } }
            }
        case .outage:
            for node in nodes where node.isRunning { crash(node, restartAfter: own.between(1_000, 1_500_000)) }
        case .transfer: return handOver(&own)
        case .membership: return hasSpares ? pause(true) : operate()
        case .recovery: return recover(&own)
        default:
            guard let victim = victim(&own) else { return false }
            return strike(kind, victim, &own)
        }
        return true
    }

    /// The kinds that hit one node.
    private func strike(_ kind: FaultKind, _ victim: SimulatedNode, _ own: inout Dice) -> Bool {
        switch kind {
        case .crash: crash(victim, restartAfter: own.between(1_000, 4_000_000))
        case .pause: victim.pause(until: now + own.between(100_000, 4_000_000))
        case .suspension: return victim.suspend(from: now, until: now + own.between(300_000, 15_000_000))
        case .stall: victim.stalledUntil = now + own.between(100_000, 4_000_000)
        case .fullDisk:
            victim.disk.isFull = true
            schedule(.weatherEnds(kind, victim.id), after: own.between(500_000, 5_000_000))
        case .failedWrite: victim.disk.callsUntilFailure = own.below(4)
        case .bitFlip: return damage(victim, &own)
        case .setBack: return planSetBack(victim, &own)
        case .quarantine: return victim.process?.quarantine(for: own.between(100_000, 6_000_000)) ?? false
        case .shutdown: victim.process?.shutDown(own.pick([.drain, .fail]), within: own.between(1_000, 2_000_000))
        case .lostDisk:
            guard canLose(victim) else { return false }
            lose(victim)
        case .clock:
            victim.clockOffset = Int64(own.between(0, 200_000_000)) - 100_000_000
            victim.tickScale = own.pick([500, 900, 1000, 1000, 1100, 2000])
        default: return false
        }
        return true
    }

    private func victim(_ own: inout Dice) -> SimulatedNode? {
        let running = nodes.filter { $0.isRunning }
        return running.isEmpty ? nil : own.pick(running)
    }

    /// Changes the weather of the network until it ends.
    private func weather(_ kind: FaultKind, for time: UInt64, _ change: (inout Network) -> Void) {
        change(&network)
        weathers += 1
        schedule(.weatherEnds(kind, weathers), after: time)
    }

    func endWeather(_ kind: FaultKind, _ number: UInt64) {
        switch kind {
        case .loss: network.lossPerMille = 0
        case .duplication: network.duplicationPerMille = 0
        case .delay: network.extraDelay = 0
        case .partition, .oneWayPartition: network.mend()
        case .fullDisk: node(number).disk.isFull = false
        default: break
        }
    }

    private func partition(_ own: inout Dice) {
        var sides: [Bool] = []
        for _ in nodes { sides.append(own.chance(perMille: 500)) }
        weather(.partition, for: own.between(300_000, 8_000_000)) { network in
            for from in nodes.indices {
                for to in nodes.indices where sides[from] != sides[to] { network.cut(nodes[from].id, nodes[to].id) }
            }
        }
    }

    private func handOver(_ own: inout Dice) -> Bool {
        guard let leader = nodes.first(where: { $0.process?.raft.role == .leader })?.process else { return false }
        let target = own.pick(leader.raft.confState.members)
        guard target != leader.id, leader.raft.confState.voters.contains(target) else { return false }
        leader.transfer(to: target)
        return true
    }

    // MARK: damage

    /// Flips one bit of what the disk holds for certain, and starts the node again. It may find its other copy, or refuse.
    private func damage(_ node: SimulatedNode, _ own: inout Dice) -> Bool {
        guard canLose(node) else { return false }
        crash(node, restartAfter: own.between(1_000, 500_000))
        let paths = node.disk.paths.filter { !$0.hasSuffix(".new") }
        let path = own.pick(paths)
        let bytes = confirmedBytes(path, node)
        guard bytes > 0 else { return false }
        node.disk.flip(path, byte: own.below(bytes), bit: own.below(8))
        node.mayBeDamaged = true
        return true
    }

    /// Bytes at the start of a file whose loss must be noticed: all of a small record, and of a segment what the header ring vouches for.
    func confirmedBytes(_ path: String, _ node: SimulatedNode) -> Int {
        guard path.contains("segment-") else { return path.contains("headers") ? 0 : 56 }
        let seed = LogFormat.seed(identity: node.id)
        let generation = node.disk.durableBytes(path).withUnsafeBytes { SegmentHeader($0, seed: seed)?.generation }
        guard let generation else { return 0 }
        var confirmed = 0
        node.disk.durableBytes("/headers").withUnsafeBytes { ring in
            for slot in 0..<ring.count / RingHeader.bytes {
                let bytes = UnsafeRawBufferPointer(rebasing: ring[(slot * RingHeader.bytes)...])
                guard let header = RingHeader(bytes, seed: seed) else { continue }
                if header.position.generation > generation { confirmed = Int.max }
                if header.position.generation == generation { confirmed = max(confirmed, Int(header.position.offset)) }
            }
        }
        return min(confirmed, climate.segmentBytes)
    }

    /// Whether the cluster survives without a node: a quorum of both halves is left, and holds every published chunk.
    ///
    /// The leader must say that no change of the members is under way, as an operator waits for it. Without a leader nobody may need the lost node even in
    /// the older configurations that others know, or go back to after a crash.
    func canLose(_ node: SimulatedNode) -> Bool {
        guard !isOperating else { return false }
        let members = newestMembers
        // Spares make up for one loss at a time.
        if hasSpares, members.everyone.contains(where: { $0 != node.id && !self.node($0).isSound }) { return false }
        let left = nodes.filter { $0.id != node.id && $0.isSound }.map(\.id)
        guard members.isQuorum(left), isSettled(members) || areAQuorumAnywhere(left, members) else { return false }
        return checks.published.survives(without: node.id, members) { self.holds($1, at: $0) }
    }

    /// Whether a leader says that the members are these, and stay so.
    private func isSettled(_ members: Members) -> Bool {
        guard let leader = leaderOfAll else { return false }
        return Members(leader.raft.confState) == members && !leader.engine.isChanging
    }

    /// Whether these nodes are a quorum in every configuration that one of them may decide in.
    private func areAQuorumAnywhere(_ left: [NodeID], _ members: Members) -> Bool {
        guard lastChange + 5_000_000 < now else { return false }
        for other in nodes where left.contains(other.id) && members.contains(other.id) {
            if let process = other.process, !Members(process.raft.confState).isQuorum(left) { return false }
            do throws(RowError) {
                if try !Applier(loading: other.durableRows).members.isQuorum(left) { return false }
            } catch {
                fail("node \(other.id) cannot read its rows: \(error.message)")
            }
        }
        return true
    }

    /// The configuration of the highest applied index.
    var newestMembers: Members {
        checks.configurations.newest ?? Members(voters: (1...UInt64(climate.voters)).map { $0 })
    }
}

extension Process {
    fileprivate func quarantine(for time: UInt64) -> Bool {
        guard !engine.condition.isQuarantined else { return false }
        for input in [Engine.Input.quarantine(true), .lend(waiting.add(.command(.nobody)))] { tell(input) }
        let end = { for input in [Engine.Input.giveBack, .checkpointGone, .quarantine(false)] { self.tell(input) } }
        world.schedule(.resume(id, life, end), after: time)
        return true
    }

    fileprivate func shutDown(_ reason: Engine.Input, within time: UInt64) {
        tell(reason)
        let end = { [self] in
            tell(.stop)
            if !engine.isQuiet { world.fail("node \(id) has stopped, and somebody still waits for it") }
            world.crash(node, restartAfter: time)
        }
        world.schedule(.resume(id, life, end), after: time)
    }
}
