internal import HoldfastBase
package import ReplicaCore

/// What a cluster's rows say about a position in a repository.
enum Kinship {
    /// The cluster's history has it.
    case shared
    /// A leap lies between the two, so a forced promotion has given up one of them.
    case givenUp
    /// The histories differ without a leap, so one is that of a copy.
    case foreign
    /// One of the two chain hashes is not known, for example because the audit trail has expired.
    case unknown

    /// - Parameter isLater: the position is of a later epoch than the rows.
    init<Rows: RowReader & ~Copyable>(revision: UInt64, hash: Digest?, isLater: Bool, rows: borrowing Rows)
        throws(RowError)
    {
        let point = ReadPoint(try AppliedState(loading: rows))
        if revision == 0 {
            self = .shared
        } else if revision > point.revision {
            self = Leaps.isFar(revision, above: point.revision) ? .givenUp : .foreign
        } else if try Leaps.gap(around: revision, at: point, rows: rows) != nil {
            self = .givenUp
        } else if let hash, let own = try FeedReader.hash(after: revision, rows: rows) {
            self = own == hash ? .shared : .foreign
        } else {
            // Without a leap, only a primary that has handed over has a successor.
            self = isLater ? .foreign : .unknown
        }
    }
}

// Compares the other timelines of an owner with the rows of its primary. A switchover and `site enroll` make no leap,
// so only this finds a copy of the disks in another epoch.
extension Catalog {
    /// Whether another timeline shows that a copy has written under this one's name.
    package func hasParted<Rows: RowReader & ~Copyable>(from timeline: Timeline, rows: borrowing Rows)
        throws(RowError) -> Bool
    {
        for other in relatives(of: timeline) {
            for (revision, hash) in statedPositions(in: other) {
                let isLater = other.epoch > timeline.epoch
                if try Kinship(revision: revision, hash: hash, isLater: isLater, rows: rows) == .foreign { return true }
            }
        }
        return false
    }

    /// The IDs of the backups in other timelines that the rows do not show to be of their own history.
    package func unshared<Rows: RowReader & ~Copyable>(with timeline: Timeline, rows: borrowing Rows)
        throws(RowError) -> Set<String>
    {
        var found: Set<String> = []
        for backup in backups(of: timeline.owner) where backup.timeline != timeline {
            if try kinship(of: backup, to: timeline, rows: rows) != .shared { found.insert(backup.id) }
        }
        return found
    }

    /// A backup whose own hash has expired is shared if a later position of its timeline is.
    func kinship<Rows: RowReader & ~Copyable>(of backup: BackupManifest, to timeline: Timeline, rows: borrowing Rows)
        throws(RowError)
        -> Kinship
    {
        let isLater = backup.timeline.epoch > timeline.epoch
        let own = try Kinship(revision: backup.revision, hash: backup.hash, isLater: isLater, rows: rows)
        guard own == .unknown else { return own }
        for (revision, hash) in statedPositions(in: backup.timeline) where revision > backup.revision {
            if try Kinship(revision: revision, hash: hash, isLater: isLater, rows: rows) == .shared { return .shared }
        }
        return .unknown
    }
}
