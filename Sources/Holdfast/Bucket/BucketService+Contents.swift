internal import ChunkReplication
internal import NIOCore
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
        guard record.isOwn, node.state.featureVersion >= FeatureVersion.fifth else {
            let why = record.isOwn ? "not every node is upgraded yet" : "this cluster only reads the bucket"
            check.findings = ["Nothing is erased, because \(why)."]
            if try await link.opened(record) == nil {
                check.findings?.append("WARNING: This cluster lacks the key, so it has not looked at the bucket.")
            }
            return check
        }
        let waiting = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.versionsWaitingForStandby(record)
        }
        let swept = try await sweep(BucketSweep(.erased), record)
        let erased = BucketPurge(swept)
        (check.deletedObjects, check.heldObjects) = (erased.objects, erased.heldObjects)
        check.findings =
            waiting.map { "WARNING: \($0) is NOT erased. The second site does not have its deletion yet." }
            + erased.versions.filter(\.isChosen).map { version in
                if let reason = version.staysBecause {
                    return "WARNING: \(version.name) is NOT erased\(version.bytes > 0 ? " wholly" : ""). \(reason)"
                }
                let backups = version.backups.joined(separator: ", ")
                return "\(version.name) is erased." + (backups.isEmpty ? "" : " These backups lack it now: \(backups).")
            }
        check.findings? += swept.repaired.map { "WARNING: The record of \($0) was damaged. It is repaired." }
        if let trouble = node.state.bucket?.trouble, !trouble.isEmpty {
            check.findings?.append("WARNING: The leader's last attempt to store chunks has failed. \(trouble)")
        }
        return check
    }

    /// Lists the bucket to find lost objects, and returns whether that has succeeded by the deadline. A slow listing
    /// continues, and the next call takes its result. For a large bucket, five seconds without a failure count as a
    /// success, because a failover cannot wait longer.
    func isListed(by deadline: NIODeadline) async -> Bool {
        guard let record = node.state.bucket else { return true }
        let listing = state.withLock { state in
            if let known = state.listing, .now() < known.asked + ChunkLimits.listingTime {
                state.listing?.asked = .now()
                return known.task
            }
            let task = Task { await self.list(record) }
            exchange(&state.listing, with: (task, .now()))?.task.cancel()
            return task
        }
        let isLarge = record.objects >= ChunkLimits.fewObjects
        guard let result = await listing.value(until: isLarge ? min(deadline, .now() + .seconds(5)) : deadline) else {
            return isLarge
        }
        state.withLock { if $0.listing?.task == listing { $0.listing = nil } }
        return result
    }

    private func list(_ record: BucketRecord) async -> Bool {
        do throws(ReplicaCore.Refusal) {
            _ = try await keeper.list(record)
            return true
        } catch {
            node.log(.warning, "The leader cannot list the bucket.", ["reason": error.message])
            return false
        }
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
                } else if version.isHeld {
                    "Another cluster holds it: \(holds.joined(separator: ", "))."
                } else if version.isInUse {
                    "A pull or a backup still reads it."
                } else {
                    version.isShared ? "It shares chunks with a version that only the bucket has." : nil
                }
            return Version(
                name: version.stored.fullName, isChosen: version.isChosen, bytes: version.bytes,
                backups: version.isHeld && version.bytes == 0 ? [] : version.backups, staysBecause: reason)
        }
        self.init(
            versions: versions.sorted { $0.name < $1.name }, objects: sweep.objects, bytes: sweep.bytes,
            heldObjects: sweep.heldObjects, holds: holds)
    }
}
