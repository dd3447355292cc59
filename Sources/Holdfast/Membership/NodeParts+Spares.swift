internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization

/// What a node's `SpareKeeper` shares with its requests and its conditions.
final class SpareNotes: Sendable {
    /// The changes of the members that callers wait for at this node.
    let operations = Atomic(0)
    /// What the last look has found, and its time in milliseconds since 1970.
    fileprivate let outlook = Mutex<(prospects: [Prospect], time: UInt64)>(([], 0))

    /// The voters that nobody has reached at the last look, if there are spares.
    var missing: [NodeID] { outlook.withLock { $0.prospects.map(\.missing) } }
}

/// What `node-silent` says about a member in a cluster with spares.
struct SpareAdvice: Sendable {
    var automatic: String?
    /// Nil leaves the usual command.
    var command: String?
}

extension NodeParts {
    /// Whether a person has paused what happens by itself, as applied here.
    var automation: Automation { Automation(services.state) }

    /// The advice for each missing voter, and for each spare in case it is silent.
    var spareAdvice: [NodeID: SpareAdvice] {
        let (now, (prospects, time)) = (state.now, spares.outlook.withLock { $0 })
        var advice: [NodeID: SpareAdvice] = [:]
        for spare in now.replicated.spares { advice[spare] = SpareAdvice(command: "holdfast cluster remove \(spare)") }
        for prospect in prospects {
            let command = prospect.spare.map {
                "holdfast cluster replace \(prospect.missing) \($0)=\(now.endpoint(of: $0) ?? "HOST:PORT")"
            }
            advice[prospect.missing] = SpareAdvice(automatic: prospect.sentence(at: time), command: command)
        }
        return advice
    }
}

extension NodeParts: SpareServices {
    /// How long a member may take to say how it is.
    private static let patience = TimeAmount.seconds(2)

    var node: NodeServices { services }

    var isOperated: Bool { spares.operations.load(ordering: .relaxed) > 0 }

    func health(of member: NodeID) async -> MemberHealth? {
        let said =
            member == identity.node
            ? report.node
            : await NodeReport(of: member, at: "", through: peers, deadline: .now() + Self.patience).node
        guard said.role != .unreachable else { return nil }
        return MemberHealth(
            featureVersion: said.featureVersion, isRepairing: said.quarantined || said.voteWithheld,
            isDiskFull: said.full)
    }

    func reaches(_ member: NodeID, from witness: NodeID) async -> Bool? {
        guard witness != identity.node else { return await health(of: member) != nil }
        // A witness that cannot be asked has no say.
        return try? await peers.ask(
            witness, AutomationRequests.reaches, NodeNumber(member), deadline: .now() + Self.patience * 2
        ).isReached
    }

    func record(_ kind: String, _ text: String, reasons: [String]) async throws(ReplicaCore.Refusal) {
        services.log(.warning, text, reasons.isEmpty ? [:] : ["reason": reasons.joined(separator: " ")])
        try await services.refusing { () throws(HoldfastError) in
            try await events.record(kind: kind, text, reasons: reasons, isAutomatic: true)
        }
    }

    func show(_ prospects: [Prospect]) { spares.outlook.withLock { $0 = (prospects, WallClock.milliseconds) } }
}

extension Prospect {
    fileprivate func sentence(at time: UInt64) -> String {
        guard obstacle == nil, let spare else { return "No spare takes its place now, because \(obstacle ?? "")." }
        guard waitMilliseconds > 0 else { return "Node \(spare) (spare) is taking its place." }
        let due = WallClock.text(time + waitMilliseconds)
        let isToday = waitMilliseconds < 12 * 3_600_000
        return "Node \(spare) (spare) takes its place at \(isToday ? "\(due.suffix(9).prefix(5)) UTC" : due)."
    }
}

extension Automation {
    /// `automation-paused`, if it is so.
    var condition: Condition? {
        guard let by, let sinceMilliseconds else { return nil }
        return Condition(
            .automationPaused, node: nil,
            "Automation was paused by \(by) at \(WallClock.text(sinceMilliseconds)). No spare replaces a lost node."
                + (reason.map { " The reason: \($0)" } ?? ""), "holdfast automation resume")
    }
}
