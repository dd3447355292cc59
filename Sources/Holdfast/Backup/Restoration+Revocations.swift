internal import ReplicaCore
internal import Storage

// What the repository knows about tokens and roles after the restored moment.
extension Restoration {
    /// The tokens and roles of a state, and its revision.
    typealias Access = (table: AccessTable, revision: UInt64)

    /// What a restore says if a later backup or a piece of the archive is damaged.
    static let unreadRevocations =
        "The repository has lost a part of what came after this moment, which may have revoked tokens. See which "
        + "tokens work with: holdfast access token list"

    /// The tokens and roles of the newest later backup that can be read; nil if there is none.
    func accessOfLaterBackup(in directory: RestoreDirectory) async throws(HoldfastError) -> Access? {
        for backup in plan.later?.backups ?? [] {
            let later = Restoration(plan: RestorePlan(backup), reader: reader, threads: threads, rate: rate)
            do throws(HoldfastError) {
                let (access, path) = try await later.withRows(of: try await later.contents(), in: directory) {
                    (rows) throws(HoldfastError) in
                    try await threads.run {
                        (try AccessTable(at: ReadPoint(AppliedState(loading: rows)), rows: rows), rows.path)
                    }
                }
                try await threads.run { try RestoreDirectory.remove(path) }
                return (access, backup.revision)
            } catch {
                // A damaged newer backup, or one of a newer release, is a usual reason to restore an older one.
                guard error.isDamage || error.code == .incompatible else { throw error }
            }
        }
        return nil
    }

    /// Brings tokens and roles up to the end of the archive. `isWhole` is false if the repository has lost a part.
    func latestAccess(from start: Access) async throws(HoldfastError) -> (table: AccessTable, isWhole: Bool) {
        var (table, revision) = start
        var isWhole = true
        for piece in plan.later?.pieces ?? [] where piece.through > revision {
            do throws(HoldfastError) {
                let body = try await reader.read(piece.name, bytesMax: BackupLimits.largeBytesMax)
                table = try await threads.run { [table, revision] in
                    var table = table
                    for entry in try FeedArchive.segments(in: body).flatMap(\.entries) where entry.revision > revision {
                        try table.take(entry)
                    }
                    return table
                }
                revision = piece.through
            } catch {
                guard error.isDamage else { throw error }
                isWhole = false
            }
        }
        return (table, isWhole && revision >= plan.later?.backups.first?.revision ?? 0)
    }
}
