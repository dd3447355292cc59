// Before a deletion, the leader finds out from the records and the holds who else needs an object.
extension BucketKeeper {
    /// Adds what the records and the holds say now. The holds come last, so that they are as new as they can be.
    func look(_ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal)
    {
        var tries = 0
        while true {
            do throws(Refusal) {
                let records = try await bucket.records()
                for version in try await versionsWithoutLists(record) {
                    guard let entry = records[bucket.key(of: version)]?.last else { continue }
                    guard let recorded = try await bucket.read(RecordedVersion.self, at: entry.name) else {
                        throw Refusal.bucketChanged
                    }
                    sweep.spared.formUnion(recorded.rows.map { bucket.tag(of: $0.object.chunk) })
                }
                try await weigh(records, &sweep, record, bucket)
                try await respectHolds(&sweep, record, bucket)
                try await confirm(record, bucket)
                return
            } catch {
                // A record or a hold was replaced between its listing and its reading.
                tries += 1
                guard error == .bucketChanged, tries < 5 else { throw error }
            }
        }
    }

    /// Decides for each record whether its version goes.
    private func weigh(
        _ records: [UInt64: [RecordedVersion.Entry]], _ sweep: inout BucketSweep, _ record: BucketRecord,
        _ bucket: any OpenBucket
    ) async throws(Refusal) {
        let (versions, point) = try await versions(record)
        let clock = try await read(record) { try $0.ledger(in: $1).clock }
        let known = Dictionary(versions.map { (bucket.key(of: $0), $0) }) { $0.isKept(at: point) ? $0 : $1 }
        let isKept = known.mapValues { $0.isKept(at: point) }
        let undropped = sweep.reach == .all ? Set(try await orphanedVersions(record).map(bucket.key(of:))) : []
        let returned = Set(versions.filter { $0.origin.kind == .cache && $0.record.returnedAt > 0 }.map(\.fullName))
        for key in sweep.versions.keys.sorted() where isKept[key] == true { sweep.release(key) }
        var new: [(key: UInt64, version: BucketSweep.Version, tags: Set<UInt64>, isPastLimit: Bool)] = []
        for (key, entries) in records.sorted(by: { $0.key < $1.key }) where isKept[key] != true {
            guard let entry = entries.last, sweep.versions[key]?.entries.last != entry else { continue }
            guard let recorded = try await bucket.read(RecordedVersion.self, at: entry.name) else {
                throw .bucketChanged
            }
            var state = entry.state
            let isCached = recorded.version.origin.kind == .cache
            // A freed entry of the cache may come back with other content. Then no row knows the earlier content.
            let isReplaced =
                isCached && known[key] == nil && entry.era == record.era && entry.state != .orphaned
                && returned.contains(recorded.version.fullName)
            let isFreedHere = isKept[key] == false || isReplaced
            let isConfirmed = sweep.confirmed?.contains(recorded.version.shownName) != false
            // A full bucket has not taken the record of this owner's deletion.
            if sweep.isBucketFull, !state.isFreed, entry.era == record.era, let own = known[key] {
                state = try await read(record) { try own.recordedState(in: $1) }
                if try await isOutdated(deletionOf: own, as: state, beside: recorded, era: entry.era, record) {
                    state = entry.state
                }
            }
            let isChosen =
                switch sweep.reach {
                case .due:
                    isFreedHere && (entry.state.isFreed || isReplaced) && entry.era == record.era
                        && settings.isOver(settings.graceMilliseconds, since: recorded.clock, at: clock)
                case .erased:
                    isFreedHere && state.isErased && isConfirmed
                case .all:
                    // No import brings an entry of the cache back, so it needs no name.
                    (state.isDeleted || (isCached || sweep.isNamed(recorded.version)) && !undropped.contains(key))
                        && isConfirmed
                }
            new.append(
                (
                    key,
                    .init(
                        stored: recorded.version, entries: entries, wasErased: state.isErased,
                        isFreedHere: isFreedHere, isPartial: !recorded.hasAllChunks, isChosen: isChosen),
                    Set(recorded.rows.map { bucket.tag(of: $0.object.chunk) }),
                    settings.isOver(settings.graceMillisecondsMax, since: recorded.clock, at: clock)
                ))
        }
        // Two versions with different files can have the same name, as after a failover or a restore.
        let all = versions + sweep.versions.values.map(\.stored) + new.map(\.version.stored)
        let contents = Dictionary(grouping: all, by: \.fullName).mapValues { Set($0.map(\.contentID)) }
        for (place, version) in new.map(\.version).enumerated()
        where sweep.reach == .all && sweep.contents.isEmpty && version.isChosen && !version.isDeleted
            && version.stored.origin.kind != .cache && contents[version.stored.fullName] != [version.stored.contentID]
        {
            (new[place].version.isChosen, new[place].version.isAmbiguous) = (false, true)
        }
        let asked = new.indices.filter { new[$0].version.isChosen && !(sweep.reach == .due && new[$0].isPastLimit) }
        // A copy that was freed before it got a record has left its chunks to the other versions with its root.
        let roots = Set(asked.map { new[$0].version.stored.record.root })
        let copies = versions.filter {
            roots.contains($0.record.root) && !$0.isKept(at: point) && records[bucket.key(of: $0)] == nil
        }
        let promises = asked.isEmpty ? [] : await host.backups(lacking: asked.map { new[$0].version.stored } + copies)
        var ofCopies: [ChunkID: Set<String>] = [:]
        for (copy, backups) in zip(copies, promises.dropFirst(asked.count)) {
            ofCopies[copy.record.root, default: []].formUnion(backups)
        }
        for (place, own) in zip(asked, promises) {
            let backups = own + ofCopies[new[place].version.stored.record.root, default: []].subtracting(own).sorted()
            new[place].version.backups = backups
            if sweep.reach == .due, !backups.isEmpty { new[place].version.isChosen = false }
        }
        for case (let key, var version, let tags, _) in new {
            // Its record has changed, but what the sweep has found of its objects still holds.
            if let old = sweep.versions[key] {
                (version.obstacles, version.bytes) = (old.obstacles, old.bytes)
                (version.losesObjects, version.hasKeptChunks) = (old.losesObjects, old.hasKeptChunks)
            }
            if sweep.hasChosen, version.isChosen, sweep.versions[key]?.isChosen != true {
                version.obstacles.insert(.late)
            }
            sweep.versions[key] = version
            if version.isChosen {
                for tag in tags { sweep.chosen[tag, default: []].append(key) }
            } else {
                sweep.spared.formUnion(tags)
            }
        }
    }

    private func respectHolds(_ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal)
    {
        let (others, ledger) = try await settledHolds(in: bucket, record)
        for (id, hold) in others where !hasExpired((id, hold), ledger) {
            guard !sweep.endedHolds.contains(id) else {
                guard hold.isReadable else { throw Refusal(.preconditionFailed, BucketHold.warning(unreadable: id)) }
                let seen = ledger.renewal.others.first { ($0.id, $0.token) == (id, hold.token) }
                if seen?.isSilent(at: ledger.clock) == true { continue }
                throw Refusal(
                    .preconditionFailed,
                    "The cluster with the hold \(BucketHold.label(id)) may still run. Stop it, and wait for a minute.")
            }
            sweep.holders.insert(id)
            if hold.needsEverything { sweep.holdsEverything = true }
            sweep.heldEras.insert(hold.era)
            sweep.held.formUnion(hold.chunks)
            let new = hold.versions.filter { !sweep.heldVersions.contains($0) }
            let records = new.isEmpty ? [:] : try await bucket.records()
            for key in new {
                var recorded: RecordedVersion?
                if let entry = records[key]?.last { recorded = try await bucket.soundRecord(entry) }
                // Without the whole record, nobody knows which chunks the holder means.
                if recorded?.hasAllChunks != true { sweep.holdsEverything = true }
                sweep.held.formUnion(recorded?.rows.map { bucket.tag(of: $0.object.chunk) } ?? [])
                sweep.heldVersions.insert(key)
            }
        }
        for key in sweep.heldVersions { sweep.versions[key]?.obstacles.insert(.held) }
    }

    /// Returns the holds of other clusters. First it waits until this cluster's only hold is that of its leader.
    private func settledHolds(in bucket: any OpenBucket, _ record: BucketRecord) async throws(Refusal) -> (
        others: [(id: UInt64, hold: BucketHold)], ledger: BucketLedger
    ) {
        let begun = milliseconds
        while milliseconds - begun < settings.lookMilliseconds * 4 {
            try node.requireLeader()
            let (holds, ledger) = try await holds(in: bucket, record)
            let own = holds.filter(ledger.renewal.isOwn).map(\.id)
            if ledger.renewal.term == node.ledTerm, own == [ledger.renewal.id] {
                return (holds.filter { $0.id != ledger.renewal.id }, ledger)
            }
            try await node.sleep(.milliseconds(min(settings.holdMilliseconds, 1_000)))
        }
        throw Refusal(
            .unavailable, "The leader cannot renew its hold, so it deletes nothing. See: holdfast bucket status")
    }
}
