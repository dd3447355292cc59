internal import Primitives
internal import ReplicaCore

/// What an `Overview` needs beside the status.
enum OverviewRequests {
    /// Counts and times, and the versions that cannot be pulled. They name no address.
    static let holdings = Request(
        "cluster.holdings", Nothing.self, answers: Overview.Holdings.self, for: .cluster(.status))

    /// `model list` names them all.
    private static let doubtsMax = 16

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
                        isWithoutModels: found.isWithoutModels(repository), sharesDisk: repository.standing.sharesDisk)
                }
                let names = found.versions.filter { $0.origin.kind != .cache }.map(\.name).filter {
                    rights.allows(.model(.pull, $0))
                }
                let models = Overview.Holdings.Models(names: Set(names).count, versions: names.count)
                var holdings = Overview.Holdings(
                    models: rights.allows(ModelRequests.list.access) ? models : nil, backups: backups,
                    maySeeBackups: rights.allows(BackupRequests.repositories.access), copies: found.summary(for: rights)
                )
                let services = call.parts.services
                let spans = try await services.answering { () throws(Refusal) in try await services.storedSpans() }
                (holdings.historyMilliseconds, holdings.auditMilliseconds) = (spans?.history, spans?.audit)
                holdings.doubtfulNames = try await doubtfulNames(for: call)
                holdings.outages = try await outages(for: call)
                return holdings
            }
        ]
    }

    /// The upstreams that gateways cannot reach; nil if there are none.
    private static func outages(for call: Call) async throws(HoldfastError) -> [Condition]? {
        let (services, now) = (call.parts.services, WallClock.milliseconds)
        let outages = try await services.answering { () throws(Refusal) in
            try await services.read { rows in try UpstreamOutage.read(at: now, rows: rows) }
        }
        // A reason may name a model.
        let seesReason = call.rights.seesNamesInStatus
        let conditions = outages.map {
            Condition(
                id: "upstream-down", severity: .warning, since: $0.since,
                text: "A gateway cannot reach the upstream \($0.upstream), and serves only what the cluster has."
                    + (seesReason ? " \($0.reason)" : ""),
                command: "holdfast model list --partial")
        }
        return conditions.isEmpty ? nil : conditions
    }

    /// Nil if there are none.
    private static func doubtfulNames(for call: Call) async throws(HoldfastError) -> [Condition]? {
        let (services, rights) = (call.parts.services, call.rights)
        let doubts = try await services.answering { () throws(Refusal) in
            try await services.read { rows in
                try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows)
                    .filter { rights.allows(.model(.pull, $0.name)) }.map { ModelVersion($0) }.doubtfulNames
            }
        }
        let conditions = (doubts.filter(\.isUrgent) + doubts.filter { !$0.isUrgent }).prefix(doubtsMax).map {
            Condition(
                id: $0.isUrgent ? "latest-corrected" : "names-alike", severity: $0.isUrgent ? .warning : .info,
                text: $0.text, command: $0.command)
        }
        return conditions.isEmpty ? nil : conditions
    }
}
