package import ReplicaCore

/// The revisions at which a version has bytes.
package struct VersionLife: Codable, Sendable, Hashable {
    var name: String
    var version: String
    var published: UInt64
    /// Nil while it is not freed.
    var freed: UInt64?
}

extension VersionLife {
    package init(_ stored: StoredVersion) {
        (name, version, published) = (stored.name, stored.version, stored.publishedRevision)
        freed = stored.record.state == .freed ? stored.modRevision : nil
    }

    var label: String { "\(name)@\(version)" }

    func exists(from first: UInt64, through last: UInt64) -> Bool { published <= last && first < freed ?? .max }

    /// Whether a backup with this `BackupManifest.exclude` goes without the version's bytes.
    func isLeftOut(by exclude: [String]) -> Bool {
        exclude.contains {
            [name, label, BackupManifest.moreLacking].contains($0) || ($0.last == "*" && name.hasPrefix($0.dropLast()))
        }
    }
}

// An incomplete backup has the versions that it lacks in `exclude`, as `NAME@VERSION`. No schedule has such a pattern.
// So no release takes it for a backup that meets the schedule, or lets it stand in for a complete one.
extension BackupManifest {
    /// Stands for the lacking versions that are too many to name.
    static let moreLacking = "*@*"

    /// The versions of which the cluster could not give all chunks.
    package var lacking: [String] { exclude.filter { $0.contains("@") } }

    /// Whether it goes without the bytes of this version, if it lists the version.
    package func leavesOut(_ version: StoredVersion) -> Bool { VersionLife(version).isLeftOut(by: leftOut) }

    /// Whether it was asked to leave models out, and holds none.
    package var leavesOutEveryModel: Bool { versions == 0 && !patterns.isEmpty }

    /// What it leaves out on request.
    var patterns: [String] { exclude.filter { !$0.contains("@") } }

    /// All that it goes without.
    fileprivate var leftOut: [String] { exclude + (dropped ?? []) }

    fileprivate func lists(_ life: VersionLife) -> Bool { life.exists(from: revision, through: revision) }
    func holds(_ life: VersionLife) -> Bool { lists(life) && !life.isLeftOut(by: leftOut) }
}

/// What tells which versions a sound backup has.
package struct BackupHolding: Codable, Sendable, Hashable {
    var id: String
    var revision: UInt64
    var exclude: [String]
    var verifiedMilliseconds: UInt64?
}

extension BackupRepository {
    /// A sound backup that has a version's bytes, and when a check last found all its objects; nil if none is known.
    package func copy(of version: StoredVersion) -> (backup: String, verifiedMilliseconds: UInt64?)? {
        let life = VersionLife(version)
        let holders = (standing.holdings ?? []).filter {
            life.exists(from: $0.revision, through: $0.revision) && !life.isLeftOut(by: $0.exclude)
        }
        return holders.max { $0.verifiedMilliseconds ?? 0 < $1.verifiedMilliseconds ?? 0 }
            .map { ($0.id, $0.verifiedMilliseconds) }
    }
}

// Which backups have the bytes of a version. The manifests tell that, so no table of contents is read.
extension Catalog {
    /// The newest sound backups of an owner, and the newest verified ones, as far as no newer one has all their models.
    package func holdings(of owner: Lineage) -> [BackupHolding] {
        let verdicts = verdicts
        var verified: [String: UInt64] = [:]
        for proof in proofs where proof.level >= .existence { for id in proof.passed { verified[id] = proof.time } }
        var found: [BackupHolding] = []
        for backup in backups(of: owner).reversed() where found.count < BackupLimits.holdingsMax {
            let time = verified[backup.id]
            let isCovered = found.contains {
                $0.exclude.allSatisfy(backup.leftOut.contains) && (time == nil || $0.verifiedMilliseconds != nil)
            }
            guard !isCovered, verdicts[backup.id]?.damage == nil, givenUp(backup.revision, in: backup.timeline) == nil
            else { continue }
            found.append(
                BackupHolding(
                    id: backup.id, revision: backup.revision, exclude: backup.leftOut, verifiedMilliseconds: time))
        }
        return found
    }

    /// For each version, the backups that list it without its bytes. If no sound backup of a timeline has the bytes, the
    /// backup from which the archive leads to the version counts too.
    ///
    /// - Parameter growing: the owner whose archive will get the revisions that it lacks so far.
    package func backups(lacking lives: [VersionLife], growing: Lineage?) -> [[BackupManifest]] {
        let (verdicts, open) = (verdicts, backups.last { $0.timeline.owner == growing }?.id)
        let timelines = Dictionary(grouping: backups, by: \.timeline).values
        var reaches: [String: UInt64] = [:]
        return lives.map { life in
            var found = backups.filter { $0.lists(life) && !$0.holds(life) }
            for own in timelines where !own.contains(where: { $0.holds(life) && verdicts[$0.id]?.damage == nil }) {
                found += own.filter { $0.holds(life) }
                guard let base = own.last(where: { $0.revision < life.published }) else { continue }
                let reach = reaches[base.id] ?? (base.id == open ? .max : range(from: base).throughRevision)
                reaches[base.id] = reach
                if reach >= life.published { found.append(base) }
            }
            return found
        }
    }

    /// The backups of other histories that may list a version without its bytes, at a revision that tells nothing here.
    /// It matches them by time or by name, so the list may include backups that never had the version.
    ///
    /// - Parameter leaps: the revisions that the owner has left out. A forced promotion has given up its backups of these.
    package func backups(mayLack version: StoredVersion, besideHistoryOf owner: Lineage, leaps: [Leaps.Gap])
        -> [BackupManifest]
    {
        let (life, first) = (VersionLife(version), version.record.time)
        let last = life.freed == nil ? .max : version.modTime
        let givenUp = backups.filter { backup in
            backup.timeline.owner == owner && life.isLeftOut(by: backup.leftOut)
                && leaps.contains { $0.after < backup.revision && backup.revision < $0.first }
        }
        let timelines = Dictionary(grouping: backups.filter { $0.timeline.owner != owner }, by: \.timeline).values
        return givenUp
            + timelines.flatMap { own -> [BackupManifest] in
                let meanwhile = own.filter { $0.time >= first && $0.time <= last }
                guard meanwhile.isEmpty else { return meanwhile.filter { life.isLeftOut(by: $0.leftOut) } }
                // The archive may lead to the version.
                return own.last { $0.time < first }.flatMap {
                    range(from: $0).keysUntilMilliseconds >= first ? [$0] : nil
                }
                    ?? []
            }
    }

    /// The freed versions that moments of a range list, that no backup has, and that nobody has asked to leave out.
    func unsaved(in range: MomentRange, freed: [VersionLife]) -> [MomentRange.UnsavedVersion] {
        let own = backups.filter { $0.timeline.owner.hex == range.clusterID }
        return Set(own.flatMap { $0.freed ?? [] } + freed).filter { life in
            life.exists(from: range.fromRevision, through: range.throughRevision)
                && !own.contains { $0.holds(life) }
                && !life.isLeftOut(by: (own.last { $0.revision <= life.published } ?? own.first)?.patterns ?? [])
        }.sorted { $0.published < $1.published }.map {
            MomentRange.UnsavedVersion(
                version: $0.label, fromRevision: max($0.published, range.fromRevision),
                throughRevision: min(($0.freed ?? .max) - 1, range.throughRevision))
        }
    }
}
