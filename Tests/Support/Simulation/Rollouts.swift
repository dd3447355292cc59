internal import ReplicaCore

/// The followers of a world with rollouts. The ID of a rollout says whether its version is good.
package final class SimulatedFleet {
    static let (alias, count) = ("prod", 8)

    var dice: Dice
    /// How each follower stands, by the ID of the rollout.
    private var standings: [UInt64: [Fleet.Verdict]] = [:]
    /// How the rollouts have ended, by their IDs.
    package internal(set) var ends: [UInt64: String] = [:]

    init(seed: UInt64) { dice = Dice(seed: seed) }

    /// The follower that fails with a rollout's version, or falls silent. Nil if the version is good.
    static func victim(of id: UInt64) -> (place: Int, isSilent: Bool)? {
        let hash = Int(mix(0, id) % 64)
        return hash % 4 < 2 ? (hash / 4 % count, hash % 4 == 1) : nil
    }

    /// Lets the followers take a step, and returns what a leader hears of them.
    func look(at rollout: Rollout, in world: World) -> Fleet {
        var all = standings[rollout.id] ?? Array(repeating: .preparing, count: Self.count)
        var fleet = Fleet(members: [])
        for place in all.indices {
            let (before, isInside) = (all[place], rollout.progress.admits(UInt64(place)))
            let victim = Self.victim(of: rollout.id).flatMap { $0.place == place ? $0 : nil }
            if dice.chance(perMille: 700) {
                all[place] =
                    switch (before, isInside) {
                    case (.failed, _): .failed
                    case (_, false): .prepared
                    case (.loading, true): victim == nil ? .healthy : victim?.isSilent == true ? .loading : .failed
                    case (.healthy, true): .healthy
                    default: .loading
                    }
            }
            var member = Fleet.Member(id: "\(place)", label: "\(place)", place: UInt64(place), verdict: all[place])
            member.isSettled = ![.loading, .healthy].contains(member.verdict)
            member.isGone = victim?.isSilent == true && member.verdict == .loading
            fleet.members.append(member)
        }
        standings[rollout.id] = all
        if all.count(where: { $0 == .loading }) > rollout.options.atOnce {
            world.fail("more followers than a wave load the version of rollout \(rollout.id)")
        }
        if !world.isCalm, dice.chance(perMille: 100) {
            fleet = Fleet(members: fleet.members.filter { _ in dice.chance(perMille: 500) }, gaps: ["gap": .max])
        }
        return fleet
    }

    func areHealthy(in id: UInt64) -> Bool { standings[id]?.allSatisfy { $0 == .healthy } == true }
}

/// What `RolloutKeeper` has of a simulated node, and an operator who starts and disturbs rollouts there.
///
/// It is `Sendable` because everything in a world runs on one thread.
final class SimulatedRollouts: RolloutServices, @unchecked Sendable {
    let node: SimulatedServices
    private let fleet: SimulatedFleet

    init(node: SimulatedServices, fleet: SimulatedFleet) { (self.node, self.fleet) = (node, fleet) }

    func start() {
        node.run { await RolloutKeeper.run(at: self) }
        node.run {
            while await self.node.sleeps(.milliseconds(200)) {
                self.check()
                if self.node.leads, !self.node.world.isCalm, let command = self.wish() {
                    self.node.process.propose(Envelope(time: 0, command: command).encoded(), .nobody)
                }
            }
        }
    }

    func fleet(of rollout: Rollout) async -> Fleet {
        // Only a leader that is not behind stands for what the followers have read.
        guard node.ended == nil, node.process.appliedIndex + 5 >= node.world.checks.committed.last,
            node.process.rollouts() == [rollout], node.world.leaderOfAll === node.process
        else { return Fleet(members: [], gaps: ["cut off": .max]) }
        let heard = fleet.look(at: rollout, in: node.world)
        // The answer may be old when it arrives.
        _ = await node.sleeps(.milliseconds(fleet.dice.chance(perMille: 30) ? 1_500 : 5))
        return heard
    }

    func show(failed: [Rollout]) {}

    /// The model of the first pusher.
    private var name: String { "model-\(node.world.climate.clients)" }

    private var versions: [String] {
        node.process.models().filter { $0.name == name && !$0.record.isDeleted }.map(\.version)
    }

    private var named: String? {
        let process = node.process
        return process.read(nil) { rows throws(RowError) in
            try ModelReader.refs(of: name, at: process.applier.state.revision, rows: rows)[
                SimulatedFleet.alias]?.version
        }
    }

    private func wish() -> Command? {
        guard node.state.featureVersion == FeatureVersion.known else { return .raiseFeatures(to: FeatureVersion.known) }
        guard let version = versions.isEmpty ? nil : fleet.dice.pick(versions) else { return nil }
        let alias = SimulatedFleet.alias
        let options = Rollout.Options(atOnce: 3, isPercent: false, soakMilliseconds: 150, deadlineMilliseconds: 2_500)
        switch named == nil ? 0 : fleet.dice.below(100) {
        case 0: return .alias(AliasChange(name: name, alias: alias, .set(version)))
        case 1: return .rollout(RolloutCommand(name: name, alias: alias, .abort))
        case 2...5: return .deletion(Deletion(name, [version], to: .freed, isForced: true))
        default: return .rollout(RolloutCommand(name: name, alias: alias, .start(version: version, options)))
        }
    }

    private func check() {
        guard node.ended == nil, let rollout = node.process.rollouts().first else { return }
        let (world, state) = (node.world, rollout.progress.state)
        if state.isActive {
            if named != rollout.from { world.fail("the alias has moved during rollout \(rollout.id)") }
            if !Set(versions).isSuperset(of: [rollout.from, rollout.to]) {
                world.fail("a version of rollout \(rollout.id) is deleted")
            }
            return
        }
        fleet.ends[rollout.id] = "\(state)"
        if state == .done, SimulatedFleet.victim(of: rollout.id) != nil || !fleet.areHealthy(in: rollout.id) {
            world.fail("rollout \(rollout.id) has moved the alias, although a follower was not healthy")
        }
    }
}

extension Climate {
    /// Somebody pushes versions. A recovery may lose their chunks, so another kind of fault takes its place.
    mutating func prepareForRollouts() {
        (pushers, hasModels) = (max(pushers, 1), true)
        let others = [FaultKind.shutdown, .quarantine, .membership].filter { !kinds.contains($0) }
        kinds = kinds.flatMap { $0 == .recovery ? Array(others.prefix(1)) : [$0] }
    }
}

extension Process {
    func rollouts() -> [Rollout] {
        read([]) { rows throws(RowError) in try Rollout.list(at: applier.readPoint, rows: rows) }
    }
}
