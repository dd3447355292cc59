// Every cluster makes itself known in the bucket, because none can know whether it is a copy.
extension BucketKeeper {
    /// What the bucket shows of this cluster's hold.
    private enum Presence { case newest, older, missing }

    /// What a leader remembers from one renewal to the next.
    private struct Holder {
        var place: [UInt64]
        var id: UInt64
        /// The hold's previous ID. A hold gets a new ID when it begins to cover all objects.
        var formerID: UInt64?
        var holdsEverything = true
        /// Where it has last put its hold.
        var url: String?
        var clock = GraceClock()
        var heldMilliseconds: UInt64 = 0
        /// What the last renewal has found.
        var presence = Presence.newest
        /// The keys of the records that the bucket had, and when they were listed.
        var recorded: Set<UInt64> = []
        var listedAt: UInt64?
    }

    func keepHolding() async {
        var holder = Holder(place: [], id: 0)
        await whileLeading("renew its hold in the bucket", every: settings.holdMilliseconds) { _, _ in
            [host.isImporting ? 1 : 0]
        } work: { record, failures throws(Refusal) in
            guard let term = node.ledTerm else { return }
            if holder.place != [record.number, term] {
                holder = Holder(place: [record.number, term], id: host.random())
            }
            do throws(Refusal) {
                try await renew(&holder, term: term, record)
            } catch {
                if failures > 0, error.isAboutBucket {
                    host.noteRenewal(.failure(error), of: record, forImport: host.isImporting)
                }
                throw error
            }
        }
    }

    private func renew(_ holder: inout Holder, term: UInt64, _ record: BucketRecord) async throws(Refusal) {
        // In a copied directory, this forgets the original's tokens.
        _ = try await host.isCopy(of: record)
        let bucket = try await host.open(record)
        let (listed, old) = try await holds(in: bucket, record)
        // This leader's own hold may be damaged, or may have been copied to a new address long ago.
        let holds = listed.filter { $0.id != holder.id || $0.hold.token != 0 && holder.url == record.url }
        let step = holder.clock.step(
            uptime: milliseconds, server: bucket.serverMilliseconds, stepMax: settings.stepMillisecondsMax)
        let (own, others) = (holds.filter(old.renewal.isOwn), holds.filter { !old.renewal.isOwn(id: $0, hold: $1) })
        // The owner deletes an expired hold, and then perhaps objects that these rows name. An older hold shows a server
        // that was set back, or a replica that was behind.
        let presence: Presence =
            own.isEmpty ? .missing : own.contains { $0.hold.token == old.renewal.tokens.first } ? .newest : .older
        let mayHaveLost = presence != .newest && record.objects > 0 && !record.isLeaving
        if mayHaveLost, presence != holder.presence { try await propose(.doubt([]), record) }
        let wasUnheld = exchange(&holder.presence, with: presence) != .newest
        // A clone of a running machine has this ID too.
        if others.contains(where: { $0.id == holder.id }) { holder.id = host.random() }

        let isImporting = host.isImporting
        var hold = try await needs(record, bucket, recorded: holder.listedAt == nil ? nil : holder.recorded)
        if isImporting { hold.needsEverything = true }
        // An import needs more objects. Its hold gets a new name, so that a late put cannot overwrite it.
        if !exchange(&holder.holdsEverything, with: hold.needsEverything), hold.needsEverything,
            holder.url ?? record.url == record.url
        {
            holder.formerID = exchange(&holder.id, with: host.random())
        }
        var ledger = old
        (hold.token, ledger.clock) = (host.random() | 1, old.clock.plus(step))
        let tokens = old.renewal.tokens.enumerated().filter { place, token in
            place < Limits.holdTokensRecent || own.contains { $0.hold.token == token }
        }
        let sightings = others.prefix(Limits.holdsMax).map { id, hold in
            old.renewal.others.first { ($0.id, $0.token, $0.isReadable) == (id, hold.token, hold.isReadable) }
                ?? .init(
                    id: id, token: hold.token, since: ledger.clock,
                    silentAt: hold.isReadable ? ledger.clock.plus(hold.silenceMilliseconds) : .max)
        }
        ledger.renewal = HoldRenewal(
            term: term, id: holder.id,
            tokens: [hold.token] + tokens.prefix(Limits.holdsMax - 1).map(\.element),
            others: sightings)
        guard try await propose(.hold(clock: ledger.clock, ledger.renewal), record) else { throw .bucketChanged }
        try await bucket.put(hold.encoded(), at: BucketHold.name(holder.id))
        holder.url = record.url
        // The owner could go on deleting until now.
        if mayHaveLost, wasUnheld { try await propose(.doubt([]), record) }
        // The server may confirm every put and keep none. Usually the next renewal is soon enough to notice that.
        if presence != .newest || isImporting,
            try await bucket.read(BucketHold.self, at: BucketHold.name(holder.id)) != hold
        {
            throw .writeLost
        }
        host.noteRenewal(.success(ledger), of: record, forImport: isImporting)

        // The last leader's hold may be that of the original, which would rewrite it soon. Until that is clear, it
        // stays, and so nothing is deleted.
        if own.contains(where: { $0.id == holder.id }) { holder.heldMilliseconds += step }
        let former = own.filter { $0.id != holder.id }
        let waited = former.filter { $0.id != holder.formerID }.max {
            $0.hold.silenceMilliseconds < $1.hold.silenceMilliseconds
        }
        var stale = former.filter { $0.id != waited?.id || holder.heldMilliseconds >= $0.hold.silenceMilliseconds }
        // The put may be lost, and the cluster must never be without its newest hold.
        if !stale.isEmpty, try await bucket.read(BucketHold.self, at: BucketHold.name(holder.id)) != hold { stale = [] }
        if record.takesChunks, !others.isEmpty {
            try await confirm(record, bucket)
            stale += others.filter { hasExpired($0, ledger) }
        }
        if !stale.isEmpty { try await bucket.delete(stale.map { BucketHold.name($0.id) }) }
        let pause = settings.holdMilliseconds * (hold.chunks.isEmpty && !hold.needsEverything ? 60 : 6)
        if holder.listedAt.map({ milliseconds >= $0 + pause }) ?? true {
            (holder.recorded, holder.listedAt) = (Set(try await bucket.records().keys), milliseconds)
        }
    }

    /// Forgets the tokens of earlier leaders, which may be those of a copied directory's original. It does not ask the
    /// bucket, because a new member or a take-over soon hides the copy. Calls must not overlap.
    package func forgetEarlierTokens(_ record: BucketRecord) async throws(Refusal) {
        guard hasMarks, let term = node.ledTerm else { return }
        try await node.barrier(patience: .seconds(10))
        let ledger = try await read(record) { try $0.ledger(in: $1) }
        guard ledger.renewal.term < term, !ledger.renewal.tokens.isEmpty else { return }
        let none = HoldRenewal(others: ledger.renewal.others)
        guard try await propose(.hold(clock: ledger.clock, none), record) else { throw .bucketChanged }
    }

    /// The holds in the bucket, and a ledger that is newer than they are.
    func holds(in bucket: any OpenBucket, _ record: BucketRecord, tries: Int = 3) async throws(Refusal) -> (
        holds: [(id: UInt64, hold: BucketHold)], ledger: BucketLedger
    ) {
        var holds: [(id: UInt64, hold: BucketHold)] = []
        for name in try await bucket.names(below: BucketHold.folder) {
            guard let id = UInt64(name.dropFirst(BucketHold.folder.count), radix: 16), BucketHold.name(id) == name
            else { continue }
            do throws(Refusal) {
                let hold = try await bucket.read(BucketHold.self, at: name)
                // Its successor may be missing from the listing.
                if hold == nil, tries > 1 { return try await self.holds(in: bucket, record, tries: tries - 1) }
                holds.append((id, hold ?? BucketHold(isReadable: false)))
            } catch {
                guard error.code == .corrupted else { throw error }
                holds.append((id, BucketHold(isReadable: false)))
            }
        }
        try await node.barrier(patience: .seconds(10))
        return (holds, try await read(record) { try $0.ledger(in: $1) })
    }

    /// Whether the bucket has any hold but this leader's. That of an earlier leader may be the hold of a clone's original.
    package func hasOtherHolds(in bucket: any OpenBucket, _ record: BucketRecord) async throws(Refusal) -> Bool {
        let (holds, ledger) = try await holds(in: bucket, record)
        return !holds.allSatisfy {
            ledger.renewal.term == node.ledTerm && $0.id == ledger.renewal.id
                && ledger.renewal.isOwn(id: $0.id, hold: $0.hold)
        }
    }

    /// Writes a hold on all objects at the new address for each other cluster. A cluster replaces it when it moves.
    /// Returns the number of these holds.
    ///
    /// - Parameter asksOldPlace: without it, only the holds of the last renewal are known.
    package func carryHolds(to new: any OpenBucket, asksOldPlace: Bool, _ record: BucketRecord) async throws(Refusal)
        -> Int
    {
        var others = try await read(record) { try $0.ledger(in: $1).renewal.others.map { ($0.id, BucketHold()) } }
        if asksOldPlace {
            let (holds, ledger) = try await holds(in: try await host.open(record), record)
            others = holds.filter { !ledger.renewal.isOwn(id: $0, hold: $1) }
                .map { ($0, BucketHold(graceMilliseconds: $1.graceMilliseconds)) }
        }
        // This overwrites existing holds, because the operator may have copied old ones.
        for (id, hold) in others {
            try await new.put(hold.encoded(), at: BucketHold.name(id))
            guard try await new.document(at: BucketHold.name(id)) != nil else { throw .writeLost }
        }
        return others.count
    }

    /// Returns when the bucket shows a hold of this cluster.
    func awaitFirstHold(_ record: BucketRecord, _ bucket: any OpenBucket) async throws(Refusal) {
        for _ in 0..<10 {
            let (holds, ledger) = try await holds(in: bucket, record)
            if holds.contains(where: ledger.renewal.isOwn) { return }
            try await node.sleep(.milliseconds(settings.tickMilliseconds * 2))
        }
        throw Refusal(.unavailable, "The bucket has not taken this cluster's first hold. See: holdfast status")
    }

    /// Whether another cluster's hold has not changed for its grace period, and for ours.
    func hasExpired(_ other: (id: UInt64, hold: BucketHold), _ ledger: BucketLedger) -> Bool {
        guard other.hold.isReadable else { return false }
        let grace = max(settings.graceMilliseconds, other.hold.graceMilliseconds, other.hold.silenceMilliseconds)
        return ledger.renewal.others.contains {
            ($0.id, $0.token) == (other.id, other.hold.token) && ledger.clock >= $0.since.plus(grace)
        }
    }

    /// - Parameter recorded: nil until this leader has listed the records.
    private func needs(_ record: BucketRecord, _ bucket: any OpenBucket, recorded: Set<UInt64>?) async throws(Refusal)
        -> BucketHold
    {
        try await read(record) { [settings, open = node.state.uploads.all] now, rows in
            var hold = BucketHold(
                intervalMilliseconds: settings.holdMilliseconds, graceMilliseconds: settings.graceMilliseconds,
                era: now.isOwn ? now.era : 0, needsEverything: false)
            // The versions of a running seed have rows, but are not listed yet.
            hold.needsEverything = try rows.value(SeedRecord.self, at: RowKey.seed) != nil
            let state = try AppliedState(loading: rows)
            var covered: Set<UploadID> = []
            for version in try ModelReader.list(at: ReadPoint(state), rows: rows)
            where version.isKept(at: ReadPoint(state)) {
                guard case let key = bucket.key(of: version), recorded?.contains(key) == true else {
                    // A restored version may lack its list of chunks. The hold then covers all objects.
                    if recorded == nil, version.record.state != .freed,
                        try !ModelReader.hasPublished(version.record, rows: rows)
                    {
                        hold.needsEverything = true
                    }
                    continue
                }
                hold.versions.append(key)
                covered.insert(version.record.upload)
            }
            let kept = try ModelReader.kept(at: state, rows: rows).map { ($0.record.upload, $0.record.uploadNumber) }
            var chunks: [ChunkID] = []
            for (id, number) in kept + open.map({ ($0.id, $0.number) }) where !covered.contains(id) {
                let room = Limits.holdChunksMax + 1 - chunks.count
                chunks += try ModelReader.chunks(of: id, number: number, from: 0, limit: room, rows: rows).map(\.id)
            }
            if chunks.count > Limits.holdChunksMax || hold.versions.count > Limits.holdVersionsMax {
                (hold.needsEverything, hold.versions, chunks) = (true, [], [])
            }
            hold.chunks = Set(chunks).map { bucket.tag(of: $0) }.sorted()
            return hold
        }
    }
}
