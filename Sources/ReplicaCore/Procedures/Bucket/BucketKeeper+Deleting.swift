// The only code that deletes the objects of chunks. It first finds objects without a row, and only then asks who else
// needs them. In the other order, it would miss a version that is freed in between.
extension BucketKeeper {
    private struct Candidate: Sendable {
        var name: String
        var tag: UInt64
        var generation: UInt64
        var bytes: UInt64
        /// Nil if no mark, no row and no upload names its chunk.
        var object: BucketObject?
    }

    func keepDeleting() async {
        await whileLeading("delete objects in the bucket", every: settings.sweepMilliseconds, rests: true) {
            record, failures throws(Refusal) in
            do throws(Refusal) {
                if hasMarks, record.takesChunks { try await deleteDue(record) }
                host.noteSweep(nil)
            } catch {
                if failures > 0, error.isAboutBucket { host.noteSweep(error) }
                throw error
            }
        }
    }

    private func deleteDue(_ record: BucketRecord) async throws(Refusal) {
        let bucket = try await host.open(record)
        var (sweep, next, due) = (BucketSweep(.due), ChunkID?.some(.zero), [Candidate]())
        while let first = next {
            let (clock, marks) = try await read(record) {
                (try $0.ledger(in: $1).clock, try $0.marks(from: first, limit: Limits.bucketSweepMax, in: $1))
            }
            next = marks.last?.object.chunk.successor
            due += marks.filter { settings.isOver(settings.graceMilliseconds, since: $0.since, at: clock) }.map {
                Candidate(
                    name: bucket.name(of: $0.object), tag: bucket.tag(of: $0.object.chunk),
                    generation: $0.object.generation, bytes: $0.bytes, object: $0.object)
            }
            guard next == nil || due.count >= Limits.bucketSweepMax else { continue }
            try await delete(exchange(&due, with: []), &sweep, record, bucket)
        }
        try await deleteRecords(&sweep, record, bucket)
    }

    /// Deletes ahead of time what an operator asks for, under whatever names the bucket has it.
    package func sweep(_ wish: BucketSweep, _ record: BucketRecord) async throws(Refusal) -> BucketSweep {
        var sweep = wish
        let bucket = try await host.open(record)
        try await forgetUnnamed(record)
        try await updateRecords(record, bucket)
        if sweep.reach == .erased, try await read(record, { try $0.marks(from: .zero, limit: 1, in: $1).isEmpty }) {
            guard try await bucket.records().values.contains(where: { $0.last?.state == .erased }) else { return sweep }
        }
        try await look(&sweep, record, bucket)
        if let name = sweep.names.first(where: { name in !sweep.versions.values.contains { $0.stored.isAmong([name]) } }
        ) {
            throw Refusal(
                .notFound,
                "The bucket has nothing of \(name) to purge. If this cluster lists it, type first: holdfast model delete "
                    + "\(name) --now")
        }
        var found: [Candidate] = []
        let marked = try await read(record) { try $0.ledger(in: $1).markedObjects }
        let others = UInt64(sweep.chosen.count + sweep.spared.count)
        for part in settings.parts(for: record.objects + max(marked, others)) {
            found += try await candidates(in: part, &sweep, record, bucket)
            guard found.count >= Limits.bucketSweepMax else { continue }
            try await delete(exchange(&found, with: []), &sweep, record, bucket)
        }
        try await delete(found, &sweep, record, bucket)
        try await deleteRecords(&sweep, record, bucket)
        if !sweep.isDry, !sweep.endedHolds.isEmpty { try await bucket.delete(sweep.endedHolds.map(BucketHold.name)) }
        return sweep
    }

    private func candidates(
        in part: BucketPart?, _ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) -> [Candidate] {
        let listed = try await bucket.list(part)
        try await node.barrier(patience: .seconds(10))
        let (first, last) = (part?.first ?? .zero, part?.last ?? .last)
        let (marks, chunks) = try await read(record) { now, rows in
            // The marks come first, because a put loses its mark when it gets its row.
            let marks = try now.marks(from: first, through: last, limit: .max, in: rows)
            var chunks = marks.map(\.object.chunk)
            chunks += try now.page(from: first, through: last, limit: .max, in: rows).map(\.object.chunk)
            var next = ChunkID?.some(first)
            while let from = next, from <= last {
                let point = ReadPoint(try AppliedState(loading: rows))
                let named = try Pins.pinned(from: from, limit: Limits.bucketBatchMax, at: point, rows: rows)
                chunks += named
                next = named.last?.successor
            }
            return (marks, Dictionary(Set(chunks).map { (bucket.tag(of: $0), $0) }) { first, _ in first })
        }
        var found = listed.map { each in
            let tag = bucket.tag(inName: each.name)
            return Candidate(
                name: each.name, tag: tag, generation: each.generation, bytes: each.readableBytes ?? 0,
                object: chunks[tag].map { BucketObject(chunk: $0, generation: each.generation, random: each.random) })
        }
        let seen = Set(found.map(\.object))
        found += marks.filter { $0.bytes > 0 && !seen.contains($0.object) }.map {
            Candidate(
                name: bucket.name(of: $0.object), tag: bucket.tag(of: $0.object.chunk),
                generation: $0.object.generation,
                bytes: 0, object: $0.object)
        }
        // A version that was freed during its first puts has marks, and no record.
        let marked = Set<BucketObject?>(marks.map(\.object))
        return found.filter {
            sweep.reach == .all || sweep.chosen[$0.tag] != nil
                || marked.contains($0.object) && !sweep.spared.contains($0.tag)
        }
    }

    private func delete(
        _ candidates: [Candidate], _ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) {
        var unused: [Candidate] = []
        for batch in candidates.batches {
            var batch = try await unneeded(batch, &sweep, record, bucket)
            if !sweep.isDry, case let objects = batch.compactMap(\.object), !objects.isEmpty {
                // Keeps (2): a put may have got its row since, and after this command none can.
                guard try await propose(.abandon(objects), record) else { throw .bucketChanged }
                batch = try await read(record) { [batch] now, rows in
                    try batch.filter { each in
                        try each.object.map { try now.row(of: $0.chunk, in: rows)?.object != $0 } ?? true
                    }
                }
            }
            unused += batch
        }
        for piece in unused.pieces(of: Limits.bucketSweepMax) {
            try await look(&sweep, record, bucket)
            var doomed: [Candidate] = []
            for each in piece {
                // Keeps (4).
                if let obstacle = sweep.obstacle(tag: each.tag, generation: each.generation) {
                    sweep.note(obstacle, tag: each.tag)
                } else {
                    sweep.noteDeleted(tag: each.tag, bytes: each.bytes)
                    doomed.append(each)
                }
            }
            guard !sweep.isDry, !doomed.isEmpty else { continue }
            try await bucket.delete(doomed.map(\.name))
            for objects in doomed.compactMap(\.object).batches { try await propose(.unmark(objects), record) }
        }
    }

    /// Those that have no row. If a chunk is named, the bucket must first show another sound object of it.
    private func unneeded(
        _ batch: [Candidate], _ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) -> [Candidate] {
        let facts = try await read(record) { now, rows in
            let point = ReadPoint(try AppliedState(loading: rows))
            return try batch.map { each -> (row: BucketRow?, isNamed: Bool) in
                guard let chunk = each.object?.chunk else { return (nil, false) }
                return (try now.row(of: chunk, in: rows), try Pins.isPinned(chunk, at: point, rows: rows))
            }
        }
        var (found, twins) = ([Candidate](), [(Candidate, BucketObject)]())
        for (each, (row, isNamed)) in zip(batch, facts) {
            if let row, row.object == each.object {
                if !isNamed { sweep.note(.inUse, tag: each.tag) }
            } else if let obstacle = sweep.obstacle(tag: each.tag, generation: each.generation) {
                sweep.note(obstacle, tag: each.tag)
            } else if !isNamed {
                found.append(each)
            } else if let row, record.counts(row, since: nil), sweep.reach != .erased {
                if sweep.isDry { found.append(each) } else { twins.append((each, row.object)) }
            }
        }
        let (replaced, failure) = await twins.gather(window: settings.window) { each, twin throws(Refusal) in
            try await bucket.row(of: twin) == nil ? nil : each
        }
        if let failure { throw failure }
        return found + replaced
    }

    private func deleteRecords(_ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal)
    {
        if sweep.reach == .due {
            guard try await bucket.records().values.contains(where: { $0.last?.state.isFreed == true }) else { return }
        }
        try await look(&sweep, record, bucket)
        guard !sweep.isDry, !sweep.holdsEverything else { return }
        let gone = sweep.versions.values.filter { $0.isChosen && !$0.isHeld && !$0.isInUse }
        // An erased version keeps its record until its last object can go, so that the next check says so again.
        let names = gone.filter { sweep.reach != .erased || !$0.isShared }.flatMap(\.entries).map(\.name)
        if !names.isEmpty { try await bucket.delete(names.sorted()) }
    }

    // MARK: Who else needs an object

    /// Adds what the records and the holds say now. The holds come last, so that they are as new as they can be.
    private func look(_ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal)
    {
        var tries = 0
        while true {
            do throws(Refusal) {
                let records = try await bucket.records()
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
        let isKept = Dictionary(versions.map { (bucket.key(of: $0), $0.isKept(at: point)) }) { $0 || $1 }
        var new: [(key: UInt64, version: BucketSweep.Version, tags: Set<UInt64>, isPastLimit: Bool)] = []
        for (key, entries) in records.sorted(by: { $0.key < $1.key }) where isKept[key] != true {
            guard let entry = entries.last, sweep.versions[key]?.entries.last != entry else { continue }
            guard let recorded = try await bucket.read(RecordedVersion.self, at: entry.name) else {
                throw .bucketChanged
            }
            let isChosen =
                switch sweep.reach {
                case .due:
                    isKept[key] == false && entry.state.isFreed && entry.era == record.era
                        && settings.isOver(settings.graceMilliseconds, since: recorded.clock, at: clock)
                case .erased: isKept[key] == false && entry.state == .erased
                case .all:
                    (entry.state != .listed || recorded.version.isAmong(sweep.names))
                        && sweep.confirmed?.contains(recorded.version.fullName) != false
                }
            new.append(
                (
                    key, .init(stored: recorded.version, entries: entries, isChosen: isChosen),
                    Set(recorded.rows.map { bucket.tag(of: $0.object.chunk) }),
                    settings.isOver(settings.graceMillisecondsMax, since: recorded.clock, at: clock)
                ))
        }
        let asked = new.indices.filter { new[$0].version.isChosen && !(sweep.reach == .due && new[$0].isPastLimit) }
        let promises = asked.isEmpty ? [] : await host.backups(lacking: asked.map { new[$0].version.stored })
        for (place, backups) in zip(asked, promises) {
            new[place].version.backups = backups
            if sweep.reach == .due, !backups.isEmpty { new[place].version.isChosen = false }
        }
        for (key, version, tags, _) in new {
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
        for key in sweep.heldVersions { sweep.versions[key]?.isHeld = true }
    }

    /// The holds of other clusters. It waits until the bucket shows this leader's hold, and no former leader's.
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
