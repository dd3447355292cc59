package import HoldfastBase
package import ReplicaCore
internal import Storage

// Which backups belong to one history. Revisions leap wherever a history parts from another, so two timelines whose
// revisions are near each other are one history.
extension Catalog {
    /// The highest revision that the repository shows of each timeline.
    var tips: [Timeline: UInt64] {
        let archived = Dictionary(pieces.map { ($0.timeline, $0.through) }, uniquingKeysWith: max)
        var tips: [Timeline: UInt64] = [:]
        for backup in backups { tips[backup.timeline] = max(tips[backup.timeline] ?? 0, backup.revision) }
        for mark in marks.values { tips[mark.timeline] = max(tips[mark.timeline] ?? 0, mark.revision) }
        for (timeline, tip) in tips { tips[timeline] = max(tip, archived[timeline.name] ?? 0) }
        return tips
    }

    private static func isNear(_ one: UInt64, _ other: UInt64) -> Bool {
        !Leaps.isFar(max(one, other), above: min(one, other))
    }

    /// Gives a recovered cluster its own name where release 0.1.0 let it write under that of its pair of sites. An epoch
    /// has one primary, so the second one that writes in it was recovered. It is the one whose revisions have leapt.
    mutating func separateRecovered() {
        var seen: [(timeline: Timeline, tip: UInt64)] = []
        for (timeline, tip) in tips.sorted(by: { ($0.key.epoch, $0.value) < ($1.key.epoch, $1.value) }) {
            let earlier = seen.filter { $0.timeline.owner == timeline.owner }
            let sameSite = earlier.last { $0.timeline.site == timeline.site }
            if let kin = earlier.last(where: { Self.isNear($0.tip, tip) }) ?? sameSite {
                separated[timeline] = separated[kin.timeline]
            } else if earlier.contains(where: { $0.timeline.epoch == timeline.epoch }) {
                separated[timeline] = timeline.site
            }
            seen.append((timeline, tip))
        }
        for (timeline, owner) in separated {
            for place in backups.indices where backups[place].timeline == timeline {
                backups[place].timeline.owner = owner
            }
            for (name, mark) in marks where mark.timeline == timeline { marks[name]?.timeline.owner = owner }
        }
    }

    /// The other timelines with the same owner: those of the other site, and of other epochs.
    func relatives(of timeline: Timeline) -> [Timeline] {
        tips.keys.filter { $0.owner == timeline.owner && $0 != timeline }
    }

    /// The positions that the newest backup and the marks of a timeline state. A mark of release 0.1.0 has no hash.
    package func statedPositions(in timeline: Timeline) -> [(revision: UInt64, hash: Digest?)] {
        var stated: [(revision: UInt64, hash: Digest?)] = []
        for mark in marks.values where mark.timeline == timeline { stated.append((mark.revision, mark.hash)) }
        if let last = backups.last(where: { $0.timeline == timeline }) { stated.append((last.revision, last.hash)) }
        return stated
    }

    /// Throws if the other site has written here in a later epoch. A primary that is cut off from it may have an old
    /// schedule.
    package func requireNewest(_ timeline: Timeline) throws(HoldfastError) {
        guard relatives(of: timeline).contains(where: { $0.epoch > timeline.epoch }) else { return }
        throw HoldfastError(
            .preconditionFailed,
            "This site removes no backups, because the other site has taken over. Let the sites reach each other. Only if "
                + "the other site is gone for good, type: holdfast site promote --force --accept-loss 0")
    }

    /// If a forced promotion has undone this revision, the revision above which that holds for its timeline; else nil.
    func givenUp(_ revision: UInt64, in timeline: Timeline) -> UInt64? {
        var tip = backups.last { $0.timeline.owner == timeline.owner }.map { HistoryTip($0) }
        if let reader = reader?.tip, reader.timeline.owner == timeline.owner,
            reader.timeline.epoch > tip?.timeline.epoch ?? 0
        {
            tip = reader
        }
        guard let newest = tip, newest.timeline.epoch > timeline.epoch else { return nil }
        if Leaps.isFar(revision, above: newest.revision) { return newest.revision }
        return newest.leaps.first { $0.after < revision && revision < $0.first }?.after
    }

    // MARK: Choosing

    /// Those of these backups that belong to the history that a caller can only mean. Throws if there are several.
    ///
    /// - Parameters:
    ///   - fitting: those of each owner stand oldest first.
    ///   - owner: the caller's own cluster; nil if it has none.
    package func oneHistory(
        among fitting: [BackupManifest], owner: Lineage?
    ) throws(HoldfastError) -> [BackupManifest] {
        var own = fitting.filter { $0.timeline.owner == owner }
        if own.isEmpty, let newest = fitting.max(by: { $0.time < $1.time })?.timeline.owner {
            own = fitting.filter { $0.timeline.owner == newest }
            // A restored cluster takes the place of those that had ended before. Any other two may be anything.
            let others = Set(fitting.map(\.timeline.owner)).subtracting([newest])
            let succession = backups(of: newest).compactMap(\.succeeds).first
            guard others.isSubset(of: succession?.owners ?? []),
                others.isEmpty || lastSign(where: { others.contains($0.owner) }) < succession?.since ?? 0
            else {
                let owners = ([newest] + others.sorted()).prefix(8)
                throw Self.severalHistories(
                    "Several clusters have backups in this repository.",
                    owners.compactMap { owner in fitting.last { $0.timeline.owner == owner } })
            }
        }
        guard let last = own.last else { return own }
        if let pair = contradiction(in: last.timeline) { throw Self.severalHistories(Self.copies, pair) }
        if let rival = rival(of: last.timeline) {
            throw Self.severalHistories(
                "Several clusters have backups here: a site was promoted by force, but the other one wrote last.",
                [last] + backups.filter { $0.timeline == rival }.suffix(1))
        }
        return own
    }

    /// Throws if an unrelated cluster has backups here too. The caller may mean that one, even if it lacks the moment.
    func requireNoStranger(beside chosen: BackupManifest) throws(HoldfastError) {
        var family = Set(
            [chosen.timeline.owner] + backups(of: chosen.timeline.owner).flatMap { $0.succeeds?.owners ?? [] })
        family.formUnion(separated.filter { family.contains($0.key.owner) }.values)
        family.formUnion(
            backups.filter { $0.succeeds?.owners.contains(where: family.contains) == true }.map(\.timeline.owner))
        guard let stranger = backups.first(where: { !family.contains($0.timeline.owner) }) else { return }
        throw Self.severalHistories(
            "Several clusters have backups here, and only one has that moment.", [chosen, stranger])
    }

    /// Says that two copies of one cluster have written under the same name.
    static let copies = "Several clusters have backups here under one name, because one is a copy of the other."

    static func severalHistories(_ cause: String, _ choices: [BackupManifest]) -> HoldfastError {
        let listed = choices.map {
            "\($0.id) of cluster \($0.timeline.owner.hex.prefix(8)), from \(WallClock.text($0.time))"
        }
        return HoldfastError(
            .invalidArgument,
            "\(cause) Name the ID of a backup, such as \(listed.joined(separator: "; or ")). To restore its archive "
                + "too, add --at. See all backups with: holdfast backup list")
    }

    /// Moves a succession back to just after the predecessors' last sign. Their later signs then count as later, even if
    /// the successor's clock was ahead of theirs.
    ///
    /// - Parameter earlier: what the successor's last backup says.
    func dated(_ succession: Succession, after earlier: Succession?) -> Succession {
        let last = lastSign { succession.owners.contains($0.owner) }
        return Succession(owners: succession.owners, since: min(succession.since, last + 1, earlier?.since ?? .max))
    }

    /// The latest time at which one of these timelines has written to the repository.
    private func lastSign(where isMeant: (Timeline) -> Bool) -> UInt64 {
        let times = backups.filter { isMeant($0.timeline) }.map(\.time)
        return marks.values.filter { isMeant($0.timeline) }.map(\.time).reduce(times.max() ?? 0, max)
    }

    /// Two backups that one history cannot have, of which at least one is in this timeline; nil if there are none.
    func contradiction(in timeline: Timeline) -> [BackupManifest]? {
        for newer in backups {
            guard let id = newer.contradicts, let older = backups.first(where: { $0.id == id }) else { continue }
            if [older.timeline, newer.timeline].contains(timeline) { return [older, newer] }
        }
        let own = backups.filter { $0.timeline == timeline }
        for (older, newer) in zip(own, own.dropFirst()) {
            // Backups that ran at once may end in any order.
            let isLater = newer.time - min(newer.time, 1_000) > max(older.time, older.lastWrite)
            if newer.revision == older.revision ? newer.hash != older.hash : newer.revision < older.revision && isLater
            {
                return [older, newer]
            }
        }
        return nil
    }

    /// A timeline that a forced promotion has left behind, but that saved writes from after the last sign of this one.
    private func rival(of timeline: Timeline) -> Timeline? {
        let (tips, last) = (tips, lastSign { $0 == timeline })
        let tip = tips[timeline] ?? 0
        return tips.first { other, otherTip in
            guard other.owner == timeline.owner, other.epoch < timeline.epoch, !Self.isNear(otherTip, tip) else {
                return false
            }
            let name = other.name
            return pieces.contains { $0.timeline == name && $0.time > last }
                || backups.contains { $0.timeline == other && $0.lastWrite > last }
        }?.key
    }
}

extension Repository {
    /// Throws if the archive has another history than this backup at its revision.
    package func requireAgreement(with backup: BackupManifest, in catalog: Catalog) async throws(HoldfastError) {
        let name = backup.timeline.name
        let covering = catalog.pieces.filter {
            $0.timeline == name && $0.copy.isSound && $0.after <= backup.revision && backup.revision <= $0.through
        }
        for piece in covering.sorted(by: { $0.copy.bytes < $1.copy.bytes }).prefix(2) {
            do throws(HoldfastError) {
                let segments = try FeedArchive.segments(
                    in: try await read(piece.copy.name, bytesMax: BackupLimits.largeBytesMax))
                var positions = await vault.threads.compute { segments.flatMap { $0.positions(SHA256.digest) ?? [] } }
                positions += segments.map(\.after)
                guard let same = positions.first(where: { $0.revision == backup.revision }), same.hash != backup.hash
                else { continue }
                let before = catalog.backups.filter { $0.timeline == backup.timeline && $0.precedes(backup) }
                throw Catalog.severalHistories(Catalog.copies, [backup] + before.suffix(1))
            } catch {
                // A restore that needs this piece reports the damage.
                guard error.isDamage else { throw error }
            }
        }
    }
}
