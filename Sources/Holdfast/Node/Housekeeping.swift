internal import Logging
internal import ReplicaCore
internal import Synchronization

/// Frees deleted versions, compacts history and shortens the audit trail when `Expiry` says that their time is over.
/// Every member measures the time, because it may lead later. Only the leader acts; at a standby only on the trail.
final class Housekeeping: Sendable {
    private struct Ages {
        var deleted: Expiry
        var history: Expiry
        /// A compaction makes every node read all keys. So it waits until a 24th more than the kept time has gathered.
        var overdue: Expiry
        /// The same two for the audit trail.
        var trail: Expiry
        var overdueTrail: Expiry
        var rewound: UInt64
        var spans: Timekeeper.Spans

        init(_ state: ReplicatedState, _ spans: Timekeeper.Spans) {
            let (kept, audited) = (spans.history ?? .max / 2, spans.audit ?? .max / 2)
            let revision = state.applied.revision
            deleted = Expiry(span: Limits.deletedMilliseconds, revision: revision, clocks: .now)
            history = Expiry(span: kept, revision: revision, clocks: .now)
            overdue = Expiry(span: kept + kept / 24, revision: revision, clocks: .now)
            trail = Expiry(span: audited, revision: revision, clocks: .now)
            overdueTrail = Expiry(span: audited + audited / 24, revision: revision, clocks: .now)
            (rewound, self.spans) = (state.site.rewoundIndex, spans)
        }
    }

    let times: Timekeeper
    private let watches: WatchHub
    private let accessLog: AccessLog
    private let ages: Mutex<Ages>
    private var node: NodeServices { times.node }

    init(times: Timekeeper, watches: WatchHub, accessLog: AccessLog) {
        (self.times, self.watches, self.accessLog) = (times, watches, accessLog)
        ages = Mutex(Ages(times.node.state, Timekeeper.Spans()))
    }

    /// Makes rounds until the task is cancelled.
    func run() async {
        while await node.sleeps(pause) { await round() }
    }

    private var pause: Duration {
        let history = times.configuration.keptTimes.history ?? node.state.keptTimes.history ?? .max
        return .milliseconds(max(min(times.configuration.sweepMilliseconds, Int(clamping: history)), 100))
    }

    /// Does what is due now.
    func round() async {
        do throws(ReplicaCore.Refusal) {
            // No member's longer time may be overlooked.
            let isInCharge = times.isInCharge
            if isInCharge { try await times.settle() }
            let ages = advance(with: try await times.spans())
            accessLog.keep(for: ages.spans.audit)
            guard isInCharge, node.leads else { return }
            for command in try await dueCommands(ages) + trailCommands(ages) {
                if case .refused(let refusal) = try await node.propose(command, patience: .seconds(10)) {
                    throw refusal
                }
            }
        } catch {
            node.log(.notice, "Deleted versions and old values stay until the next try.", ["reason": error.message])
        }
    }

    private func advance(with spans: Timekeeper.Spans) -> Ages {
        ages.withLock { ages in
            let state = node.state
            if state.site.rewoundIndex != ages.rewound {
                ages = Ages(state, spans)
            } else if spans != ages.spans {
                let deleted = ages.deleted
                ages = Ages(state, spans)
                ages.deleted = deleted
            }
            for each in [\Ages.deleted, \.history, \.overdue, \.trail, \.overdueTrail] {
                ages[keyPath: each].advance(to: state.applied.revision, clocks: .now)
            }
            return ages
        }
    }

    private func trailCommands(_ ages: Ages) async throws(ReplicaCore.Refusal) -> [Command] {
        guard try await node.read({ try ages.overdueTrail.trail(rows: $0) }) != nil else { return [] }
        let members = node.state.members
        let trail = ages.trail.confirmed(
            by: await needs(of: members.everyone).mapValues(\.timeMilliseconds), of: members)
        return try await node.read { try trail.trail(rows: $0) }.map { [.audit(.expire(through: $0))] } ?? []
    }

    private func dueCommands(_ ages: Ages) async throws(ReplicaCore.Refusal) -> [Command] {
        guard [.alone, .primary].contains(node.state.site.role) else { return [] }
        let (versions, isOverdue) = try await node.read { rows in
            let versions = try ModelReader.deleted(rows: rows).filter {
                ages.deleted.isOld($0.modRevision, time: $0.modTime)
            }
            return (versions, try ages.overdue.compaction(rows: rows) != nil)
        }
        guard isOverdue || !versions.isEmpty else { return [] }
        let members = node.state.members
        let needs = await needs(of: members.everyone)
        let times = needs.mapValues(\.timeMilliseconds)
        let (deleted, history) = (
            ages.deleted.confirmed(by: times, of: members), ages.history.confirmed(by: times, of: members)
        )
        var commands = versions.filter { deleted.isOld($0.modRevision, time: $0.modTime) }.map { Command.free($0) }
        let watched = needs.values.compactMap(\.watchedRevision).min() ?? .max
        if isOverdue, let revision = try await node.read({ try history.compaction(through: watched, rows: $0) }) {
            commands.append(.compact(revision: revision))
        }
        return commands
    }

    /// What the members say that answer in time.
    private func needs(of members: [UInt64]) async -> [UInt64: NodeNeeds] {
        let own = node.commands.node
        var all = await times.peers.needs(of: members.filter { $0 != own }, at: node)
        all[own] = await NodeNeeds(watches)
        return all
    }
}
