internal import ChunkReplication
internal import RaftCore
internal import ReplicaCore

/// Copies the events of the other members once a second. One member also turns the cluster's status into events: the
/// leader, or else the lowest of the members that reach each other.
///
/// Invariants:
/// 1. Only the events say which conditions have begun. So whoever watches next goes on where the last one stopped.
/// 2. A condition does not end because nobody can tell: its node must answer, and so must a leader that has looked around.
struct EventWatch {
    private typealias Key = ConditionKey

    /// A condition begins or ends when so many looks in a row agree. An election or a quick restart alerts nobody.
    private static let looksLeast = 5
    /// The same for the beginning of what every push, or every new repository, brings.
    private static let routineLooksLeast = 60
    /// A new leader needs some time to find out about the backups and the other site.
    private static let leaderLooksLeast = 20
    private static let routine: [ConditionFacts.Kind] = [.incomplete, .standbyBehind, .backupMissing]
    /// The status itself finds these, whoever answers.
    private static let evident: [ConditionFacts.Kind] = [.nodeSilent, .noLeader, .noQuorum]

    private let parts: NodeParts
    /// The leader while this node watches, or `noNode`, and how many looks it has lasted.
    private var office = (leader: noNode, looks: 0)
    /// For how many looks the status has contradicted the events.
    private var contradictions: [Key: Int] = [:]
    private var damagedChunks: UInt64 = 0

    /// Watches until the task is cancelled.
    static func run(at parts: NodeParts) async {
        var watch = EventWatch(parts: parts)
        while await parts.services.sleeps(.seconds(1)) {
            watch.noteDamage()
            let isWatching = await watch.copyAndAskWhoWatches()
            parts.events.resumeAlerts(isWatching: isWatching)
            if isWatching {
                await watch.look()
            } else {
                (watch.office.looks, watch.contradictions) = (0, [:])
            }
        }
    }

    private init(parts: NodeParts) { self.parts = parts }

    /// Copies events, and returns whether this node is the one that watches.
    private func copyAndAskWhoWatches() async -> Bool {
        let (now, own) = (parts.state.now, parts.identity.node)
        let leader = now.leadership.leader
        guard now.members.contains(own) else { return false }
        // The leader has the events of all.
        if leader != own, leader != noNode, await parts.copyEvents(from: [leader])[leader] != nil {
            return false
        }
        let leaders = await parts.copyEvents(from: now.members.everyone)
        return leader == own || leaders.allSatisfy { $0.key > own && $0.value == noNode }
    }

    private mutating func look() async {
        let status = await parts.clusterStatus()
        // A node that stops has closed its connections, and hears nobody.
        guard !Task.isCancelled else { return }
        let leader = status.nodes.first { $0.role == .leader }?.id ?? noNode
        office = (leader, leader == office.leader ? office.looks + 1 : 1)
        compare(with: status)
        // A new leader first applies what its predecessor has committed.
        if leader != noNode, office.looks > 1 { noteShape() }
    }

    // MARK: Conditions

    private mutating func compare(with status: ClusterStatus) {
        let begun = parts.events.all.beginnings.compactMapValues(\.condition)
        // A suspected node is common, and needs nobody.
        let found = status.conditions.filter { $0.id != "node-suspected" }.map { (Key(id: $0.id, node: $0.node), $0) }
        let before = exchange(&contradictions, with: [:])
        for (key, condition) in found where begun[key] == nil && contradictions[key] == nil {
            let looks = before[key, default: 0] + 1
            contradictions[key] = looks
            let isRoutine = Self.routine.contains { $0.rawValue == key.id }
            guard looks >= (isRoutine ? Self.routineLooksLeast : Self.looksLeast) else { continue }
            var dated = condition
            dated.since = min(condition.since, WallClock.milliseconds - UInt64(looks - 1) * 1_000)
            parts.events.note(kind: ClusterEvent.conditionBegan, condition.text, about: dated)
            contradictions[key] = 0
        }
        for (key, condition) in begun where !found.contains(where: { $0.0 == key }) && canTellEnd(of: key, in: status) {
            contradictions[key] = before[key, default: 0] + 1
            guard contradictions[key] == Self.looksLeast else { continue }
            let text = "The condition \(key.id)\(key.node.map { " of node \($0)" } ?? "") has ended."
            parts.events.note(kind: ClusterEvent.conditionEnded, text, about: condition)
            contradictions[key] = 0
        }
    }

    /// See (2).
    private func canTellEnd(of key: Key, in status: ClusterStatus) -> Bool {
        if Self.evident.contains(where: { $0.rawValue == key.id }) { return true }
        return office.leader != noNode && office.looks >= Self.leaderLooksLeast
            && !status.nodes.contains { $0.id == key.node && $0.role == .unreachable }
    }

    // MARK: Other changes

    /// Records the members and the role of the site, if the events say something else.
    private func noteShape() {
        let now = parts.state.now
        guard now.applied.index >= now.startIndex, !now.members.isJoint else { return }
        func named(_ nodes: [NodeID]) -> String { nodes.sorted().map { "node \($0)" }.joined(separator: ", ") }
        func note(_ kind: String, _ text: String) {
            if parts.events.all.last(where: { $0.kind == kind })?.text != text { parts.events.note(kind: kind, text) }
        }
        let learners = now.members.learners.isEmpty ? "" : " Without a vote: \(named(now.members.learners))."
        note("members", "These members vote: \(named(now.members.voters)).\(learners)")
        switch now.site.role {
        case .primary, .standby: note("site", "This site is the \(now.site.role), in epoch \(now.site.epoch).")
        case .fenced: note("site", "This site takes no writes, because the other site takes over.")
        case .alone:
            if parts.events.all.contains(where: { $0.kind == "site" }) { note("site", "There is no other site.") }
        }
    }

    private mutating func noteDamage() {
        let count = parts.chunks.figures.quarantinedChunks
        guard count > exchange(&damagedChunks, with: count) else { return }
        parts.events.note(
            kind: "damage", "Node \(parts.identity.node) set damaged parts of models aside, and fetches them again.",
            reasons: ["Damaged chunks since its start: \(count). Check its disk."], isAutomatic: true)
    }
}
