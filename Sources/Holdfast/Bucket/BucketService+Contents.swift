internal import ChunkReplication
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Synchronization

// What an operator asks of the leader about the bucket's contents: to check, to purge and to import.
extension BucketService {
    /// Lists the bucket now, and reads all of it if that is asked for. The owner also erases what `delete --now` has
    /// freed.
    func check(readsAll: Bool) async throws(HoldfastError) -> BucketCheck {
        let record = try await currentRecord()
        do throws(HoldfastError) {
            return try await check(record, readsAll: readsAll)
        } catch {
            // A clone may find out only now that another cluster writes.
            guard record.isOwn, node.state.bucket?.isOwn == false else { throw error }
            return try await check(try await currentRecord(), readsAll: readsAll)
        }
    }

    private func check(_ record: BucketRecord, readsAll: Bool) async throws(HoldfastError) -> BucketCheck {
        let findings = try await node.answering { () throws(ReplicaCore.Refusal) in
            do throws(ReplicaCore.Refusal) {
                var findings = try await keeper.list(record)
                if readsAll { findings.bad += try await keeper.readAll(record, isPaced: false) }
                return findings
            } catch {
                link.noteFailure()
                throw error
            }
        }
        var check = BucketCheck(objects: findings.objects, deletedObjects: 0, badObjects: findings.bad, heldObjects: 0)
        // A chunk without a row can be lost too, as after a restore.
        let hasKey = try await link.opened(record) != nil
        let lost = try await node.answering { () throws(ReplicaCore.Refusal) in
            if hasKey { try await keeper.findLost(record) }
            return try await keeper.lostVersions(record)
        }
        check.badObjects = max(check.badObjects, UInt64(lost.count))
        check.findings = lost.map { "WARNING: \($0) cannot be pulled now. The nodes and the bucket lack parts of it." }
        if !hasKey {
            check.findings?.append("WARNING: This cluster lacks the key, so it has not looked at the bucket.")
        }
        guard record.isOwn, node.state.featureVersion >= FeatureVersion.fifth else {
            let why = record.isOwn ? "not every node is upgraded yet" : "this cluster only reads the bucket"
            check.findings?.append("Nothing is erased, because \(why).")
            return check
        }
        let waiting = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.versionsWaitingForStandby(record)
        }
        let swept = try await sweep(BucketSweep(.erased), record)
        let erased = BucketPurge(swept)
        let sharing = Set(swept.versions.values.filter(\.hasKeptChunks).map(\.stored.fullName))
        (check.deletedObjects, check.heldObjects) = (erased.objects, erased.heldObjects)
        check.findings? +=
            waiting.map { "WARNING: \($0) is NOT erased. The second site does not have its deletion yet." }
            + erased.versions.filter(\.isChosen).map { version in
                if let reason = version.staysBecause {
                    return "WARNING: \(version.name) is NOT erased\(version.bytes > 0 ? " wholly" : ""). \(reason)"
                }
                let backups = version.backups.joined(separator: ", ")
                let rest = sharing.contains(version.name) ? ", except for the chunks that other versions have too" : ""
                return "\(version.name) is erased\(rest)."
                    + (backups.isEmpty ? "" : " These backups lack it now: \(backups).")
            }
        if swept.arrivingObjects > 0, !swept.versions.values.contains(where: { $0.obstacles.contains(.arriving) }) {
            check.findings?.append(
                "WARNING: The leader may still be storing parts of a deleted version, which are NOT erased. Try again in "
                    + "ten minutes.")
        }
        let left = swept.versions.values.filter { $0.isDeleted && !$0.isChosen }.map(\.stored)
        if !left.isEmpty {
            // Whoever has erased a model also means its older versions.
            let meant = Set(swept.versions.values.filter(\.isChosen).map(\.stored.name))
            let near = left.filter { meant.contains($0.name) }
            check.findings?.append(
                "\(near.isEmpty ? "" : "WARNING: ")NOT erased: \(SiteService.list((near.isEmpty ? left : near).map(\.fullName).sorted())). "
                    + "They were deleted without --now or by a former owner, or a rejoin has undone them. "
                    + "Remove them with: holdfast bucket purge"
            )
        }
        if erased.objects > 0, (try await link.open(record).vault.store as? S3Store)?.keepsVersions == true {
            check.findings?.append(
                "WARNING: The bucket keeps old versions of deleted objects. Their bytes are NOT erased until you or a "
                    + "lifecycle rule remove these.")
        }
        check.findings? += swept.repaired.map { "WARNING: The record of \($0) was damaged. It is repaired." }
        if readsAll {
            let damaged = try await node.answering { () throws(ReplicaCore.Refusal) in
                try await keeper.damagedVersionsWithoutRows(record)
            }
            check.badObjects += UInt64(damaged.count { !$0.isDeleted })
            check.findings? += damaged.map {
                "WARNING: \($0.name) is damaged. \($0.isDeleted ? "It is deleted" : "Only the bucket has it"), so the "
                    + "leader cannot repair it. Bring its objects back, or purge it."
            }
        }
        if let trouble = node.state.bucket?.trouble, !trouble.isEmpty {
            check.findings?.append("WARNING: The leader's last attempt to store chunks has failed. \(trouble)")
        }
        return check
    }

    func purge(_ wish: BucketPurge.Wish) async throws(HoldfastError) -> BucketPurge {
        let record = try await currentRecord(for: "A purge")
        guard record.isOwn else {
            throw HoldfastError(
                .preconditionFailed,
                "This cluster only reads the bucket, so it deletes nothing. See: holdfast bucket status")
        }
        var asked = BucketSweep(.all)
        (asked.names, asked.confirmed, asked.isDry) = (wish.names, wish.confirmed, wish.isDryRun)
        let holds = try await status()?.holds?.map(\.id) ?? []
        for hold in wish.holds {
            guard holds.contains(hold.lowercased()), let id = UInt64(hold, radix: 16) else {
                throw HoldfastError(.notFound, "No other cluster has the hold '\(hold)'. See: holdfast bucket status")
            }
            asked.endedHolds.append(id)
        }
        if !wish.isDryRun { try await propose(.purge((wish.names + wish.holds).joined(separator: " ")), of: record) }
        return BucketPurge(try await sweep(asked, record))
    }

    func importVersions(_ wish: BucketImportWish) async throws(HoldfastError) -> BucketImport {
        let record = try await currentRecord(for: "An import")
        let history = wish.history.flatMap { UInt64($0, radix: 16) }
        if let text = wish.history, history == nil {
            throw HoldfastError(.invalidArgument, "'\(text)' is no history. Its ID has 16 hex digits.")
        }
        // No purge may run meanwhile.
        try await changing.take(1)
        defer { changing.give(1) }
        state.withLock { $0.isHeldForImport = false }
        defer { state.withLock { $0.isHeldForImport = nil } }
        while node.leads, state.withLock({ $0.isHeldForImport == false }), await node.sleeps(.milliseconds(20)) {}
        let outcome = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.importVersions(wish.names, history: history, record)
        }
        return BucketImport(
            imported: outcome.imported, present: outcome.present, deleted: outcome.deleted,
            passedOver: outcome.passedOver,
            failed: outcome.failed.map { BucketImport.Failure(name: $0.subject, reason: $0.reason) })
    }

    private func sweep(_ wish: BucketSweep, _ record: BucketRecord) async throws(HoldfastError) -> BucketSweep {
        try await changing.take(1)
        defer { changing.give(1) }
        return try await node.answering { () throws(ReplicaCore.Refusal) in try await keeper.sweep(wish, record) }
    }

    /// - Parameter work: what needs feature version 5.
    func currentRecord(for work: String? = nil) async throws(HoldfastError) -> BucketRecord {
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        if let work, node.state.featureVersion < FeatureVersion.fifth {
            throw HoldfastError(ReplicaCore.Refusal.needsUpgrade(work, to: FeatureVersion.fifth))
        }
        let record = try record()
        guard record.isLeaving else { return record }
        throw HoldfastError(.preconditionFailed, "The cluster is leaving its bucket. See: holdfast bucket status")
    }
}

extension BucketPurge {
    fileprivate init(_ sweep: BucketSweep) {
        let holds = sweep.holders.sorted().map(BucketHold.label)
        let versions = sweep.versions.values.map { version in
            let reason: String? =
                if !version.isChosen {
                    version.stored.record.isDeleted ? "It was deleted after the question." : "Nobody has deleted it."
                } else if version.obstacles.contains(.held) {
                    "Another cluster holds it: \(holds.joined(separator: ", "))."
                } else if version.obstacles.contains(.inUse) {
                    "A pull or a backup still reads it."
                } else if version.obstacles.contains(.arriving) {
                    "The leader may still be storing parts of it. Try again in ten minutes."
                } else if version.obstacles.contains(.unpublished) {
                    "An unfinished push, or an orphan of a failover, has its chunks too. Abort or drop that first."
                } else {
                    version.obstacles.contains(.shared)
                        ? "It shares chunks with a version that only the bucket has." : nil
                }
            return Version(
                name: version.stored.fullName, isChosen: version.isChosen, bytes: version.bytes,
                backups: version.losesObjects ? version.backups : [], staysBecause: reason)
        }
        self.init(
            versions: versions.sorted { $0.name < $1.name }, objects: sweep.objects, bytes: sweep.bytes,
            heldObjects: sweep.heldObjects, holds: holds)
    }
}
