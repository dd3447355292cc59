internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// What an operator asks of the leader about the bucket's contents: to purge and to import.
extension BucketService {
    /// Removes what `delete --now` has freed, and says what stays.
    func erase(_ wish: BucketPurge.Wish) async throws(HoldfastError) -> BucketPurge {
        guard wish.names.isEmpty, wish.holds.isEmpty, wish.content == nil else {
            throw HoldfastError(.invalidArgument, "--erased takes no names and no holds. Leave one of them out.")
        }
        let record = try await ownRecord()
        if !wish.isDryRun { try await propose(.purge("--erased"), of: record) }
        var asked = BucketSweep(.erased)
        (asked.confirmed, asked.isDry) = (wish.confirmed, wish.isDryRun)
        return try await erasure(asked, record)
    }

    private func ownRecord() async throws(HoldfastError) -> BucketRecord {
        let record = try await currentRecord(for: "A purge")
        guard record.isOwn else {
            throw HoldfastError(
                .preconditionFailed,
                "This cluster only reads the bucket, so it deletes nothing. See: holdfast bucket status")
        }
        return record
    }

    func purge(_ wish: BucketPurge.Wish) async throws(HoldfastError) -> BucketPurge {
        let record = try await ownRecord()
        // With release 0.2.0, two clusters could claim the same prefix. A purge would delete the other cluster's objects.
        if let name = try await link.open(record).foreignClaim() {
            throw HoldfastError(
                .preconditionFailed,
                "A cluster with another key has claimed this prefix too, and a purge would delete its models. Let it "
                    + "leave the bucket. Then delete its claim \(name), and try again.")
        }
        var asked = BucketSweep(.all)
        (asked.names, asked.confirmed, asked.isDry) = (wish.names, wish.confirmed, wish.isDryRun)
        if let text = wish.content {
            guard text.count == 16, let id = UInt64(text, radix: 16), wish.names.count == 1 else {
                throw HoldfastError(.invalidArgument, "--content needs one name, and an ID of 16 hex digits.")
            }
            asked.contents = [id]
        }
        let holds = try await status()?.holds?.map(\.id) ?? []
        for hold in wish.holds {
            guard holds.contains(hold.lowercased()), let id = UInt64(hold, radix: 16) else {
                throw HoldfastError(.notFound, "No other cluster has the hold '\(hold)'. See: holdfast bucket status")
            }
            asked.endedHolds.append(id)
        }
        if !wish.isDryRun { try await propose(.purge((wish.names + wish.holds).joined(separator: " ")), of: record) }
        let swept = try await sweep(asked, record)
        var purge = BucketPurge(swept)
        // A version whose chunks all belong to kept versions has nothing to remove.
        let meant = swept.versions.values.filter {
            $0.isChosen ? $0.obstacles != [.backedUp] : swept.isNamed($0.stored)
        }
        if meant.contains(where: { !$0.isChosen || !$0.obstacles.isEmpty }) { purge.isIncomplete = true }
        let gone = wish.isDryRun ? [] : purge.versions.filter { $0.staysBecause == nil }.map(\.name)
        let left = purge.versions.filter { $0.staysBecause != nil }.map(\.name)
        state.withLock { $0.damagedVersions?.names.removeAll { gone.contains($0) && !left.contains($0) } }
        purge.keepsOldVersions = try await mayHaveOldVersions(record)
        return purge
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
        state.withLock { ($0.isHeldForImport, $0.importHoldFailure) = (false, nil) }
        defer { state.withLock { $0.isHeldForImport = nil } }
        while node.leads, state.withLock({ $0.isHeldForImport == false }), await node.sleeps(.milliseconds(20)) {}
        let outcome = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.importVersions(wish.names, history: history, record)
        }
        let failed = outcome.failed.map { BucketImport.Failure(name: $0.subject, reason: $0.reason) }
        return BucketImport(
            imported: outcome.imported, present: outcome.present, deleted: outcome.deleted,
            passedOver: outcome.passedOver, failed: failed, holdTrouble: state.withLock { $0.importHoldFailure },
            newLatest: outcome.newLatest, notLatest: outcome.notLatest, withoutLatest: outcome.withoutLatest)
    }

    func sweep(_ wish: BucketSweep, _ record: BucketRecord) async throws(HoldfastError) -> BucketSweep {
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
    /// An attempt that has failed halfway may have left only the record of a version.
    var hasRemovals: Bool { objects > 0 || versions.contains { $0.staysBecause == nil } }

    init(_ sweep: BucketSweep) {
        let holds = sweep.holders.sorted().map(BucketHold.label)
        let all = sweep.versions.values.map { version -> (shown: Version, isCached: Bool) in
            let reason: String? =
                if version.isAmbiguous {
                    "Another version has its name too. To purge this one, which \(version.isOrphaned ? "is" : "is not") an "
                        + "orphan, add --content \(BucketHold.label(version.stored.contentID))."
                } else if !version.isChosen, version.isOrphaned {
                    "A failover has made it an orphan. If no site will replay it, drop it and purge it by its name."
                } else if !version.isChosen, !version.stored.record.isDeleted || !version.obstacles.contains(.held) {
                    version.stored.record.isDeleted
                        ? "The question did not list it. Purge again." : "Nobody has deleted it."
                } else if version.obstacles.contains(.held) {
                    "Another cluster holds it: \(holds.joined(separator: ", "))."
                } else if version.obstacles.contains(.late) {
                    "Somebody deleted it while this command ran. Run the command again."
                } else if version.obstacles.contains(.inUse) {
                    "A pull or a backup still reads it."
                } else if version.obstacles.contains(.arriving) {
                    "The leader may still be storing parts of it. Try again in ten minutes."
                } else if version.obstacles.contains(.unpublished) {
                    "An unfinished push, or an orphan of a failover, has its chunks too. Abort or drop that first."
                } else if version.obstacles.contains(.backedUp) {
                    "A backup needs its chunks, and other versions still use them."
                } else {
                    version.obstacles.contains(.shared)
                        ? "It shares chunks with a version that only the bucket has." : nil
                }
            let shown = Version(
                name: version.stored.shownName, isChosen: version.isChosen, bytes: version.bytes,
                losesObjects: version.losesObjects, backups: version.losesObjects ? version.backups : [],
                staysBecause: reason)
            return (shown, version.stored.origin.kind == .cache)
        }
        // The entries of a model's cache that have the same fate share one line.
        var cached: [[String]: Version] = [:]
        for (entry, isCached) in all where isCached {
            let fate = [entry.name, "\(entry.isChosen)", entry.staysBecause ?? ""]
            var sum = entry
            if let other = cached[fate] {
                sum.bytes += other.bytes
                sum.losesObjects = entry.losesObjects == true || other.losesObjects == true
                sum.backups = Set(entry.backups + other.backups).sorted()
            }
            cached[fate] = sum
        }
        let versions = all.filter { !$0.isCached }.map(\.shown) + Array(cached.values)
        self.init(
            versions: versions.sorted { $0.name < $1.name }, objects: sweep.objects, bytes: sweep.bytes,
            heldObjects: sweep.heldObjects, holds: holds)
    }
}
