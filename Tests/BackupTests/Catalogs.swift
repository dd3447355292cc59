import ReplicaCore

@testable import BackupFormat

/// Milliseconds.
let hour: UInt64 = 3_600_000
let day = 24 * hour

extension Timeline {
    static let own = Timeline(site: Lineage(1, 1), SiteRecord())
    static let other = Timeline(site: Lineage(2, 2), SiteRecord())
}

// Catalogs that are written by hand.
extension Catalog {
    /// Adds the newest backup. Its last write is as old as the backup.
    mutating func add(
        _ id: String, at time: UInt64, revision: UInt64 = 0, kind: BackupKind = .incremental, exclude: [String] = [],
        in timeline: Timeline = .own
    ) {
        backups.append(
            BackupManifest(
                id: id, number: UInt64(backups.count + 1), cluster: "demo", timeline: timeline, kind: kind, time: time,
                lastWrite: time, revision: revision, hash: .zero, exclude: exclude))
    }

    mutating func prove(_ level: BackupLevel, _ passed: [String] = [], failed: [String] = [], at time: UInt64 = 0) {
        proofs.append(
            BackupProof(
                id: "\(proofs.count)", level: level, number: UInt64(proofs.count), time: time, milliseconds: 0,
                passed: passed, failed: Dictionary(uniqueKeysWithValues: failed.map { ($0, "broken") })))
    }

    mutating func archive(
        _ after: UInt64, _ through: UInt64, at time: UInt64 = 0, isSound: Bool = true, in timeline: Timeline = .own
    ) {
        let copy = StoredCopy("feed/\(timeline.name)/\(after)-\(through)-\(time)-run.0.9", bytes: isSound ? 9 : 8)
        if let piece = copy.flatMap(ArchivePiece.init) { pieces.append(piece) }
    }

    mutating func mark(_ revision: UInt64, at time: UInt64, published: UInt64 = 0, in timeline: Timeline = .own) {
        marks["\(marks.count)"] = ArchiveMark(timeline: timeline, time: time, revision: revision, published: published)
    }

    /// A backup at revision 10, and the archive from there to revision 30. The time is 100 times the revision.
    static var archived: Catalog {
        var catalog = Catalog()
        catalog.add("first", at: 1_000, revision: 10)
        catalog.archive(10, 20, at: 2_000)
        catalog.archive(20, 30, at: 3_000)
        return catalog
    }
}

/// The revisions of pieces, like "10-20".
func spans(_ names: [String]) -> [String] {
    names.map { ($0.split(separator: "/").last ?? "").split(separator: "-").prefix(2).joined(separator: "-") }
}
