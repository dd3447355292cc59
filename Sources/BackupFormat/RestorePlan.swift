internal import Primitives
package import HoldfastBase
package import ReplicaCore

/// What a restore reads.
package struct RestorePlan: Codable, Sendable {
    /// What the same cluster has saved after the base. A restore reads only the revocations from it.
    package struct Later: Codable, Sendable {
        /// A piece of the archive, and its last revision.
        package struct Piece: Codable, Sendable {
            package var name: String
            package var through: UInt64
        }

        /// The newest backups, newest first. The others stand in if the first one is damaged.
        package var backups: [BackupManifest]
        /// In the order of their revisions.
        package var pieces: [Piece]
    }

    package var base: BackupManifest
    /// Backups that may have the versions that the base lacks.
    package var donors: [BackupManifest] = []
    /// The pieces of the archive to apply, in their order, up to a time or a revision.
    package var pieces: [String] = []
    package var untilMilliseconds: UInt64?
    package var untilRevision: UInt64?
    /// Why the result will be older than what was asked for; nil if it will not.
    package var shortfall: String?
    /// The claim that protects all of this; nil if the repository took none.
    package var claim: String?
    /// True if it lacks the objects of a backup whose own claim could not be read.
    package var isClaimPartial: Bool?
    /// A forced promotion has given up the revisions above this one; nil if it has given up none that are read.
    var givenUpAbove: UInt64?
    /// The last revision before a forced promotion, if the wanted moment may lie after that promotion.
    var promotedAfter: UInt64?
    /// Says that the caller may mean another cluster or history.
    var choiceWarning: String?
    /// True if the caller has named no backup, and the cluster has taken writes after the base.
    var hasLaterWrites: Bool?
    /// A backup that the base's archive does not reach, if the caller wants the newest moment.
    package var newerBackup: String?
    /// Nil in the plan of a snapshot file.
    package var later: Later?

    /// Exactly one backup.
    package init(_ base: BackupManifest) { self.base = base }

    /// Chooses from a catalog.
    ///
    /// - Parameter owner: whose backups are meant if there are several clusters; nil if the caller has no cluster.
    package init(_ point: RestorePoint, in catalog: Catalog, owner: Lineage?) throws(HoldfastError) {
        let verdicts = catalog.verdicts
        (untilMilliseconds, untilRevision) = (point.milliseconds, point.revision)
        func isEarlyEnough(_ backup: BackupManifest) -> Bool {
            backup.lastWrite <= point.milliseconds ?? .max && backup.revision <= point.revision ?? .max
        }
        if let id = point.backup {
            base = try catalog.backup(id)
            guard isEarlyEnough(base) else {
                throw HoldfastError(
                    .invalidArgument,
                    "Backup \(base.id) is newer than that moment. Leave the ID out, or name an older one.")
            }
        } else {
            let own = try catalog.candidates(owner: owner, where: isEarlyEnough)
            // An older backup that is sound may reach the same moment through the archive.
            let sound = own.last { verdicts[$0.id]?.damage == nil }
            let newest = own[own.count - 1]
            let reaches = sound.map {
                $0.timeline == newest.timeline && catalog.range(from: $0).throughRevision >= newest.revision
            }
            base = reaches == true ? sound ?? newest : newest
        }
        givenUpAbove = catalog.givenUp(base.revision, in: base.timeline)
        later = catalog.later(than: base)
        guard point.backup == nil || point.hasMoment else { return }
        try followArchive(in: catalog)
        let own = catalog.backups(of: base.timeline.owner)
        let end = catalog.pieces.first { $0.copy.name == pieces.last }?.through ?? base.revision
        givenUpAbove = givenUpAbove ?? catalog.givenUp(end, in: base.timeline)
        if untilMilliseconds != nil, case let last = catalog.range(from: base).throughRevision, last < .max {
            promotedAfter = catalog.givenUp(last + 1, in: base.timeline)
        }
        // Backups that leave models out must not push aside those that have them.
        let patterns = Set(own.map(\.exclude)).sorted { ($0.count, $0.joined()) < ($1.count, $1.joined()) }
        for exclude in patterns.prefix(4) {
            let alike = own.filter { $0.exclude == exclude }
            let later = alike.filter { $0.timeline == base.timeline && $0.revision > base.revision }
            // A joined piece may end long after the moment, whose versions only the next backup has.
            let within = later.filter { $0.revision < end }
            let earlier = within.dropLast(2)
            donors += earlier.filter(isEarlyEnough).suffix(1)
            donors += earlier.filter { !isEarlyEnough($0) }.prefix(1)
            donors += within.suffix(2) + later.filter { $0.revision >= end }.prefix(2)
            if !base.exclude.allSatisfy(exclude.contains) { donors += alike.filter { !later.contains($0) }.suffix(1) }
        }
        // After a failover, the new primary's first backup has what the old one could no longer save.
        donors += own.filter { $0.timeline != base.timeline && base.precedes($0) }.prefix(1)
    }

    /// What the caller must know about the state that this plan has led to; nil for nothing.
    package func warning(at revision: UInt64) -> String? {
        var texts = choiceWarning.map { [$0] } ?? []
        if let newerBackup { texts.append("This is not the newest moment: backup \(newerBackup) has later writes.") }
        if let givenUpAbove, revision > givenUpAbove {
            texts.append(
                "This is from a history that was given up: the other site was promoted by force, and went on without its "
                    + "last writes.")
        } else if revision == promotedAfter {
            texts.append(
                "The other site was promoted by force. If it took writes before that moment, they are missing here.")
        }
        return texts.isEmpty ? nil : texts.joined(separator: " ")
    }

    /// The warnings for an extract of this version, or nil. `name` is what the caller has typed.
    package func warning(extracting version: BackupContents.Version, as name: ModelReference) -> String? {
        var texts = warning(at: base.revision).map { [$0] } ?? []
        if hasLaterWrites == true, name.version != version.version {
            texts.append("In that backup, \(name) means \(version.label). It may have meant another version later.")
        }
        return texts.isEmpty ? nil : texts.joined(separator: " ")
    }

    private mutating func followArchive(in catalog: Catalog) throws(HoldfastError) {
        let (range, misdated) = (catalog.range(from: base), catalog.misdated)
        // A later backup with the same revision shows that nothing was written until then.
        let until = catalog.backups(of: base.timeline.owner)
            .filter { (base.revision...range.throughRevision).contains($0.revision) }
            .map { misdated[$0.id] ?? $0.time }.reduce(range.keysUntilMilliseconds, max)
        let reach = "revision \(range.throughRevision), as of \(WallClock.text(until))"
        guard untilMilliseconds ?? 0 <= until, untilRevision ?? 0 <= range.throughRevision else {
            throw HoldfastError(
                .notFound,
                "The repository does not have that moment. The nearest one before it is \(reach). Restore it with "
                    + "--revision \(range.throughRevision), or see all ranges with: holdfast backup list")
        }
        let chain = catalog.chain(in: base.timeline, from: base.revision)
        // A time that a later piece undercuts comes from a clock that was ahead, and proves nothing.
        var (times, limit) = ([base.time] + chain.map(\.time), catalog.horizon)
        for place in times.indices.reversed() {
            if times[place] > limit { times[place] = 0 } else { limit = times[place] }
        }
        var revision = base.revision
        for (piece, time) in zip(chain, times) {
            guard time < untilMilliseconds ?? .max, revision < untilRevision ?? .max else { break }
            pieces.append(piece.copy.name)
            revision = piece.through
        }
        guard untilMilliseconds == nil, untilRevision == nil else { return }
        newerBackup =
            catalog.withoutOtherHistories.backups(of: base.timeline.owner).last { [base] in
                base.precedes($0) && $0.revision > range.throughRevision
            }?.id
        let successors = catalog.marks.values.map(\.timeline).filter {
            $0.owner == base.timeline.owner && $0.epoch > base.timeline.epoch
        }
        if catalog.goesBeyond(range.throughRevision, in: base.timeline) {
            shortfall = "The archive has a gap, so it leads only to \(reach)."
        } else if successors.contains(where: { catalog.goesBeyond(range.throughRevision, in: $0) }) {
            shortfall = "The sites have changed their roles since this backup, so the archive leads only to \(reach)."
        }
    }
}

extension Catalog {
    /// What the owner of a backup has saved since, at either site.
    fileprivate func later(than base: BackupManifest) -> RestorePlan.Later {
        let own = backups(of: base.timeline.owner)
        let marked = marks.values.map(\.timeline).filter { $0.owner == base.timeline.owner }
        let timelines = Set((own.map(\.timeline) + marked).map(\.name))
        let later = pieces.filter { timelines.contains($0.timeline) && $0.through > base.revision }
        return RestorePlan.Later(
            backups: own.filter(base.precedes).suffix(3).reversed(),
            pieces: later.sorted { ($0.through, $0.after) < ($1.through, $1.after) }.map {
                .init(name: $0.copy.name, through: $0.through)
            })
    }

    /// The fitting backups of the cluster that a caller can only mean, oldest first; one at least.
    package func candidates(
        owner: Lineage?, where fits: (BackupManifest) -> Bool = { _ in true }
    ) throws(HoldfastError) -> [BackupManifest] {
        if let id = unreadable.first {
            throw HoldfastError(
                .corrupted,
                "Backup \(id) is damaged, and it may be the one that you mean. Name the ID of another one from: "
                    + "holdfast backup list")
        }
        let fitting = backups.filter(fits)
        guard !fitting.isEmpty else {
            throw HoldfastError(
                .notFound,
                backups.isEmpty
                    ? "The repository has no backup yet. Make one with: holdfast backup run"
                    : "All backups are newer than that moment, and times are in UTC. See them with: holdfast backup list"
            )
        }
        let chosen = try oneHistory(among: fitting, owner: owner)
        if let last = chosen.last, last.timeline.owner != owner { try requireNoStranger(beside: last) }
        return chosen
    }
}

extension Repository {
    /// Chooses what a restore reads, and claims it. The caller releases the claim. Keeps (3).
    ///
    /// - Parameter compare: compares the catalog with the history of the caller's cluster, if the caller has one.
    package func plan(
        _ point: RestorePoint, compare: @Sendable (Catalog) async throws(HoldfastError) -> Catalog = { $0 }
    ) async throws(HoldfastError) -> RestorePlan {
        for _ in 0..<BackupLimits.startsMax {
            let doomedBefore = try await doomed()
            var catalog = try await compare(try await catalog())
            let owner = catalog.reader?.tip.timeline.owner
            catalog.pieces.removeAll { doomedBefore.contains($0.copy.name) }
            var plan = try RestorePlan(try await withModel(point, in: catalog, owner: owner), in: catalog, owner: owner)
            plan.choiceWarning = catalog.warning(reading: plan, isNamed: point.backup != nil)
            if point.backup == nil {
                try await requireAgreement(with: plan.base, in: catalog)
                let known = [
                    catalog.backups(of: plan.base.timeline.owner).last?.revision, catalog.reader?.tip.revision,
                ]
                plan.hasLaterWrites =
                    known.compactMap(\.self).reduce(catalog.range(from: plan.base).throughRevision, max)
                    > plan.base.revision
            }
            let ids = ([plan.base] + plan.donors).map(\.id)
            var own = BackupClaim(time: WallClock.milliseconds, objects: plan.pieces)
            var unclaimed = ids.count
            for id in ids {
                do throws(HoldfastError) {
                    guard let claim = try await claim(of: id) else { continue }
                    own.objects += claim.objects
                    own.lists += claim.lists
                    unclaimed -= 1
                } catch {
                    guard error.code == .corrupted else { throw error }
                }
            }
            let run = "restore-" + Self.newRun()
            do throws(HoldfastError) {
                try await vault.write(own, at: "needs/" + run)
                plan.claim = run
                if unclaimed > 0 { plan.isClaimPartial = true }
            } catch {
                // Credentials that can only read, or a full store, must not stand in the way of a restore.
                if Task.isCancelled { throw error }
                // It may be stored with wrong bytes. If it stays, the next sweep names it.
                if error.code == .outcomeUnknown { try? await release([run]) }
            }
            // If the backups still exist, their own claims have protected their objects until now.
            let doomed = try await doomed()
            let (listed, pieces) = (try await listed(), try await inventory(of: "feed/"))
            if ids.allSatisfy(listed.contains),
                plan.pieces.allSatisfy({ !doomed.contains($0) && pieces.sound($0) != nil })
            {
                return plan
            }
            if let claim = plan.claim { try await release([claim]) }
        }
        throw HoldfastError(.unavailable, "Somebody keeps removing what this restore needs. Try again.")
    }
}
