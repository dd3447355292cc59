internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// Frees deleted versions and compacts history when `Expiry` says that their time is over. Every member measures the
/// time, because it may lead later. Only the leader of a site that takes writes acts.
final class Housekeeping: Sendable {
    private struct Ages {
        var deleted: Expiry
        var history: Expiry
        /// A compaction makes every node read all keys. So it waits until a 24th more than the kept time has gathered.
        var overdue: Expiry
        var rewound: UInt64

        init(_ state: ReplicatedState, historyMilliseconds kept: UInt64) {
            let revision = state.applied.revision
            deleted = Expiry(span: Limits.deletedMilliseconds, revision: revision, clocks: .now)
            history = Expiry(span: kept, revision: revision, clocks: .now)
            overdue = Expiry(span: kept + kept / 24, revision: revision, clocks: .now)
            rewound = state.site.rewoundIndex
        }
    }

    private let node: NodeServices
    private let peers: Peers
    private let watches: WatchHub
    private let historyMilliseconds: UInt64
    private let pause: Duration
    private let ages: Mutex<Ages>

    init(node: NodeServices, peers: Peers, watches: WatchHub, configuration: NodeConfiguration) {
        self.node = node
        self.peers = peers
        self.watches = watches
        historyMilliseconds = UInt64(max(configuration.historyMilliseconds, 1))
        pause = .milliseconds(max(min(configuration.sweepMilliseconds, configuration.historyMilliseconds), 100))
        ages = Mutex(Ages(node.state, historyMilliseconds: historyMilliseconds))
    }

    /// Makes rounds until the task is cancelled.
    func run() async {
        while await node.sleeps(pause) { await round() }
    }

    /// Does what is due now.
    func round() async {
        let ages = ages.withLock { ages in
            let state = node.state
            if state.site.rewoundIndex != ages.rewound { ages = Ages(state, historyMilliseconds: historyMilliseconds) }
            for each in [\Ages.deleted, \.history, \.overdue] {
                ages[keyPath: each].advance(to: state.applied.revision, clocks: .now)
            }
            return ages
        }
        guard node.leads, [.alone, .primary].contains(node.state.site.role), !node.commands.isQuarantined else {
            return
        }
        do throws(ReplicaCore.Refusal) {
            for command in try await dueCommands(ages) {
                if case .refused(let refusal) = try await node.propose(command, patience: .seconds(10)) {
                    throw refusal
                }
            }
        } catch {
            node.log(.notice, "Deleted versions and old values stay until the next try.", ["reason": error.message])
        }
    }

    private func dueCommands(_ ages: Ages) async throws(ReplicaCore.Refusal) -> [Command] {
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
        let (own, deadline) = (node.commands.node, NIODeadline.now() + IntegrityPeers.patience)
        return await withTaskGroup(of: (UInt64, NodeNeeds?).self) { group in
            for member in members where member != own {
                group.addTask { [self] in
                    do throws(HoldfastError) {
                        return (member, try await peers.ask(member, SpaceRequests.needs, Nothing(), deadline: deadline))
                    } catch {
                        node.log(.debug, "Node \(member) did not say what its watches need.", ["reason": error.message])
                        return (member, nil)
                    }
                }
            }
            var all = [own: await NodeNeeds(watches)]
            for await (member, needs) in group { all[member] = needs }
            return all
        }
    }
}
