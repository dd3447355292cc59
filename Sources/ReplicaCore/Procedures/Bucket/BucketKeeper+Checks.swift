/// What a check of the bucket has done.
package struct BucketFindings: Sendable {
    /// Objects that were compared with their rows.
    package var objects: UInt64 = 0
    /// Rows that were doubted before, or now.
    package var bad: UInt64 = 0
}

// Comparing the bucket with the rows.
extension BucketKeeper {
    /// A listing that is under way.
    private struct Listing {
        var begun: BucketRecord
        /// The `BucketLedger.listingCalls` that it answers.
        var calls: UInt64
        /// The parts that are left; nil stands for all chunks.
        var parts: ArraySlice<BucketPart?>
        var findings = BucketFindings()
    }

    func keepListing() async {
        // It goes on after a failure.
        var listing: Listing?
        await whileLeading("list the bucket", every: min(settings.checkMilliseconds, settings.lookMilliseconds)) {
            _, record in
            // A request that comes right after a listing looks like the one before it. So an open request is always new.
            [record.listedAt == 0 ? milliseconds : 0]
        } work: { record, _ throws(Refusal) in
            guard !record.isLeaving, record.listedAt == 0 || isDue(since: record.listedAt) else { return listing = nil }
            var own = try await beginListing(record)
            if let old = listing.take(), old.calls == own.calls,
                (old.begun.number, old.begun.era, old.begun.url) == (record.number, record.era, record.url)
            {
                own = old
            }
            do throws(Refusal) {
                while try await !finish(&own), let now = node.state.bucket, now.listedAt == 0, !now.isLeaving {
                    own = try await beginListing(now)
                }
            } catch {
                listing = own
                throw error
            }
        }
    }

    func keepReading() async {
        await whileLeading("check the bucket", every: min(settings.checkMilliseconds, settings.lookMilliseconds)) {
            record, _ throws(Refusal) in
            guard record.takesChunks, settings.readPercent > 0, record.readFrom != .zero || isDue(since: record.readAt)
            else { return }
            try await readAll(record, isPaced: true)
        }
    }

    private func isDue(since time: UInt64) -> Bool {
        let now = node.clocks.timeOfDay / 1_000_000
        return max(now, time) - min(now, time) >= settings.checkMilliseconds
    }

    /// Lists the bucket, and doubts the rows whose objects are not there. It deletes nothing.
    package func list(_ record: BucketRecord) async throws(Refusal) -> BucketFindings {
        for _ in 0..<5 {
            var listing = try await beginListing(record)
            if try await finish(&listing) { return listing.findings }
        }
        throw .bucketChanged
    }

    private func beginListing(_ record: BucketRecord) async throws(Refusal) -> Listing {
        let calls = try await read(record) { try $0.ledger(in: $1).listingCalls }
        return Listing(begun: record, calls: calls, parts: settings.parts(for: record.objects)[...])
    }

    /// Returns false if somebody has called for a listing since this one began. It may have missed that loss.
    private func finish(_ listing: inout Listing) async throws(Refusal) -> Bool {
        // The credentials may be newer than the listing.
        let now = try await read(listing.begun) { now, _ in now }
        // A restored cluster without rows needs no key.
        if now.isOwn || now.objects > 0 {
            let bucket = try await host.open(now)
            if now.takesChunks { try await confirm(now, bucket) }
            while let part = listing.parts.first {
                try await compare(part, of: bucket, &listing)
                listing.parts.removeFirst()
            }
            for count in try await seekWrongBytes(now, bucket) {
                listing.findings.bad += UInt64(count)
                listing.calls += 1
            }
        }
        guard node.state.bucket?.url == listing.begun.url else { throw .bucketChanged }
        return try await propose(hasMarks ? .answer(listingCalls: listing.calls) : .listed, listing.begun)
    }

    private func compare(_ part: BucketPart?, of bucket: any OpenBucket, _ listing: inout Listing) async throws(Refusal)
    {
        try node.requireLeader()
        let begun = listing.begun
        var sizes: [[UInt64]: UInt64] = [:]
        for object in try await bucket.list(part) { sizes[[object.generation, object.random]] = object.readableBytes }
        func unreadable(_ rows: [BucketRow]) async throws(Refusal) -> [BucketObject] {
            let (bad, failure) = await rows.gather(window: settings.window) { row throws(Refusal) in
                try await bucket.isReadable(row) ? nil : row.object
            }
            if let failure { throw failure }
            return bad
        }
        var next = ChunkID?.some(part?.first ?? .zero)
        while let first = next {
            let (page, unnamed) = try await namedRows(from: first, in: part, begun)
            next = (page + unnamed).map(\.object.chunk).max()?.successor
            let trusted = page.filter { !$0.isDoubted }
            func isListed(_ row: BucketRow) -> Bool {
                sizes[[row.object.generation, row.object.random]] == row.storedBytes
            }
            // A row may be newer than the listing. And a server may list what it cannot read, so samples are tried.
            var bad = try await unreadable(trusted.filter { !isListed($0) })
            let listed = trusted.filter(isListed)
            let count = listing.findings.objects == 0 ? settings.batch : 1
            let sample = listed.map { ($0, host.random()) }.sorted { $0.1 < $1.1 }.prefix(count).map(\.0)
            let failed = try await unreadable(sample)
            if !failed.isEmpty { bad += try await failed + unreadable(listed.filter { !sample.contains($0) }) }
            listing.findings.objects += UInt64(page.count)
            listing.findings.bad += UInt64(bad.count + page.count - trusted.count)
            try await doubt(bad, in: bucket, begun)
            // Its own findings need no second listing.
            if hasMarks, !bad.isEmpty { listing.calls += 1 }
            guard hasMarks, !unnamed.isEmpty else { continue }
            do throws(Refusal) {
                if try await forgetUnnamed(begun) { try await forget(unnamed, begun) }
            } catch {
                // Evictions wait for the listing, and these rows only take space.
                node.log(.notice, "The leader cannot forget freed chunks now.", ["reason": error.message])
            }
        }
    }

    /// One page of rows: those whose chunks are named, and the others.
    private func namedRows(from first: ChunkID, in part: BucketPart?, _ record: BucketRecord) async throws(Refusal)
        -> (named: [BucketRow], unnamed: [BucketRow])
    {
        try await read(record) { now, rows in
            var page = try now.page(from: first, through: part?.last ?? .last, limit: Limits.bucketBatchMax, in: rows)
            let point = ReadPoint(try AppliedState(loading: rows))
            let border = try page.partition { try !Pins.isPinned($0.object.chunk, at: point, rows: rows) }
            return (Array(page[..<border]), Array(page[border...]))
        }
    }

    /// How many of the chunks in the cluster's bucket another place lacks. It reads a sample of the objects there.
    package func lacking(in other: any OpenBucket, _ record: BucketRecord) async throws(Refusal) -> Int {
        var (count, sample) = (0, [BucketObject]())
        for part in settings.parts(for: record.objects) {
            let listed = Dictionary(grouping: try await other.list(part)) {
                [other.tag(inName: $0.name), $0.readableBytes ?? 0]
            }
            var next = ChunkID?.some(part?.first ?? .zero)
            while let first = next {
                let (page, unnamed) = try await namedRows(from: first, in: part, record)
                next = (page + unnamed).map(\.object.chunk).max()?.successor
                for row in page where !row.isDoubted {
                    let found = listed[[other.tag(of: row.object.chunk), row.storedBytes]] ?? []
                    if found.isEmpty { count += 1 }
                    // The rows are in the order of their hashes, so the first ones are a fair sample.
                    if sample.count < settings.batch, found.contains(where: { $0.random == row.object.random }) {
                        sample.append(row.object)
                    }
                }
            }
        }
        let (damaged, failure) = await sample.gather(window: settings.window) { object throws(Refusal) in
            try await other.row(of: object) == nil ? object : nil
        }
        if let failure { throw failure }
        return count + damaged.count
    }

    /// Reads every object, and doubts those that are not whole. Returns their number.
    ///
    /// - Parameter isPaced: reads the set share at the set rate, and goes on where the last leader has stopped.
    @discardableResult
    package func readAll(_ record: BucketRecord, isPaced: Bool) async throws(Refusal) -> UInt64 {
        var count: UInt64 = 0
        let bucket = try await host.open(record)
        var (next, noted) = (ChunkID?.some(isPaced ? record.readFrom : .zero), node.now)
        while let first = next {
            guard node.leads, let now = node.state.bucket, !now.isLeaving, now.secrets == record.secrets else {
                throw .bucketChanged
            }
            let page = try await read(record) { [limit = isPaced ? 1 : settings.batch] in
                try $0.page(from: first, limit: limit, in: $1)
            }
            next = page.last?.object.chunk.successor
            if isPaced, host.random() % 100 >= settings.readPercent { continue }
            let (bad, failure) = await page.filter { !$0.isDoubted }.gather(window: settings.window) {
                row throws(Refusal) in try await bucket.row(of: row.object) == nil ? row.object : nil
            }
            try await doubt(bad, in: bucket, record)
            count += UInt64(bad.count)
            if let failure {
                // One object that the server never gives must not hold up the rest. In an outage, this throws.
                _ = try await bucket.claims()
                if isPaced { try await propose(.read(next ?? .zero), record) }
                throw failure
            }
            guard isPaced, let next, let bytes = page.first?.storedBytes else { continue }
            // A small object counts for more than its size, because each request has a price.
            try await node.sleep(.microseconds(max(bytes, 256 << 10) * 1_000_000 / settings.readBytesPerSecond))
            guard node.now - noted > settings.lookMilliseconds * 2_000_000 else { continue }
            noted = node.now
            try await propose(.read(next), record)
        }
        if isPaced, record.takesChunks {
            // `keepRecording` reports a record that must stay damaged. It must not keep this round from its end.
            _ = try await unlessUnreadable { () throws(Refusal) in
                for name in try await updateRecords(record, bucket, verifies: true) {
                    node.log(.warning, "The leader has repaired a damaged record in the bucket.", ["version": name])
                }
            }
        }
        try await propose(.read(.zero), record)
        return count
    }

    /// Reads the objects of the recorded versions that this cluster does not keep. An import or a restore may need them.
    /// Returns those with a chunk that has no sound object, whether somebody has deleted each, and those chunks.
    package func damagedVersionsWithoutRows(_ record: BucketRecord) async throws(Refusal)
        -> [(name: String, isDeleted: Bool, chunks: [ChunkID])]
    {
        let bucket = try await host.open(record)
        let (versions, point) = try await versions(record)
        // A reader has no rows for what a restore has put on its disks.
        let kept = Set(versions.filter { record.isOwn && $0.isKept(at: point) }.map(bucket.key(of:)))
        var damaged: [(name: String, isDeleted: Bool, chunks: [ChunkID])] = []
        for listed in try await bucket.records().values.compactMap(\.last).sorted(by: { $0.key < $1.key })
        where !kept.contains(listed.key) {
            var newest = Optional(listed)
            while let entry = newest, entry.state != .removing {
                try node.requireLeader()
                let recorded = try await bucket.soundRecord(entry)
                // A version may have been freed before all of it was stored.
                let stored = (recorded?.rows ?? []).filter { $0.storedBytes > 0 || !entry.state.isFreed }
                let lost = try await withoutSoundObjects(Set(stored.map(\.object.chunk)).sorted(), record, bucket)
                guard recorded == nil || !lost.isEmpty else { break }
                // An owner may have replaced the record meanwhile, and may have begun to delete the version.
                newest = try await bucket.records(of: entry.key)[entry.key]?.last
                guard newest == entry else { continue }
                damaged.append((recorded?.version.shownName ?? entry.name, entry.state.isDeleted, lost))
                break
            }
        }
        return damaged
    }

    /// Reads the objects of the chunks that have no trusted row.
    private func withoutSoundObjects(_ chunks: [ChunkID], _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal) -> [ChunkID]
    {
        let (lost, failure) = await chunks.gather(window: settings.window) { chunk throws(Refusal) -> ChunkID? in
            if try await read(record, { try $0.row(of: chunk, in: $1)?.isDoubted == false }) { return nil }
            for listed in try await bucket.list(of: chunk) {
                let object = BucketObject(chunk: chunk, generation: listed.generation, random: listed.random)
                if try await bucket.row(of: object) != nil { return nil }
            }
            return chunk
        }
        if let failure { throw failure }
        return lost
    }

    /// Doubts the rows of these objects, which calls for a listing.
    func doubt(_ objects: [BucketObject], in bucket: any OpenBucket, _ record: BucketRecord)
        async throws(Refusal)
    {
        guard !objects.isEmpty else { return }
        // A server that has lost sight of the whole bucket has not lost these objects.
        guard try await !bucket.claims().isEmpty else { throw .claimMissing }
        try await propose(.doubt(objects), record)
        node.log(.warning, "Objects in the bucket are missing, damaged or archived.", ["objects": "\(objects.count)"])
    }
}
