internal import RaftCore

/// Carries one change of the members out, step by step, while this node leads.
///
/// `MembershipPlan` decides every step anew from what is applied. So a request that is repeated, here or at another
/// leader, goes on where the last one ended.
package struct Reconfiguration<Node: MemberServices>: Sendable {
    private let node: Node
    private let request: MembershipRequest
    private let end: UInt64
    private var objection: @Sendable () async -> Refusal? = { nil }
    /// Whether each member has found every chunk and every secret on its disk, and until when this answer counts.
    private var looks: [NodeID: (isComplete: Bool, until: UInt64)] = [:]
    /// When the leader first asked each member that has not answered yet. A slow look then counts for the next question.
    private var askedAt: [NodeID: UInt64] = [:]

    /// How long a member may be silent before a change that needs it is refused.
    private let silencePatience = Duration.seconds(3)
    private let pause = Duration.milliseconds(20)
    /// How long the leader waits for a look at a disk, and how long a good answer counts.
    private let lookPatience = Duration.seconds(10)
    /// When the leader asks a member again that lacked something, or did not answer.
    private let lookPause = Duration.milliseconds(500)

    private init(node: Node, request: MembershipRequest, end: UInt64) {
        (self.node, self.request, self.end) = (node, request, end)
    }

    /// Returns when the members are as asked for. Throws `notLeader` if another node must go on with the request.
    ///
    /// - Parameter objection: is asked right before each proposal. Its refusal ends the change.
    package static func carryOut(
        _ request: MembershipRequest, at node: Node, patience: Duration,
        unless objection: @escaping @Sendable () async -> Refusal? = { nil }
    ) async throws(Refusal) {
        var change = Reconfiguration(node: node, request: request, end: node.now + patience.nanoseconds)
        change.objection = objection
        try await change.run()
    }

    private mutating func run() async throws(Refusal) {
        // Only a later answer shows that a member is there: one that has just gone was heard a moment ago.
        let began = try await node.inspect { $0.now + 1 }
        var silentSince: UInt64?
        // What the last complete look has found.
        var finding = ""
        while true {
            let needed = try await node.read { rows in try ModelReader.lastPublish(rows: rows) }
            let known = try await view(needed: needed, since: began)
            let plan = MembershipPlan(request, known)
            if case .waitBriefly = plan { silentSince = silentSince ?? node.now } else { silentSince = nil }
            let reason: String
            switch plan {
            case .done: return
            case .refuse(let refusal): throw refusal
            case .handOver(let successor):
                _ = try await node.ask { .transfer($0, to: successor) }
                throw Refusal(.notLeader, "Leadership went to node \(successor).")
            case .propose(let change):
                if let obstacle = try await needOfLeaver(before: change, among: known.members, since: began) {
                    reason = obstacle
                    break
                }
                guard let obstacle = try await propose(change) else { continue }
                reason = obstacle
            case .look(let members):
                await look(at: members, needed: needed)
                if node.now < end, !Task.isCancelled { continue }
                reason =
                    finding
                    + "The check of the models on \(MembershipPlan.names(members)) is not over. Repeat the command."
            case .wait(let sentence), .waitBriefly(let sentence): reason = sentence
            }
            if case .wait = plan, !known.looked.isEmpty { finding = reason + " " } else { finding = "" }
            let limit = silentSince.map { min(end, $0 + silencePatience.nanoseconds) } ?? end
            guard node.now < limit else { throw Refusal(.preconditionFailed, reason) }
            try await node.sleep(pause)
        }
    }

    /// What this leader knows now. A member is complete if it has every chunk that was published through `needed`.
    private func view(needed: UInt64, since began: UInt64) async throws(Refusal) -> MembershipView {
        let now = node.now
        let looks = looks.filter { $0.value.until > now }
        let known = try await node.inspect { engine -> MembershipView? in
            guard engine.raft.role == .leader else { return nil }
            let state = engine.state
            let (answering, caughtUp) = engine.standing(since: began)
            let reported =
                needed == 0 ? state.members.everyone : state.completeness.filter { $0.through >= needed }.map(\.node)
            return MembershipView(
                node: engine.raft.id, members: Members(engine.raft.confState), roster: state.roster, endpoints: [:],
                isChanging: engine.isChanging, answering: answering, caughtUp: caughtUp,
                complete: Set(reported.filter { looks[$0]?.isComplete ?? true }),
                orphaned: engine.memory.orphaned, looked: Set(looks.keys))
        }
        guard var view = known else { throw .notLeader }
        for member in view.members.everyone { view.endpoints[member] = node.endpoint(of: member) }
        return view
    }

    /// Why a running member cannot take its chunks away yet; nil if this change removes no such member.
    private func needOfLeaver(before change: ConfigurationChange, among members: Members, since began: UInt64)
        async throws(Refusal) -> String?
    {
        // Without a bucket, a quorum of the remaining voters has each file. That is a single copy only if one remains.
        guard let leaver = change.steps.first(where: { $0 == .init(.remove, $0.node) })?.node,
            node.state.bucket != nil || members.voters.count(where: { $0 != leaver }) == 1 && change.steps.count == 1
        else { return nil }
        var mayLeave: Bool?
        do throws(Refusal) {
            mayLeave = try await node.mayDropCache(leaver, beside: members.everyone, patience: .seconds(1))
        } catch {
            node.log(.debug, "A leaving node has not checked the other copies.", ["reason": error.message])
            // An older release cannot tell, and neither can a node with a damaged disk.
            if error.code == .incompatible || error.code == .corrupted { mayLeave = true }
        }
        // If the members have changed during the question, the leader must plan and ask again.
        let now = try await view(needed: 0, since: began)
        let isDown = !now.answering.contains(leaver)
        if mayLeave ?? isDown, now.members == members, !now.isChanging { return nil }
        return
            "Node \(leaver) may have the last copy of a model, and is checking the other copies. Repeat the "
            + "command to wait longer. If its disk is failing, stop that node first."
    }

    /// Proposes one step. Returns nil once it is applied, or why it must be tried again.
    private func propose(_ step: ConfigurationChange) async throws(Refusal) -> String? {
        if let refusal = await objection() { throw refusal }
        var step = step
        if var newcomer = request.newcomer, step.steps == [.init(.addLearner, newcomer.node)] {
            newcomer.incarnation = try await node.visit(newcomer) ?? .zero
            step.context = MemberAddress.encode([newcomer])
        }
        do throws(Refusal) {
            let answer = try await node.ask { [step] in .change($0, step) }
            if case .configuration(let outcome) = answer, let refusal = outcome.refusal { throw refusal }
            return nil
        } catch {
            guard error.code == .unavailable else { throw error }
            return error.message
        }
    }

    /// Asks these members, all at once, to look for their chunk files.
    private mutating func look(at members: [NodeID], needed: UInt64) async {
        let now = node.now
        let patience = min(lookPatience, .nanoseconds(end - min(end, now)))
        for member in members where askedAt[member] == nil { askedAt[member] = now }
        let answers = await withTaskGroup(of: (NodeID, UInt64?).self) { [node, askedAt] group in
            for member in members {
                let age = Duration.nanoseconds(now - askedAt[member, default: now])
                // A member that cannot answer counts as one that has nothing.
                group.addTask { (member, try? await node.completeness(of: member, age: age, patience: patience)) }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        for (member, through) in answers {
            if through != nil { askedAt[member] = nil }
            let isComplete = through.map { $0 >= needed } ?? false
            looks[member] = (isComplete, node.now + (isComplete ? lookPatience : lookPause).nanoseconds)
        }
    }
}
