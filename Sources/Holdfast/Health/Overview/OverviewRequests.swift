internal import ReplicaCore

/// What an `Overview` needs beside the status.
enum OverviewRequests {
    /// Counts and times, and the versions that cannot be pulled. They name no address.
    static let holdings = Request(
        "cluster.holdings", Nothing.self, answers: Overview.Holdings.self, for: .cluster(.status))

    static var handlers: [Handler] {
        [
            .task(holdings) { (_, call) async throws(HoldfastError) in
                let (found, rights) = (try await call.parts.whereabouts(), call.rights)
                let backups = found.repositories.map { repository in
                    let proven = repository.standing.provenMilliseconds
                    return Overview.Holdings.Backup(
                        name: repository.name, newestMilliseconds: repository.standing.newestMilliseconds,
                        provenMilliseconds: proven[BackupLevel.existence.rawValue],
                        restoredMilliseconds: proven[BackupLevel.drill.rawValue],
                        isWithoutModels: found.isWithoutModels(repository))
                }
                let names = found.versions.map(\.name).filter { rights.allows(.model(.pull, $0)) }
                let models = Overview.Holdings.Models(names: Set(names).count, versions: names.count)
                return Overview.Holdings(
                    models: rights.allows(ModelRequests.list.access) ? models : nil, backups: backups,
                    maySeeBackups: rights.allows(BackupRequests.repositories.access), copies: found.summary(for: rights)
                )
            }
        ]
    }
}
