internal import ReplicaCore

// What the cluster and its backups have of each other, for commands that would destroy one of the copies.
extension BackupService {
    /// What this cluster has, or has deleted.
    func liveHistory() async throws(HoldfastError) -> LiveHistory {
        let state = node.state
        let complete = state.completeness.filter { state.members.contains($0.node) }.map(\.through).max() ?? 0
        return try await node.answering { () throws(Refusal) in
            try await node.read { rows in
                let point = ReadPoint(try AppliedState(loading: rows))
                let versions = try ModelReader.list(at: point, rows: rows)
                return LiveHistory(
                    versions: versions.filter { $0.record.isDeleted || $0.publishedRevision <= complete },
                    revision: point.revision, leaps: try Leaps.newest(at: point, rows: rows))
            }
        }
    }

    /// The moments that no archive could get after a compaction through this revision.
    func momentsLost(compactingThrough revision: UInt64) async throws(HoldfastError) -> [String] {
        try await prepare()
        let applied = node.state.applied
        guard let timeline, revision <= applied.revision else { return [] }
        var losses: [String] = []
        for keeper in keepers.sorted(by: { $0.name < $1.name }) {
            let settings = keeper.settings
            guard settings.owner == timeline.owner, settings.schedule.keepMomentsSeconds > 0 else { continue }
            let place = "for point-in-time recovery from '\(keeper.name)'"
            do throws(HoldfastError) {
                let catalog = try await keeper.recentCatalog()
                let bases = Retention(settings.schedule, catalog, current: timeline, now: WallClock.milliseconds).bases
                let lacking = bases.filter { $0.timeline == timeline }.map {
                    catalog.range(from: $0).throughRevision + 1
                }
                if let first = lacking.filter({ $0 >= applied.feedFloor && $0 < revision }).min() {
                    losses.append("the revisions \(first) to \(revision), which are not yet archived \(place)")
                }
            } catch {
                losses.append("perhaps revisions that are not yet archived \(place) (\(error.message))")
            }
        }
        return losses
    }
}
