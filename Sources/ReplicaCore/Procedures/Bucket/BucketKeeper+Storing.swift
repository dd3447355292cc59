// Moving chunks into the bucket.
extension BucketKeeper {
    /// Stores what has waited long enough, and everything if a cache is full. It tells the cluster while that fails.
    func keepStoring() async {
        var served: [UInt64] = []
        let interval = min(settings.delayMilliseconds / 2, settings.lookMilliseconds)
        await whileLeading("store chunks in the bucket", every: interval) { _, record in
            [record.hurries]
        } work: { record, failures throws(Refusal) in
            guard !record.isLeaving else { return }
            let hurries = [record.number, record.hurries]
            do throws(Refusal) {
                try await storeWaiting(record, isHurried: hurries != served)
            } catch {
                if failures > 0, error.isAboutBucket, node.state.bucket?.trouble.isEmpty == true {
                    try await propose(.trouble(error.message), record)
                }
                throw error
            }
            served = hurries
            if !record.trouble.isEmpty { try await propose(.trouble(""), record) }
        }
    }

    private func storeWaiting(_ record: BucketRecord, isHurried: Bool) async throws(Refusal) {
        let bucket = record.isOwn ? try await host.open(record) : nil
        if let bucket { try await renewClaim(record, bucket) }
        var hasStored = true
        while exchange(&hasStored, with: false) {
            let (open, now) = (node.state.uploads.all, node.clocks.timeOfDay / 1_000_000)
            for upload in try await read(record, { try $0.waitingUploads(open: open, in: $1) }) {
                // A time in the future comes from a wrong clock, and must not keep a version waiting.
                let isDue = isHurried || now < upload.time || now - upload.time >= settings.delayMilliseconds
                if isDue, let bucket, try await store(upload, record, bucket) {
                    hasStored = true
                    // Not after each batch: in a bucket with versions, every old claim leaves a delete marker.
                    try await renewClaim(record, bucket)
                }
                try await markIfWhole(upload, record, bucket)
            }
        }
    }

    /// Stores the chunks of an upload that need it and that a member has. Returns whether there were any.
    private func store(_ upload: LiveUpload, _ record: BucketRecord, _ bucket: any OpenBucket) async throws(Refusal)
        -> Bool
    {
        var (next, hasStored) = (UInt64?.some(0), false)
        while let first = next {
            let lacking: [ChunkID]
            (lacking, next) = try await self.lacking(in: upload, from: first, since: nil, record)
            guard !lacking.isEmpty else { continue }
            var rest = try await host.obtainable(lacking)[...]
            while !rest.isEmpty {
                let next = Array(rest.prefix(Limits.bucketBatchMax))
                // A batch takes a few windows, so that its two commands cost little.
                let window = await bucket.window(for: next) ?? settings.window
                let chunks = next.prefix(max(settings.batch * window / settings.window, 1))
                rest.removeFirst(chunks.count)
                guard try await read(record, { try upload.isLive(in: $1) }) else { return hasStored }
                if try await put(chunks.map { ($0, nil) }, record, bucket) { hasStored = true }
            }
        }
        return hasStored
    }

    /// Stores one batch. A chunk comes from its `source`, or else from a disk. Returns whether any was stored.
    func put(_ chunks: [(id: ChunkID, source: BucketObject?)], _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal) -> Bool
    {
        // A clone would see no trace of a cluster without a hold, and could purge what that one has evicted.
        if settings.holds, node.state.bucket?.objects == 0 { try await awaitFirstHold(record, bucket) }
        let now = try await confirm(record, bucket).record
        // Keeps (1).
        let objects = chunks.map { BucketObject(chunk: $0.id, generation: now.generation, random: host.random()) }
        if try await !propose(.intend(objects), now) { throw .bucketChanged }
        // A put that cannot be read back still takes space.
        let window = now.trouble.isEmpty ? await bucket.window(for: chunks.map(\.id)) ?? settings.window : 1
        let (rows, failure) = await Array(zip(objects, chunks)).gather(window: window) {
            object, chunk throws(Refusal) in try await bucket.store(object, from: chunk.source)
        }
        if !rows.isEmpty, try await propose(.keep(rows), now), failure == nil, !now.trouble.isEmpty {
            try await propose(.trouble(""), now)
        }
        if let failure { throw failure }
        // An erasure would wait for the puts that have not begun, because no disk had their chunks any more.
        if rows.count < objects.count {
            try await propose(.abandon(objects.filter { object in !rows.contains { $0.object == object } }), now)
        }
        return !rows.isEmpty
    }

    /// Gives a stored version its record, and saves every later look at its chunks.
    private func markIfWhole(_ upload: LiveUpload, _ record: BucketRecord, _ bucket: (any OpenBucket)?)
        async throws(Refusal)
    {
        guard let revision = upload.revision else { return }
        let losses = try await read(record) { now, _ in now.losses }
        var next: UInt64? = 0
        while let first = next {
            let page = try await lacking(in: upload, from: first, since: revision, record)
            // A restored version without its list only seems to lack nothing.
            guard page.chunks.isEmpty, first > 0 || page.next != nil else { return }
            next = page.next
        }
        if let bucket, let version = try await version(of: upload.id, number: upload.number, record) {
            // `keepRecording` reports such a record, which must not keep other versions from being stored.
            _ = try await unlessUnreadable { () throws(Refusal) in try await writeRecord(of: version, record, bucket) }
        } else if let bucket {
            for orphan in try await orphanedVersions(record) where orphan.record.upload == upload.id {
                try await recordOrphan(orphan, isStored: true, record, bucket)
            }
        }
        try await propose(.whole(upload.id, number: upload.number, losses: losses), record)
    }

    /// The chunks in one page of an upload's list whose rows do not count, and where the next page begins.
    func lacking(
        in upload: LiveUpload, from first: UInt64, since revision: UInt64?, _ record: BucketRecord
    ) async throws(Refusal) -> (chunks: [ChunkID], next: UInt64?) {
        try await read(record) { now, rows in
            let page = try ModelReader.chunks(
                of: upload.id, number: upload.number, from: first, limit: Limits.bucketBatchMax * 4, rows: rows)
            var (chunks, seen) = ([ChunkID](), Set<ChunkID>())
            for (_, chunk) in page where seen.insert(chunk).inserted {
                if try now.countingRow(of: chunk, since: revision, in: rows) == nil { chunks.append(chunk) }
            }
            return (chunks, page.last.map { $0.ordinal + 1 })
        }
    }

    /// Raises the claim before a record shows a change, so that a clone and its original do not both go on writing.
    /// One raise serves all changes so far.
    func raiseClaim(for revision: UInt64, _ record: BucketRecord, _ bucket: any OpenBucket) async throws(Refusal) {
        let (owner, applied) = ([record.number, record.era], node.state.applied.revision)
        guard revision > writers.claimedRevision(of: owner) else { return }
        try await confirm(record, bucket)
        guard try await propose(.keep([]), record) else { throw .bucketChanged }
        let now = try await read(record) { now, _ in now }
        guard now.takesChunks, now.era == record.era else { throw .bucketChanged }
        try await bucket.put(now.ownClaim)
        guard try await confirm(record, bucket).claims.contains(where: { $0 >= now.ownClaim }) else { throw .writeLost }
        writers.noteClaimed(at: applied, by: owner)
    }

    /// Confirms the cluster's claim, and makes it show the newest progress.
    private func renewClaim(_ record: BucketRecord, _ bucket: any OpenBucket) async throws(Refusal) {
        let (now, claims) = try await confirm(record, bucket)
        if claims.max() != now.ownClaim { try await bucket.put(now.ownClaim) }
        // The highest claim that was listed stays, because the put may be lost.
        let older = claims.sorted().dropLast()
        if !older.isEmpty { try await bucket.delete(older.map { bucket.name(of: $0) }) }
    }
}
