package import HoldfastBase
package import ReplicaCore

/// What a repository holds, as of one reading. Everything here is arithmetic on values.
package struct Catalog: Sendable {
    /// The backups of each owner stand oldest first.
    package var backups: [BackupManifest] = []
    /// The IDs of backups whose manifests are damaged.
    package var unreadable: [String] = []
    /// The manifests, proofs and marks that the store lists, but does not give.
    var withheld: [String] = []
    package var unreadableProofs: [String] = []
    /// Oldest first.
    package var proofs: [BackupProof] = []
    /// The same before `forgetOtherPlaces`; nil if the repository has not moved.
    var proofsOfAllPlaces: [BackupProof]?
    /// Those that count, by their names.
    package var marks: [String: ArchiveMark] = [:]
    /// The names of all marks.
    package var markNames: Set<String> = []
    package var pieces: [ArchivePiece] = []
    /// Timelines as a recovered cluster has stored them, with the owner that they have in this catalog.
    package var separated: [Timeline: Lineage] = [:]
    /// A time from this one on is in the reader's future, so it comes from a wrong clock.
    var horizon = UInt64.max
    /// Nil unless a running cluster has compared the catalog with its own history.
    var reader: Reader?

    package func backups(of owner: Lineage) -> [BackupManifest] { backups.filter { $0.timeline.owner == owner } }

    private func ids(like word: String) -> [String] {
        (backups.map(\.id) + unreadable).filter { $0 == word || (word.count >= 4 && $0.hasPrefix(word)) }
    }

    /// The whole ID, if this word names exactly one backup and its manifest is damaged.
    func unreadableBackup(_ word: String) -> String? {
        let found = ids(like: word)
        return unreadable.first { [$0] == found }
    }

    /// The backup whose ID is or begins with this word.
    package func backup(_ word: String) throws(HoldfastError) -> BackupManifest {
        let found = ids(like: word)
        if let backup = backups.first(where: { [$0.id] == found }) { return backup }
        if let id = unreadableBackup(word) {
            throw HoldfastError(.corrupted, "Backup \(id) is damaged. Choose another one from: holdfast backup list")
        }
        throw HoldfastError(
            .notFound,
            "\(found.isEmpty ? "No backup has" : "Several backups have") this ID. Copy one from: holdfast backup list")
    }

    /// Call it before anything is removed. A document that cannot be read now may say that it must stay.
    package func requireDocuments(toForget leaving: [BackupManifest]) throws(HoldfastError) {
        if let name = withheld.first { throw Vault.withheld(name) }
        guard let proof = unreadableProofs.first else { return }
        // No proof keeps a backup if a newer one that leaves out no more has passed the highest level since.
        let later = proofs.filter { Set($0.unread ?? []).isSuperset(of: unreadableProofs) }
        let (verdicts, passed) = (verdicts, Set(later.flatMap(\.passed)))
        let drilled = backups.filter { passed.contains($0.id) && verdicts[$0.id]?.level == .drill }
        for old in leaving {
            let successors = drilled.filter { $0.timeline.owner == old.timeline.owner && old.precedes($0) }
            guard successors.contains(where: { $0.exclude.allSatisfy(old.exclude.contains) }) else {
                throw HoldfastError(
                    .corrupted,
                    "The object proofs/\(proof) cannot be read, so backup \(old.id) stays. Drill a newer backup first: "
                        + "holdfast backup verify --level drill")
            }
        }
    }

    // MARK: Proofs

    /// The highest level that a backup has passed since it last failed; nil for none.
    func proven(_ id: String) -> BackupLevel? { verdicts[id]?.level }

    /// What the proofs say about each backup: its highest level, or why it has failed the last one.
    package var verdicts: [String: (level: BackupLevel?, damage: String?)] {
        var verdicts: [String: (level: BackupLevel?, damage: String?)] = [:]
        var failedAt: [String: BackupLevel] = [:]
        for proof in proofs {
            for (id, reason) in proof.failed { (verdicts[id], failedAt[id]) = ((nil, reason), proof.level) }
            for id in proof.passed {
                // Objects with wrong bytes have markers, so a look at the names tells whether they are mended.
                if let failed = failedAt[id], proof.level < (failed == .drill ? .drill : min(failed, .existence)) {
                    continue
                }
                (verdicts[id], failedAt[id]) = ((max(verdicts[id]?.level ?? proof.level, proof.level), nil), nil)
            }
        }
        return verdicts
    }

    /// Of the proofs from before a move, keeps only the damage that was not mended. The copy may have that too.
    mutating func forgetOtherPlaces() {
        guard let first = proofs.lastIndex(where: { $0.firstAtPlace == true }) else { return }
        proofsOfAllPlaces = proofs
        let before = Catalog(proofs: Array(proofs[..<first])).verdicts
        for place in 0..<first {
            proofs[place].passed = []
            proofs[place].failed = proofs[place].failed.filter { before[$0.key]?.damage != nil }
        }
    }

    /// For each level, the newest of these backups that has passed this level or a higher one.
    func newestProven(among backups: [BackupManifest]) -> [BackupLevel: BackupManifest] {
        let verdicts = verdicts
        var newest: [BackupLevel: BackupManifest] = [:]
        for level in BackupLevel.allCases {
            newest[level] = backups.last { verdicts[$0.id]?.level.map { $0 >= level } ?? false }
        }
        return newest
    }

    /// For each set of patterns that a backup of the owner leaves out, all backups that leave out no more. Only these can
    /// stand in for it.
    func groups(of owner: Lineage) -> [[BackupManifest]] {
        let own = backups(of: owner)
        return Set(own.map(\.exclude)).map { exclude in own.filter { $0.exclude.allSatisfy(exclude.contains) } }
    }

    /// The backups that nobody may forget: the newest proven one of each level and group.
    func indispensable(of owner: Lineage) -> Set<String> {
        Set(groups(of: owner).flatMap { newestProven(among: $0).values.map(\.id) })
    }

    /// The backups that have passed a level at any place, unless a newer one has passed it and has not failed since. A
    /// failure may come from a fault that passes.
    func unreplaced(of owner: Lineage) -> Set<String> {
        var record = Catalog(proofs: proofsOfAllPlaces ?? proofs)
        let now = record.verdicts
        for place in record.proofs.indices { record.proofs[place].failed = [:] }
        let ever = record.verdicts
        var kept: Set<String> = []
        for ids in groups(of: owner).map({ $0.map(\.id) }) {
            for level in BackupLevel.allCases {
                let sound = ids.lastIndex { now[$0]?.level.map { $0 >= level } == true }
                kept.formUnion(ids[(sound ?? 0)...].filter { ever[$0]?.level.map { $0 >= level } == true })
            }
        }
        return kept
    }

    /// Guesses whether an unfinished run is dead: its cluster has finished a later one, or it is a week old.
    package func isDead(at now: UInt64) -> (BackupClaim) -> Bool {
        { claim in
            now - min(now, claim.time) > BackupLimits.claimMilliseconds
                || backups.contains { $0.timeline.owner == claim.owner && $0.time >= claim.time }
        }
    }

    // MARK: Moments

    /// The pieces that lead on from a revision without a gap, in their order.
    package func chain(in timeline: Timeline, from revision: UInt64) -> [ArchivePiece] {
        let name = timeline.name
        let sorted = pieces.filter { $0.copy.isSound && $0.timeline == name && $0.through > revision }
            .sorted { ($0.after, $1.through, $0.copy.storedName) < ($1.after, $0.through, $1.copy.storedName) }
        var chain: [ArchivePiece] = []
        for piece in sorted {
            let end = chain.last?.through ?? revision
            guard piece.after <= end else { break }
            guard piece.through > end else { continue }
            // A piece that a longer one covers is left to the sweep.
            while !chain.isEmpty, piece.after <= (chain.dropLast().last?.through ?? revision) { chain.removeLast() }
            chain.append(piece)
        }
        return chain
    }

    /// The stretches of time in which every moment can be restored, the oldest first. One goes on into a later epoch
    /// if its archive reaches a backup of that epoch.
    package var ranges: [MomentRange] {
        var ranges: [(range: MomentRange, last: BackupManifest)] = []
        var open: [Timeline: (place: Int, reach: UInt64)] = [:]
        let (verdicts, misdated) = (verdicts, misdated)
        for backup in backups.filter({ verdicts[$0.id]?.damage == nil }).sorted(by: {
            $0.revision < $1.revision || ($0.revision == $1.revision && $0.precedes($1))
        }) {
            let timeline = backup.timeline
            if open[timeline].map({ backup.revision > $0.reach }) ?? true {
                var own = range(from: backup)
                let place = ranges.lastIndex {
                    $0.last.timeline.owner == timeline.owner && $0.last.timeline.epoch < timeline.epoch
                        && backup.revision <= $0.range.throughRevision
                }
                open[timeline] = (place ?? ranges.count, own.throughRevision)
                if let place {
                    own.fromMilliseconds = ranges[place].range.fromMilliseconds
                    own.fromRevision = ranges[place].range.fromRevision
                    if !backup.lacking.isEmpty {
                        own.modelsUntilMilliseconds = ranges[place].range.modelsUntilMilliseconds
                    }
                    ranges[place] = (own, backup)
                } else {
                    ranges.append((own, backup))
                }
            }
            guard let (place, reach) = open[timeline], ranges[place].last.timeline == timeline else { continue }
            let marked = lastMarks(in: timeline, through: reach).filter { $0.published <= backup.revision }
            let until = marked.map(\.time).reduce(misdated[backup.id] ?? backup.time, max)
            var range = ranges[place].range
            range.keysUntilMilliseconds = max(range.keysUntilMilliseconds, until)
            if backup.lacking.isEmpty { range.modelsUntilMilliseconds = max(range.modelsUntilMilliseconds, until) }
            ranges[place] = (range, backup)
        }
        return ranges.map { range, last in
            var range = range
            range.lastBackup = last.id
            range.givenUpFromRevision = givenUp(range.throughRevision, in: last.timeline).map {
                max($0 + 1, range.fromRevision)
            }
            return range
        }.sorted { $0.fromMilliseconds < $1.fromMilliseconds }
    }

    /// How far the archive leads on from a backup.
    package func range(from backup: BackupManifest) -> MomentRange {
        let end = chain(in: backup.timeline, from: backup.revision).last
        let revision = end?.through ?? backup.revision
        let time = misdated[backup.id] ?? backup.time
        let later = lastMarks(in: backup.timeline, through: revision).map(\.time) + [end?.time ?? 0]
        return MomentRange(
            clusterID: backup.timeline.owner.hex, timeline: backup.timeline.name,
            fromMilliseconds: max(time, min(backup.time, backup.lastWrite)),
            keysUntilMilliseconds: later.filter { $0 < horizon }.reduce(time, max),
            modelsUntilMilliseconds: backup.lacking.isEmpty ? time : 0, fromRevision: backup.revision,
            throughRevision: revision)
    }

    /// The backups whose clock was ahead, as the reader's clock or a later backup shows. Each has the time of its last
    /// write instead, because it does not prove that nothing was written after that.
    var misdated: [String: UInt64] {
        var (found, limits) = ([String: UInt64](), [Timeline: UInt64]())
        for backup in backups.reversed() {
            let limit = limits[backup.timeline] ?? horizon
            if backup.time > limit { found[backup.id] = min(backup.lastWrite, limit) }
            // Backups that ran at once may end in any order.
            limits[backup.timeline] = min(limit, backup.time + min(backup.milliseconds, 1 << 62))
        }
        return found
    }

    /// The marks with the highest revision up to this one. An earlier leader's mark may have a later time, by a wrong clock.
    private func lastMarks(in timeline: Timeline, through revision: UInt64) -> [ArchiveMark] {
        let reached = marks.values.filter { $0.timeline == timeline && $0.revision <= revision }
        let highest = reached.map(\.revision).max()
        return reached.filter { $0.revision == highest }
    }

    /// Whether pieces that are cut or marked as damaged take some moments away.
    package var hasDamagedPieces: Bool {
        guard pieces.contains(where: { !$0.copy.isSound }) else { return false }
        var whole = self
        for place in pieces.indices { whole.pieces[place].copy.isSound = true }
        return whole.ranges != ranges
    }

    /// The first revision of each gap after these backups. What lies before a timeline's oldest piece is no gap, because
    /// the retention removes it. A gap does not count if a backup ended it before `since`, the oldest kept moment.
    package func gaps(after backups: [BackupManifest], since: UInt64) -> [UInt64] {
        Dictionary(grouping: backups, by: \.timeline).flatMap { timeline, own in
            let (name, revisions) = (timeline.name, own.map(\.revision).sorted())
            let first = pieces.filter { $0.timeline == name }.map(\.after).min()
            let expired = self.backups(of: timeline.owner).filter { $0.time < since }.map(\.revision).max() ?? 0
            return zip(revisions, revisions.dropFirst() + [.max]).compactMap { revision, next -> UInt64? in
                guard let first, first <= revision else { return nil }
                let reach = chain(in: timeline, from: revision).last?.through ?? revision
                guard reach >= expired else { return nil }
                let isLast = revision == self.backups.last { $0.timeline == timeline }?.revision
                // The archive may also just lag behind a backup.
                return (next == .max ? isLast : reach < next) && goesBeyond(reach, in: timeline) ? reach + 1 : nil
            }
        }.sorted()
    }

    /// Whether the archive of a timeline should have, or has, revisions above this one.
    package func goesBeyond(_ revision: UInt64, in timeline: Timeline) -> Bool {
        let name = timeline.name
        return marks.values.contains { $0.timeline == timeline && $0.revision > revision }
            || pieces.contains { $0.timeline == name && $0.through > revision }
    }

    // MARK: For callers

    /// For each level, the time of the newest proven backup of `owner` that leaves out no more than `exclude`.
    package func provenMilliseconds(of owner: Lineage, exclude: [String]?) -> [String: UInt64] {
        let own = backups(of: owner)
        let allowed = exclude ?? own.map(\.patterns).min { $0.count < $1.count } ?? []
        // The age of a backup from the future is unknown, and would stay at zero.
        let proven = newestProven(among: own.filter { $0.time < horizon && $0.exclude.allSatisfy(allowed.contains) })
        return Dictionary(uniqueKeysWithValues: proven.map { ($0.key.rawValue, $0.value.time) })
    }

    /// The public form.
    ///
    /// - Parameter freed: the versions that `owner` has freed. The manifests name only some of them.
    package func summary(for owner: Lineage? = nil, exclude: [String]? = nil, freed: [VersionLife] = [])
        -> BackupCatalog
    {
        let verdicts = verdicts
        let newest = backups.max { $0.time < $1.time }
        let ranges = ranges.map { range in
            var range = range
            let unsaved = unsaved(in: range, freed: range.clusterID == owner?.hex ? freed : [])
            if !unsaved.isEmpty { range.unsavedVersions = unsaved }
            return range
        }
        return BackupCatalog(
            backups: backups.sorted { $0.time < $1.time }.map {
                var summary = BackupSummary($0, proven: verdicts[$0.id]?.level, damage: verdicts[$0.id]?.damage)
                if givenUp($0.revision, in: $0.timeline) != nil { summary.isGivenUp = true }
                return summary
            },
            unreadable: unreadable, ranges: ranges,
            provenMilliseconds: withoutOtherHistories.provenMilliseconds(
                of: owner ?? newest?.timeline.owner ?? .zero, exclude: exclude),
            bucketGraceMillisecondsMax: newest?.bucket?.graceMillisecondsMax)
    }
}
