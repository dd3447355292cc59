package import RaftCore

/// What `SpareKeeper` needs besides the services of a member.
package protocol SpareServices: Sendable {
    associatedtype Node: MemberServices

    var node: Node { get }
    /// Whether a person waits at this node for a change of the members.
    var isOperated: Bool { get }
    /// What a member says of itself now; nil if it does not answer.
    func health(of member: NodeID) async -> MemberHealth?
    /// Whether `member` answers a question of `witness` now; nil if the witness does not say.
    func reaches(_ member: NodeID, from witness: NodeID) async -> Bool?
    /// Writes into the list of events, durably.
    func record(_ kind: String, _ text: String, reasons: [String]) async throws(Refusal)
    /// Tells people what will become of the missing voters.
    func show(_ prospects: [Prospect])
}

/// Lets a spare take the place of a voter that is gone, whenever this node leads. `SpareRule` decides.
///
/// Invariants:
/// 1. An absence counts only while this node leads one term, and looks. A leader without a quorum steps down.
/// 2. An absence ends when any voter reaches the member.
/// 3. A decision is in the list of events before anything is proposed, and is made again right before that.
/// 4. The only change is `MembershipRequest.replace`, and one ends before the next look.
package struct SpareKeeper<Host: SpareServices>: Sendable {
    private let host: Host
    /// How long a voter must be gone.
    private let afterMilliseconds: UInt64
    /// How long after one replacement the next may begin.
    private let gapMilliseconds: UInt64

    private var term: UInt64?
    /// When each member had last answered this leader, at the last look.
    private var heardAt: [NodeID: UInt64] = [:]
    private var lookedAt: UInt64 = 0
    /// For how many milliseconds each missing voter has been gone.
    private var absences: [NodeID: UInt64] = [:]
    /// The decision that is in the list of events, and why it last failed. Another try writes nothing new.
    private var recorded: (prospect: Prospect, failure: String?)?

    /// The most that one look adds to an absence, in milliseconds: the leader itself may have stood still. Keeps (1).
    private let stepMax: UInt64 = 15_000

    private var node: Host.Node { host.node }

    private init(host: Host, after: UInt64, gap: UInt64) {
        (self.host, afterMilliseconds, gapMilliseconds) = (host, after, gap)
    }

    /// Runs until it is cancelled.
    package static func run(at host: Host, afterMilliseconds after: UInt64, gapMilliseconds gap: UInt64) async {
        var keeper = SpareKeeper(host: host, after: after, gap: gap)
        while await host.node.sleeps(.milliseconds(min(max(after / 10, 100), 2_000))) {
            do throws(Refusal) {
                try await keeper.look()
            } catch {
                host.node.log(.notice, "This node cannot replace a missing voter now.", ["reason": error.message])
            }
        }
    }

    private mutating func look() async throws(Refusal) {
        if node.ledTerm != term { (term, absences, recorded) = (node.ledTerm, [:], nil) }
        // With fewer voters, none can be missing while there is a leader.
        guard term != nil, node.state.members.voters.count >= 3, node.state.featureVersion >= FeatureVersion.fourth
        else { return host.show([]) }
        let rule: SpareRule
        (rule, heardAt) = try await survey()
        let now = node.now / 1_000_000
        let step = min(now - lookedAt, stepMax)
        lookedAt = now
        // Keeps (2).
        let before = absences
        absences = [:]
        for voter in rule.missing.keys { absences[voter] = before[voter].map { $0 + step } ?? 0 }
        if let old = recorded?.prospect.missing, absences[old] == nil { recorded = nil }
        guard !rule.state.spares.isEmpty else { return host.show([]) }
        let prospects = absences.sorted { $0.key < $1.key }.map { voter, absence in
            rule.prospect(of: voter, wait: afterMilliseconds - min(absence, afterMilliseconds))
        }
        host.show(prospects)
        guard let due = prospects.first, due.obstacle == nil, due.waitMilliseconds == 0, let spare = due.spare else {
            return
        }
        try await replace(due, with: spare, witnesses: rule.missing[due.missing] ?? [])
    }

    /// Asks the members. While every voter answers the leader's heartbeats, this sends nothing.
    private func survey() async throws(Refusal) -> (SpareRule, heardAt: [NodeID: UInt64]) {
        let (own, heard, state) = try await node.inspect { ($0.raft.id, $0.leadership.heardAt, $0.state) }
        var rule = SpareRule(state: state)
        let voters = state.members.voters
        for voter in voters where voter != own && heard[voter] == heardAt[voter] {
            let words = await ask(voters.filter { $0 != voter }) { [host] in await host.reaches(voter, from: $0) }
            if !words.values.contains(true) { rule.missing[voter] = words.keys.sorted() }
        }
        guard !rule.missing.isEmpty, !state.spares.isEmpty else { return (rule, heard) }
        let present = (voters + state.spares).filter { rule.missing[$0] == nil }
        rule.health = await ask(present) { [host] in await host.health(of: $0) }
        // The questions took time.
        let heardSince: [NodeID: UInt64]
        (rule.state, rule.orphaned, rule.isChanging, heardSince) = try await node.inspect {
            ($0.state, $0.memory.orphaned, $0.isChanging, $0.leadership.heardAt)
        }
        rule.missing = rule.missing.filter { heardSince[$0.key] == heard[$0.key] }
        if host.isOperated || rule.state.members != state.members { rule.isChanging = true }
        let (time, last) = (node.clocks.timeOfDay / 1_000_000, rule.state.automation.replacedAt)
        if last > 0 { rule.gapMilliseconds = gapMilliseconds - min(gapMilliseconds, time - min(time, last)) }
        return (rule, heard)
    }

    /// Asks these members at once, and returns the answers that came.
    private func ask<Answer: Sendable>(
        _ members: [NodeID], _ question: @escaping @Sendable (NodeID) async -> Answer?
    ) async -> [NodeID: Answer] {
        await withTaskGroup(of: (NodeID, Answer?).self) { group in
            for member in members { group.addTask { (member, await question(member)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// Keeps (3) and (4).
    private mutating func replace(_ due: Prospect, with spare: NodeID, witnesses: [NodeID]) async throws(Refusal) {
        let old = due.missing
        if recorded?.prospect != due {
            try await host.record(
                "replace", "Node \(spare) (spare) is taking the place of node \(old).",
                reasons: [
                    "Node \(old) has not answered for \(absences[old, default: 0] / 1_000) s, and the cluster had a quorum.",
                    "None of \(MembershipPlan.names(witnesses)) can reach it, and no other voter is missing.",
                    "Node \(spare) answers, has room, and holds everything.",
                    "No change, upgrade, repair or pause is under way, and no member was replaced shortly before.",
                ])
            recorded = (due, nil)
        }
        let request = MembershipRequest.replace(old: old, new: spare, endpoint: node.endpoint(of: spare) ?? "")
        do throws(Refusal) {
            try await Reconfiguration.carryOut(request, at: node, patience: .seconds(120)) { [self] in
                await objection(to: old, spare)
            }
        } catch {
            guard recorded?.failure != error.message, !Task.isCancelled else { return }
            recorded?.failure = error.message
            return try await host.record(
                "replace-stopped", "This node has stopped replacing node \(old).", reasons: [error.message])
        }
        host.show([])
        // A person may have replaced it by another node.
        guard node.state.members.voters.contains(spare) else { return }
        try await host.record("replaced", "Node \(spare) (spare) has taken the place of node \(old).", reasons: [])
    }

    /// Why a decision does not hold any more, if so.
    private func objection(to old: NodeID, _ spare: NodeID) async -> Refusal? {
        do throws(Refusal) {
            let (rule, _) = try await survey()
            guard node.ledTerm == term else { return .notLeader }
            guard rule.missing[old] != nil else { return Refusal(.preconditionFailed, "Node \(old) answers again.") }
            let again = rule.prospect(of: old, wait: 0)
            let gap = again.waitMilliseconds > 0 ? "another member was just replaced" : nil
            return (again.obstacle ?? rule.lack(ofSpare: spare) ?? gap).map {
                Refusal(.preconditionFailed, "Node \(old) keeps its place, because \($0).")
            }
        } catch {
            return error
        }
    }
}
