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
                if settings.knowsGrace, record.takesChunks { try await deleteDue(record) }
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
        do throws(Refusal) {
            try await forgetUnnamed(record)
            sweep.repaired = try await updateRecords(record, bucket, verifies: sweep.reach == .erased)
        } catch {
            guard error.code == .resourceExhausted else { throw error }
            sweep.isBucketFull = true
            // This makes `keepRecording` read the records too. So it reports a damaged one, and repairs it later.
            if sweep.reach == .erased { try await propose(.doubt([]), record) }
            try await forgetUnnamed(record, writesRecords: false)
        }
        if !sweep.isDry { try await awaitRecordWriters() }
        // A former owner or release 0.2.0 may have left objects without marks or a record.
        let mayHaveLeftovers = try await versions(record).all.contains { $0.record.state == .freed }
        if sweep.reach == .erased, !sweep.isBucketFull, !mayHaveLeftovers,
            try await read(record, { try $0.marks(from: .zero, limit: 1, in: $1).isEmpty })
        {
            // A check also names what it does not erase, such as orphans and the deletions of a former owner.
            let newest = try await bucket.records().values.compactMap(\.last)
            if newest.allSatisfy({ $0.state == .listed || $0.state == .deleted && $0.era == record.era }) {
                return sweep
            }
        }
        try await look(&sweep, record, bucket)
        sweep.hasChosen = true
        if let name = sweep.names.first(where: { name in !sweep.versions.values.contains { $0.stored.isAmong([name]) } }
        ) {
            throw Refusal(
                .notFound,
                "The bucket has nothing of \(name) to purge. If this cluster lists it, type first: holdfast model delete "
                    + "\(name)\(name.contains("@") ? "" : " --all") --now")
        }
        if !sweep.contents.isEmpty, !sweep.versions.values.contains(where: { sweep.isNamed($0.stored) }) {
            throw Refusal(
                .notFound, "No such version with this content can be purged. Leave out --content to see the IDs.")
        }
        var (found, parts) = ([Candidate](), [BucketPart?]())
        let marked = try await read(record) { try $0.ledger(in: $1).markedObjects }
        let others = UInt64(sweep.chosen.count + sweep.spared.count)
        for part in settings.parts(for: record.objects + max(marked, others)) {
            let new = try await candidates(in: part, &sweep, record, bucket)
            found += new
            if !new.isEmpty { parts.append(part) }
            guard found.count >= Limits.bucketSweepMax || part == nil || part == BucketPart.all.last else { continue }
            let deleted = try await delete(exchange(&found, with: []), &sweep, record, bucket)
            // Somebody relies on the answer that these bytes are gone.
            for part in exchange(&parts, with: []) where !deleted.isEmpty {
                if try await bucket.list(part).contains(where: { deleted.contains($0.name) }) { throw .deletionLost }
            }
        }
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
        let pending = marks.filter { $0.isPending && !seen.contains($0.object) }
        let arriving = try await read(record) { now, rows in
            let (clock, point) = (try now.ledger(in: rows).clock, ReadPoint(try AppliedState(loading: rows)))
            return try pending.filter {
                try clock < $0.since.plus(Limits.bucketPutMillisecondsMax)
                    && !Pins.isPinned($0.object.chunk, at: point, rows: rows)
            }
        }
        for mark in arriving { sweep.note(.arriving, tag: bucket.tag(of: mark.object.chunk)) }
        let unknown = found.count {
            $0.object == nil && sweep.chosen[$0.tag] == nil
                && !sweep.spared.contains($0.tag)
        }
        sweep.unknownObjects += unknown
        // A version that was freed during its first puts has marks, and no record.
        let marked = Set<BucketObject?>(marks.map(\.object))
        return found.filter {
            sweep.reach == .all || sweep.chosen[$0.tag] != nil
                || marked.contains($0.object) && !sweep.spared.contains($0.tag)
        }
    }

    /// Returns the names of the objects that it has deleted.
    @discardableResult
    private func delete(
        _ candidates: [Candidate], _ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) -> Set<String> {
        var (unused, deleted) = ([Candidate](), Set<String>())
        for batch in candidates.batches {
            var batch = try await unneeded(batch, &sweep, record, bucket)
            if !sweep.isDry, case let objects = batch.compactMap(\.object), !objects.isEmpty {
                // Keeps (2): a put may have got its row since, and after this command none can.
                guard try await propose(.abandon(objects), record) else { throw .bucketChanged }
                let arrived = try await read(record) { now, rows in
                    Set<BucketObject?>(try objects.filter { try now.row(of: $0.chunk, in: rows)?.object == $0 })
                }
                for each in batch where arrived.contains(each.object) { sweep.note(.arriving, tag: each.tag) }
                batch.removeAll { arrived.contains($0.object) }
            }
            unused += batch
        }
        for piece in unused.pieces(of: Limits.bucketSweepMax) {
            repeat {
                try await look(&sweep, record, bucket)
            } while try await announce(piece, &sweep, bucket)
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
            deleted.formUnion(doomed.map(\.name))
            for objects in doomed.compactMap(\.object).batches { try await propose(.unmark(objects), record) }
        }
        return deleted
    }

    /// Records that the versions of these objects are being removed. Returns false if their records have said so before.
    ///
    /// An import writes its hold and then reads the records. The leader writes these records and then reads the holds. So
    /// at least one of the two sees the other.
    private func announce(_ candidates: [Candidate], _ sweep: inout BucketSweep, _ bucket: any OpenBucket)
        async throws(Refusal) -> Bool
    {
        guard !sweep.isDry, !sweep.isBucketFull else { return false }
        let keys = candidates.filter { sweep.obstacle(tag: $0.tag, generation: $0.generation) == nil }
            .flatMap { sweep.chosen[$0.tag] ?? [] }
        let entries = Set(keys).sorted().compactMap { sweep.versions[$0]?.entries.last }
            .filter { $0.state != .removing && sweep.announced.insert($0).inserted }
        let (written, failure) = await entries.gather(window: settings.window) {
            entry throws(Refusal) -> RecordedVersion.Entry? in
            let writer = writers.begin(at: milliseconds)
            defer { writers.end(writer) }
            // If it is gone, the next look finds what has replaced it.
            guard let recorded = try await bucket.document(at: entry.name) else { return nil }
            var new = entry
            (new.sequence, new.state) = (entry.sequence + 1, .removing)
            try await bucket.put(recorded, at: new.name)
            if try await bucket.soundRecord(new) == nil, try await bucket.document(at: entry.name) != nil {
                throw .writeLost
            }
            return new
        }
        for entry in written { sweep.versions[entry.key]?.entries.append(entry) }
        if let failure {
            guard failure.code == .resourceExhausted else { throw failure }
            sweep.isBucketFull = true
        }
        return !entries.isEmpty
    }

    /// Those that have no row. If a chunk is named, the bucket must first show another sound object of it.
    private func unneeded(
        _ batch: [Candidate], _ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) -> [Candidate] {
        let asked = Set(batch.map(\.tag).filter { sweep.reach != .due && sweep.chosen[$0] != nil })
        let facts = try await read(record) { now, rows in
            let point = ReadPoint(try AppliedState(loading: rows))
            return try batch.map { each -> (row: BucketRow?, isNamed: Bool, isUnpublished: Bool) in
                guard let chunk = each.object?.chunk else { return (nil, false, false) }
                let isNamed = try Pins.isPinned(chunk, at: point, rows: rows)
                var isUnpublished = isNamed && asked.contains(each.tag)
                for (id, number) in isUnpublished ? try Pins.owners(of: chunk, rows: rows) : [] where isUnpublished {
                    let version = try ModelReader.version(broughtBy: id, number: number, rows: rows)
                    isUnpublished = version?.isKept(at: point) != true
                }
                return (try now.row(of: chunk, in: rows), isNamed, isUnpublished)
            }
        }
        var (found, twins) = ([Candidate](), [(Candidate, BucketObject)]())
        for (each, (row, isNamed, isUnpublished)) in zip(batch, facts) {
            if isUnpublished {
                sweep.note(.unpublished, tag: each.tag)
            } else if isNamed {
                for key in sweep.chosen[each.tag] ?? [] { sweep.versions[key]?.hasKeptChunks = true }
            }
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
        for (key, version) in sweep.versions where sweep.reach != .due && !version.backups.isEmpty {
            if version.hasKeptChunks, !version.losesObjects { sweep.versions[key]?.obstacles.insert(.backedUp) }
        }
        for (key, version) in sweep.versions where sweep.holdsEverything && version.isChosen {
            sweep.versions[key]?.obstacles.insert(.held)
        }
        guard !sweep.isDry, !sweep.holdsEverything else { return }
        if sweep.reach == .due { try await noteUnmarked(&sweep, record, bucket) }
        let gone = sweep.versions.filter { _, version in
            guard version.isChosen, version.obstacles.isSubset(of: [.shared]) else { return false }
            // An erased version keeps its record until its last object can go, so that the next check says so again.
            // One that a purge leaves whole keeps it too.
            return version.obstacles.isEmpty || sweep.reach == .due || sweep.reach == .all && version.losesObjects
        }
        guard !gone.isEmpty else { return }
        try await bucket.delete(gone.values.flatMap(\.entries).map(\.name).sorted())
        guard sweep.reach != .due else { return }
        // The deletion may be lost, and a writer that has begun during this sweep may bring a record back.
        try await awaitRecordWriters()
        for key in try await bucket.records().keys where gone[key] != nil {
            sweep.versions[key]?.obstacles.insert(.arriving)
        }
    }

    /// A former owner or a clone may have objects of an erased version too. Only its record leads a purge to these.
    private func noteUnmarked(_ sweep: inout BucketSweep, _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal)
    {
        let erased = Set(sweep.versions.filter { $1.isChosen && $1.wasErased }.keys)
        guard !erased.isEmpty else { return }
        for part in settings.parts(for: record.objects) {
            let found = try await candidates(in: part, &sweep, record, bucket).filter { !sweep.spared.contains($0.tag) }
            let left = try await read(record) { _, rows in
                let point = ReadPoint(try AppliedState(loading: rows))
                return try found.filter {
                    try $0.object.map { try !Pins.isPinned($0.chunk, at: point, rows: rows) } ?? true
                }
            }
            for key in erased.intersection(left.flatMap { sweep.chosen[$0.tag] ?? [] }) {
                sweep.versions[key]?.obstacles.insert(.unmarked)
            }
        }
    }
}
