internal import Primitives
package import ReplicaCore

/// What a schedule keeps of one owner's backups, and what may go.
///
/// Invariants:
/// 1. The newest backup stays, and so does the newest proven one of each level, whatever the schedule and the clock say.
///    Neither a later failure nor a move of the repository ends that.
/// 2. Days, weeks and months are those that have a backup. So a clock that jumps ahead removes at most one of each.
/// 3. While moments are kept, every backup of that time stays, and the newest one before it.
/// 4. No backup and no piece of another owner goes.
/// 5. The last backup with writes that a forced promotion has given up stays, because no later one has those writes.
///    So does the last backup of a timeline that the next one may not continue.
package struct Retention: Sendable {
    /// The backups that go, oldest first.
    package let forgotten: [BackupManifest]
    /// The backups from which the archive must lead on.
    package let bases: [BackupManifest]
    private let catalog: Catalog
    private let current: Timeline
    private let keepsMoments: Bool

    package init(_ schedule: BackupSchedule, _ catalog: Catalog, current: Timeline, now: UInt64) {
        let verdicts = catalog.verdicts
        let since = now - min(now, schedule.keepMomentsSeconds * 1_000)
        var kept = catalog.indispensable(of: current.owner).union(catalog.unreplaced(of: current.owner))
        var bases: [BackupManifest] = []
        let own = catalog.backups(of: current.owner)
        // A damaged backup may still have most things, but it takes no place from a sound one.
        func andSound(_ group: [BackupManifest]) -> [[BackupManifest]] {
            [group, group.filter { verdicts[$0.id]?.damage == nil }]
        }
        for group in catalog.groups(of: current.owner).flatMap(andSound) {
            kept.formUnion(group.suffix(1).map(\.id))
            // Keeps (5).
            let givenUp = group.filter { catalog.givenUp($0.revision, in: $0.timeline) != nil }
            kept.formUnion(Dictionary(givenUp.map { ($0.timeline, $0.id) }) { $1 }.values)
            kept.formUnion(Self.newest(in: group, ofEach: { $0 }, count: schedule.keepDaily))
            // The first of January 1970 was a Thursday, and a week begins on Monday.
            kept.formUnion(Self.newest(in: group, ofEach: { ($0 + 3) / 7 }, count: schedule.keepWeekly))
            kept.formUnion(Self.newest(in: group, ofEach: Self.month, count: schedule.keepMonthly))
        }
        kept.formUnion(own.flatMap { $0.unconfirmed ?? [] })  // Keeps (5).
        let wanted = own.filter(schedule.isMet)
        // Without it, the next full backup would be due at once.
        for group in [wanted, own.filter(schedule.isTried)] where schedule.fullEverySeconds > 0 {
            kept.formUnion(group.filter { $0.kind == .full }.suffix(1).map(\.id))
        }
        if schedule.keepMomentsSeconds > 0 {
            bases =
                andSound(wanted).flatMap { $0.filter { $0.time < since }.suffix(1) } + own.filter { $0.time >= since }
            // A primary that is cut off goes on archiving, and only its own backup leads to those moments.
            let archiving = Set(catalog.pieces.filter { $0.time >= since }.map(\.timeline))
            let earlier = wanted.filter { $0.time < since && archiving.contains($0.timeline.name) }
            bases += Dictionary(earlier.map { ($0.timeline, $0) }) { $1 }.values
        }
        kept.formUnion(bases.map(\.id))
        forgotten = own.filter { !kept.contains($0.id) }
        self.bases = Set(bases).sorted { $0.precedes($1) }
        (self.catalog, self.current, keepsMoments) = (catalog, current, schedule.keepMomentsSeconds > 0)
    }

    /// The pieces that no kept moment needs, or that a longer piece covers.
    package var obsoletePieces: [StoredCopy] {
        timelines.flatMap { timeline in
            let floor = bases.filter { $0.timeline == timeline }.map(\.revision).min()
            // The archive begins before the first backup has ended.
            let waits = timeline == current && keepsMoments
            let name = timeline.name
            let own = catalog.pieces.filter { $0.timeline == name }
                .sorted { ($0.after, $1.through, $0.copy.storedName) < ($1.after, $0.through, $1.copy.storedName) }
            // A backup whose manifest cannot be read now may be the oldest base.
            var covered = catalog.unreadable.isEmpty ? floor ?? (waits ? 0 : .max) : 0
            return own.filter { piece in
                defer { if piece.copy.isSound { covered = max(covered, piece.through) } }
                return piece.through <= covered
            }.map(\.copy)
        }
    }

    /// The marks that newer ones have replaced or whose timelines have nothing left, and the proofs that say nothing
    /// about a kept backup that a newer proof of the same level does not say.
    package var obsoleteDocuments: [String] {
        let (gone, used) = (Set(forgotten.map(\.id)), Set(catalog.pieces.map(\.timeline)))
        let kept = Set(catalog.backups.map(\.id) + catalog.unreadable).subtracting(gone)
        let marks = catalog.marks.filter { _, mark in
            guard mark.timeline.owner == current.owner else { return false }
            let isUsed = mark.timeline == current || used.contains(mark.timeline.name)
            // Without its pieces, a mark would tell a restore of a gap.
            return !keepsMoments || !(isUsed || bases.contains { $0.timeline == mark.timeline })
        }
        // For each level, the backups that no newer proof has passed, and those that no newer one names.
        var unpassed = Dictionary(uniqueKeysWithValues: BackupLevel.allCases.map { ($0, kept) })
        var unnamed = unpassed
        let first = catalog.proofs.last { $0.firstAtPlace == true }?.id
        let proofs = (catalog.proofsOfAllPlaces ?? catalog.proofs).reversed().filter { proof in
            defer {
                unpassed[proof.level]?.subtract(proof.passed)
                unnamed[proof.level]?.subtract(proof.passed + proof.failed.keys)
            }
            // Without it, the proofs of another place would count again.
            guard proof.id != first else { return false }
            // A failure stays as long as its backup: without it, an older pass of a higher level would count again.
            return unpassed[proof.level]?.isDisjoint(with: proof.passed) == true
                && unnamed[proof.level]?.isDisjoint(with: proof.failed.keys) == true
                && !proof.failed.keys.contains { kept.contains($0) && catalog.isLastFailure(proof, of: $0) }
        }
        let writers = timelines.map { $0.name + "-" }
        let superseded = catalog.markNames.filter { name in
            catalog.marks[name] == nil && writers.contains { name.hasPrefix($0) }
        }
        return superseded.union(marks.keys).sorted().map { "marks/" + $0 } + proofs.map { "proofs/" + $0.id }
    }

    private var timelines: Set<Timeline> {
        Set((catalog.backups.map(\.timeline) + catalog.marks.values.map(\.timeline) + [current]))
            .filter { $0.owner == current.owner }
    }

    /// The newest backup of each of the last `count` periods. Keeps (2).
    private static func newest(
        in backups: [BackupManifest], ofEach period: (_ day: UInt64) -> UInt64, count: Int
    ) -> [String] {
        var seen: Set<UInt64> = []
        return backups.reversed().filter { seen.insert(period($0.time / 86_400_000)).inserted }.prefix(count).map(\.id)
    }

    /// A number for the month of a day since 1970, in UTC.
    private static func month(of day: UInt64) -> UInt64 {
        let date = UTCTime(milliseconds: day * 86_400_000).date
        return UInt64(date.year * 12 + date.month)
    }
}

extension Catalog {
    fileprivate func isLastFailure(_ proof: BackupProof, of id: String) -> Bool {
        proofs.last { $0.failed[id] != nil }?.id == proof.id
    }
}
