package import ReplicaCore

// Whether a backup is of the history that its reader means. A clone and a promoted site write under the reader's name,
// so only the reader's chain hashes can tell.
extension Catalog {
    /// What a running cluster's rows say about the repository.
    struct Reader: Sendable {
        var tip: HistoryTip
        /// The backups under the reader's name that its history does not have.
        var foreignBackups: Set<String> = []
        /// The timelines under the reader's name whose archive ends in another history.
        var foreignArchives: Set<Timeline> = []
    }

    /// The same catalog, compared with the rows of a primary. The rows must be newer than the catalog.
    package func seen<Rows: RowReader & ~Copyable>(from timeline: Timeline, rows: borrowing Rows) throws -> Catalog {
        // `givenUp` tells of the earlier epochs.
        func isForeign(_ kinship: Kinship, in other: Timeline) -> Bool {
            kinship == .foreign || kinship == .givenUp && other.epoch >= timeline.epoch
        }
        var (catalog, reader) = (self, Reader(tip: try HistoryTip(of: timeline, rows: rows)))
        for backup in backups(of: timeline.owner) {
            let isLater = backup.timeline.epoch > timeline.epoch
            let kinship = try Kinship(revision: backup.revision, hash: backup.hash, isLater: isLater, rows: rows)
            if isForeign(kinship, in: backup.timeline) { reader.foreignBackups.insert(backup.id) }
        }
        for mark in marks.values where mark.timeline.owner == timeline.owner {
            let isLater = mark.timeline.epoch > timeline.epoch
            let kinship = try Kinship(revision: mark.revision, hash: mark.hash, isLater: isLater, rows: rows)
            if isForeign(kinship, in: mark.timeline) { reader.foreignArchives.insert(mark.timeline) }
        }
        catalog.reader = reader
        return catalog
    }

    /// The catalog without the backups that were given up or are a clone's. Their proofs say nothing about the rest.
    var withoutOtherHistories: Catalog {
        var rest = self
        rest.backups.removeAll {
            givenUp($0.revision, in: $0.timeline) != nil || reader?.foreignBackups.contains($0.id) == true
        }
        return rest
    }

    /// Warns if the caller may mean another history than the one that a plan reads.
    ///
    /// - Parameter isNamed: the caller has given the ID of the plan's base.
    func warning(reading plan: RestorePlan, isNamed: Bool) -> String? {
        let (timeline, name) = (plan.base.timeline, plan.base.timeline.owner.hex.prefix(8))
        // An ID chooses a backup, but a clone may have written the archive after it.
        let readsArchive = !plan.pieces.isEmpty || plan.untilMilliseconds != nil
        if let reader {
            if reader.foreignBackups.contains(plan.base.id) || readsArchive && reader.foreignArchives.contains(timeline)
            {
                return
                    "This may be from another history, because a clone or the other site has written to the repository."
            }
            if reader.tip.timeline.owner != timeline.owner, !isNamed || readsArchive {
                return "This is from the history of another cluster, a clone or a predecessor, \(name)."
            }
        }
        if readsArchive, contradiction(in: timeline) != nil {
            return "\(Self.copies) The archive may be that of either."
        }
        guard reader == nil, !isNamed else { return nil }
        // A restore of the newest moment may take another cluster, and that one may have run at this moment too.
        let isUsual = (try? oneHistory(among: backups, owner: nil))?.last?.timeline.owner == timeline.owner
        // A practice copy looks like the successor of a cluster that is only quiet.
        let lacksWrites = tips.contains { other, tip in
            other.owner != timeline.owner && plan.base.leaps?.contains { $0.after < tip && tip < $0.first } == true
        }
        return isUsual && !lacksWrites
            ? nil : "Several clusters have backups here. This is from \(name), and may lack writes of the others."
    }

    /// Warns if a check has read a clone's backup, or none of the reader's history.
    package func warning(checking checked: [BackupManifest]) -> String? {
        guard let owner = reader?.tip.timeline.owner, let last = checked.last else { return nil }
        let own = Set(withoutOtherHistories.backups(of: owner).map(\.id))
        guard !checked.contains(where: { own.contains($0.id) }) else {
            return checked.last { reader?.foreignBackups.contains($0.id) == true }.map {
                "Backup \($0.id) is of another history."
            }
        }
        let source =
            if last.timeline.owner != owner {
                "another cluster, \(last.timeline.owner.hex.prefix(8))"
            } else {
                reader?.foreignBackups.contains(last.id) == true ? "another history" : "a history that was given up"
            }
        return "The check has read only backups of \(source). It proves nothing about this cluster's data."
    }
}
