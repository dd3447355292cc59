internal import ChunkReplication
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore

// `bucket check`: the leader looks for bad objects and for what waits to be erased, and says what it has found.
extension BucketService {
    /// Lists the bucket now, and reads all of it if that is asked for. It deletes nothing.
    func check(readsAll: Bool) async throws(HoldfastError) -> BucketCheck {
        let record = try await currentRecord()
        if readsAll { state.withLock { $0.fullChecks += 1 } }
        defer { if readsAll { state.withLock { $0.fullChecks -= 1 } } }
        do throws(HoldfastError) {
            return try await check(record, readsAll: readsAll)
        } catch {
            // A clone may find out only now that another cluster writes.
            guard record.isOwn, node.state.bucket?.isOwn == false else { throw error }
            return try await check(try await currentRecord(), readsAll: readsAll)
        }
    }

    private func check(_ record: BucketRecord, readsAll: Bool) async throws(HoldfastError) -> BucketCheck {
        var check = try await findBadObjects(record, readsAll: readsAll)
        guard record.isOwn, node.state.featureVersion >= FeatureVersion.fifth else {
            if !record.isOwn { check.findings?.append("This cluster only reads the bucket.") }
            if !record.isOwn, try await link.opened(record) != nil {
                try await checkRecords(record, into: &check)
                if readsAll { try await readVersionsWithoutRows(record, into: &check) }
            }
            return check
        }
        do throws(HoldfastError) {
            var dry = BucketSweep(.erased)
            dry.isDry = true
            let (plan, isFull) = try await survey(dry, record)
            if isFull { try await checkRecords(record, into: &check) }
            check.findings? += plan.findings ?? []
            check.heldObjects = plan.heldObjects
        } catch {
            // The leader deletes nothing while a record is damaged. The check still reports its other findings.
            guard error.code == .corrupted else { throw error }
            check.badObjects += 1
            check.findings?.append(
                "WARNING: What 'delete --now' has freed is NOT erased. \(error.message) If it is lost for good, delete it."
            )
        }
        if readsAll { try await readVersionsWithoutRows(record, into: &check) }
        let foreign = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.foreignVersions(record)
        }
        if !foreign.isEmpty {
            check.findings?.append(
                "An import would also bring what a former owner or a clone has stored: \(SiteService.list(foreign)). "
                    + "Import these versions, or purge them by name.")
        }
        if let trouble = node.state.bucket?.trouble, !trouble.isEmpty {
            check.findings?.append("WARNING: The leader's last attempt to store chunks has failed. \(trouble)")
        }
        return check
    }

    private func readVersionsWithoutRows(_ record: BucketRecord, into check: inout BucketCheck)
        async throws(HoldfastError)
    {
        let damaged = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.damagedVersionsWithoutRows(record)
        }
        state.withLock { state in
            state.damagedChunks = Set(damaged.flatMap(\.chunks))
            state.damagedVersions = (record.url, damaged.filter { record.isOwn && !$0.isDeleted }.map(\.name))
        }
        let count = UInt64(damaged.count)
        // A reader may have counted the same versions by their rows.
        check.badObjects = record.isOwn ? check.badObjects + count : max(check.badObjects, count)
        check.findings? += damaged.map {
            guard record.isOwn else {
                return "WARNING: \($0.name) is damaged in the bucket, and only its owner repairs that."
            }
            return
                "WARNING: \($0.name) is damaged. \($0.isDeleted ? "It is deleted" : "Only the bucket has it"), so the "
                + "leader cannot repair it. Bring its objects back, or purge it if no backup and no other cluster needs it."
        }
    }

    private func checkRecords(_ record: BucketRecord, into check: inout BucketCheck) async throws(HoldfastError) {
        let found = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.unrecordedVersions(record)
        }
        check.badObjects += UInt64(found.count { $0.fault == .damaged })
        for (name, fault) in found {
            let text =
                switch fault {
                case .missing: "is missing, so an import cannot bring it back."
                case .damaged: "is damaged, so an import cannot bring it back."
                case .deleted: "says that it was deleted or undone, so an import skips it."
                }
            check.findings?.append(
                "WARNING: The record of \(name) \(text)"
                    + (record.isOwn ? "" : " Only the bucket's owner writes records."))
        }
    }

    /// Waits a moment for the primary's present revision. Returns why this site may lack a deletion, if so.
    private func lagBehindPrimary() async -> String? {
        let site = node.state.site
        guard !site.acknowledges, let peer = site.peer else { return nil }
        let advice = " See: holdfast site status"
        do throws(ReplicaCore.Refusal) {
            let answer = try await node.poll(peer, as: try await node.view()).answer
            guard SiteLink.bounds(answer, at: site) else { return "This site does not follow the primary." + advice }
            let end = NIODeadline.now() + SiteService.levelTime
            while node.state.applied.revision < answer.report.position.revision {
                guard .now() < end, await node.sleeps(.milliseconds(20)) else {
                    return "This site is behind the primary." + advice
                }
            }
            return nil
        } catch {
            return "The primary cannot be asked. \(error.message)"
        }
    }

    /// The freed versions that a client may have erased. Only the audit trail tells a late `--now` from an expiry, and
    /// after a seed, the trail can arrive later than the leader writes the record.
    private func missedErasures(among freed: [StoredVersion]) async throws(HoldfastError) -> [String] {
        guard node.state.site.peer != nil else { return [] }
        return try await node.answering { () throws(ReplicaCore.Refusal) -> [String] in
            try await node.read { rows in
                try freed.filter { version in
                    guard version.record.state == .freed else { return false }
                    let revision = max(version.modRevision, 1)
                    let change = try Trail.records(after: revision - 1, through: revision, rows: rows).first
                    return try change.map { try $0.content().provenance?.sender.sender.isMember == false } ?? true
                }.shownNames.sorted()
            }
        }
    }

    func mayHaveOldVersions(_ record: BucketRecord) async throws(HoldfastError) -> Bool {
        guard let store = try await link.open(record).vault.store as? S3Store else { return false }
        return try await node.answering { () throws(ReplicaCore.Refusal) in try await store.mayHaveOldVersions() }
    }

    private func findBadObjects(_ record: BucketRecord, readsAll: Bool) async throws(HoldfastError) -> BucketCheck {
        let hasKey = try await link.opened(record) != nil
        let findings = try await node.answering { () throws(ReplicaCore.Refusal) in
            do throws(ReplicaCore.Refusal) {
                if hasKey { try await keeper.restoreChunkLists(record) }
                var findings = try await keeper.list(record)
                guard readsAll else { return findings }
                // `readAll` reads only objects that have rows, so the missing rows come first.
                if hasKey { try await keeper.findLost(record) }
                findings.bad += try await keeper.readAll(record, isPaced: false)
                return findings
            } catch {
                link.noteFailure()
                throw error
            }
        }
        var check = BucketCheck(objects: findings.objects, badObjects: findings.bad, heldObjects: 0)
        // A chunk without a row can be lost too, as after a restore.
        let lost = try await node.answering { () throws(ReplicaCore.Refusal) in
            if hasKey { try await keeper.findLost(record) }
            return try await keeper.lostVersions(record)
        }
        check.badObjects = max(check.badObjects, UInt64(lost.count))
        check.findings = lost.map { "WARNING: \($0) cannot be pulled now. The nodes and the bucket lack parts of it." }
        if !hasKey {
            let text = "This cluster lacks the key, so it has not looked at the bucket."
            guard !lost.isEmpty else {
                throw HoldfastError(.preconditionFailed, text + " Give it the key: holdfast bucket set URL --key FILE")
            }
            check.findings?.append("WARNING: " + text)
        }
        return check
    }

    /// Sweeps what `delete --now` has freed. The findings say which versions are erased, and why others are not.
    func erasure(_ wish: BucketSweep, _ record: BucketRecord) async throws(HoldfastError) -> BucketPurge {
        try await survey(wish, record).purge
    }

    private func survey(_ wish: BucketSweep, _ record: BucketRecord) async throws(HoldfastError) -> (
        purge: BucketPurge, isBucketFull: Bool
    ) {
        let lag = await lagBehindPrimary().map { ["What the primary has deleted lately is NOT erased here. \($0)"] }
        let waiting = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.versionsWaitingForStandby(record)
        }
        let swept = try await sweep(wish, record)
        var purge = BucketPurge(swept)
        var failures =
            (lag ?? []) + waiting.map { "\($0) is NOT erased. The second site does not have its deletion yet." }
        var findings: [String] = []
        let sharing = Set(swept.versions.values.filter(\.hasKeptChunks).map(\.stored.shownName))
        let partial = Set(swept.versions.values.filter(\.isPartial).map(\.stored.shownName))
        for version in purge.versions where version.isChosen {
            let backups = version.backups.joined(separator: ", ")
            if let reason = version.staysBecause {
                let extent = version.losesObjects == true && !wish.isDry ? " wholly" : ""
                failures.append("\(version.name) is NOT erased\(extent). \(reason)")
            } else if swept.unknownObjects > 0, partial.contains(version.name) {
                failures.append("\(version.name) is NOT erased wholly. Its record does not name all of its objects.")
            } else if wish.isDry {
                findings.append(
                    "\(version.name) is deleted, and the bucket still has it\(backups.isEmpty ? "" : " for the backups \(backups)"). "
                        + "To erase it, type: holdfast bucket purge --erased")
            } else {
                let rest = sharing.contains(version.name) ? ", except for the chunks that other versions have too" : ""
                findings.append(
                    "\(version.name) is erased\(rest)."
                        + (backups.isEmpty ? "" : " These backups lack it now: \(backups)."))
            }
        }
        if swept.arrivingObjects > 0, !swept.versions.values.contains(where: { $0.obstacles.contains(.arriving) }) {
            failures.append(
                "The leader may still be storing parts of a deleted version, which are NOT erased. Try again in ten minutes."
            )
        }
        let undone = swept.versions.values.filter { $0.isFreedHere && !$0.isDeleted && !$0.isChosen }
        failures += undone.filter { $0.stored.origin.kind != .cache }.map(\.stored.fullName).sorted().map {
            "\($0) is NOT erased, because another owner may have undone its deletion. Remove it with: "
                + "holdfast bucket purge \($0)"
        }
        findings += try await remains(after: swept)
        if try await mayHaveOldVersions(record) {
            // The grace period or an earlier purge may have deleted them.
            findings.append(
                "\(purge.hasRemovals && !wish.isDry ? "WARNING: " : "")The bucket keeps old versions of deleted objects. Their bytes are NOT erased until you or a "
                    + "lifecycle rule remove these.")
        }
        purge.findings = failures.map { "WARNING: " + $0 } + findings
        if !failures.isEmpty { purge.isIncomplete = true }
        return (purge, swept.isBucketFull)
    }

    /// What else the bucket has that somebody may believe to be erased, and what is wrong with its records.
    private func remains(after swept: BucketSweep) async throws(HoldfastError) -> [String] {
        var findings = keeper.unrecordedDeletions.map { "WARNING: " + Self.warning(unrecorded: $0) }
        if swept.isBucketFull {
            findings.append("WARNING: The bucket is full, so the leader cannot update or repair its records.")
        }
        if swept.unknownObjects > 0 {
            findings.append(
                "WARNING: A former owner, a clone or release 0.2.0 has left \(Wording.count(swept.unknownObjects, "object")) "
                    + "without a record. A deleted version among them is NOT erased. See: holdfast bucket purge --dry-run"
            )
        }
        let left = swept.versions.values.filter { $0.isDeleted && !$0.isChosen }.map(\.stored)
        if !left.isEmpty {
            // Whoever has erased a model also means its older versions.
            let meant = Set(swept.versions.values.filter(\.isChosen).map(\.stored.name))
            let near = left.filter { meant.contains($0.name) }
            findings.append(
                "\(near.isEmpty ? "" : "WARNING: ")NOT erased: \(SiteService.list((near.isEmpty ? left : near).shownNames.sorted())). "
                    + "Somebody deleted them without --now, or a former owner did. Remove them with: holdfast bucket purge"
            )
        }
        let freed = swept.versions.values.filter { $0.isFreedHere && $0.isDeleted && !$0.isChosen }.map(\.stored)
        if case let missed = try await missedErasures(among: freed), !missed.isEmpty {
            findings.append(
                "WARNING: The other site may have erased \(SiteService.list(missed)) while this site was away. "
                    + "To erase them here too, type: holdfast bucket purge")
        }
        let orphans = swept.versions.values.filter { $0.isOrphaned && !$0.isChosen && $0.stored.origin.kind != .cache }
        for name in orphans.map(\.stored.fullName).sorted() {
            findings.append(
                "A failover has left the orphan \(name), which is NOT erased. If no site will replay it, drop it. Then "
                    + "type: holdfast bucket purge \(name)")
        }
        return findings + swept.repaired.map { "WARNING: The record of \($0) was damaged. It is repaired." }
    }
}
