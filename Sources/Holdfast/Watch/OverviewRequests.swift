internal import ReplicaCore

/// What an `Overview` needs beside the status.
enum OverviewRequests {
    /// Counts and times from the node's own rows. They name no model and no address.
    static let holdings = Request(
        "cluster.holdings", Nothing.self, answers: Overview.Holdings.self, for: .cluster(.status))

    static var handlers: [Handler] {
        [
            .task(holdings) { (_, call) async throws(HoldfastError) in
                // A short command has not looked yet.
                if call.parts.state.now.members.everyone.count == 1 { try await call.parts.backups.refresh() }
                let backups = call.parts.backups.repositories.map { repository in
                    let proven = repository.standing.provenMilliseconds
                    return Overview.Holdings.Backup(
                        name: repository.name, newestMilliseconds: repository.standing.newestMilliseconds,
                        provenMilliseconds: proven[BackupLevel.existence.rawValue],
                        restoredMilliseconds: proven[BackupLevel.drill.rawValue])
                }
                return Overview.Holdings(
                    models: try await models(for: call.rights, at: call.parts.services), backups: backups,
                    maySeeBackups: call.rights.allows(BackupRequests.repositories.access))
            }
        ]
    }

    private static func models(for rights: Rights, at node: NodeServices) async throws(HoldfastError)
        -> Overview.Holdings.Models?
    {
        guard rights.allows(ModelRequests.list.access) else { return nil }
        return try await node.answering { () throws(ReplicaCore.Refusal) in
            try await node.read { rows in
                let names = try ModelReader.list(at: ReadPoint(try AppliedState(loading: rows)), rows: rows).filter {
                    !$0.record.isDeleted && $0.fetched?.isPartial != true && rights.allows(.model(.pull, $0.name))
                }.map(\.name)
                return Overview.Holdings.Models(names: Set(names).count, versions: names.count)
            }
        }
    }
}
