/// What a check of the bucket has done.
package struct BucketFindings: Sendable {
    /// Objects that were compared with their rows.
    package var objects: UInt64 = 0
    /// Objects without a row that were deleted.
    package var deleted: UInt64 = 0
    /// Rows that were doubted before, or now.
    package var bad: UInt64 = 0
    /// Whether there were inherited objects without a row, which a version may still need.
    var hasSpared = false
}

// Comparing the bucket with the rows.
extension BucketKeeper {
    /// A listing that is under way.
    private struct Listing {
        /// The record after the generation had risen.
        var begun: BucketRecord
        /// The parts that are left; nil stands for all chunks.
        var parts: ArraySlice<BucketPart?>
        var findings = BucketFindings()
    }

    func keepListing() async {
        // It goes on after a failure. A new generation at each try would void every batch that is on its way.
        var listing: Listing?
        await whileLeading("list the bucket", every: min(settings.checkMilliseconds, settings.lookMilliseconds)) {
            _, record in
            [record.isAdopting ? 1 : 0]
        } work: { record, _ throws(Refusal) in
            guard record.takesChunks, isDue(since: record.listedAt) else { return listing = nil }
            let isCurrent =
                listing.map { ($0.begun.number, $0.begun.era, $0.begun.url) == (record.number, record.era, record.url) }
                == true
            var own = if isCurrent, let listing { listing } else { try await beginListing(record) }
            do throws(Refusal) {
                try await finish(&own)
                listing = nil
            } catch {
                listing = own
                throw error
            }
        }
    }

    func keepReading() async {
        await whileLeading("check the bucket", every: min(settings.checkMilliseconds, settings.lookMilliseconds)) {
            record, _ throws(Refusal) in
            guard record.takesChunks, record.readFrom != .zero || isDue(since: record.readAt) else { return }
            try await readAll(record, isPaced: true)
        }
    }

    private func isDue(since time: UInt64) -> Bool {
        let now = node.clocks.timeOfDay / 1_000_000
        return max(now, time) - min(now, time) >= settings.checkMilliseconds
    }

    /// Lists the bucket. It doubts the rows whose objects are not there, deletes old objects without a row, and forgets
    /// the rows that nothing names.
    package func list(_ record: BucketRecord) async throws(Refusal) -> BucketFindings {
        var listing = try await beginListing(record)
        try await finish(&listing)
        return listing.findings
    }

    private func beginListing(_ record: BucketRecord) async throws(Refusal) -> Listing {
        try await confirm(record, try await host.open(record))
        guard try await propose(.raise, record) else { throw .bucketChanged }
        let begun = try await read(record) { now, _ in now }
        let parts = begun.objects > settings.listedAtOnceMax ? BucketPart.all.map(Optional.some) : [nil]
        return Listing(begun: begun, parts: parts[...])
    }

    private func finish(_ listing: inout Listing) async throws(Refusal) {
        // The credentials may be newer than the listing.
        let bucket = try await host.open(try await read(listing.begun) { now, _ in now })
        while let part = listing.parts.first {
            try await compare(part, of: bucket, listing.begun, &listing.findings)
            listing.parts.removeFirst()
        }
        let now = try await read(listing.begun) { now, _ in now }
        if listing.findings.hasSpared { try await adopt(now) }
        // If the adopting has ended meanwhile, another listing is due.
        if now.isAdopting == listing.begun.isAdopting { try await propose(.listed, listing.begun) }
    }

    /// Only objects of generations before that of `begun` are judged. The others may be on their way to a row.
    private func compare(
        _ part: BucketPart?, of bucket: any OpenBucket, _ begun: BucketRecord, _ findings: inout BucketFindings
    ) async throws(Refusal) {
        guard node.leads else { throw .notLeader }
        var strays: [[UInt64]: ListedObject] = [:]
        for object in try await bucket.list(part) where object.generation < begun.generation {
            strays[[object.generation, object.random]] = object
        }
        var (next, doomed) = (ChunkID?.some(part?.first ?? .zero), [BucketObject]())
        while let first = next {
            let (page, unneeded) = try await read(begun) { now, rows in
                let page = try now.page(
                    from: first, through: part?.last ?? .last, limit: Limits.bucketBatchMax, in: rows)
                let point = ReadPoint(try AppliedState(loading: rows))
                return (page, try page.filter { try !Pins.isPinned($0.object.chunk, at: point, rows: rows) })
            }
            next = page.last?.object.chunk.successor
            var lacking: [BucketObject] = []
            for row in page where row.object.generation < begun.generation {
                let listed = strays.removeValue(forKey: [row.object.generation, row.object.random])
                if listed?.readableBytes != row.storedBytes, !row.isDoubted { lacking.append(row.object) }
            }
            findings.objects += UInt64(page.count)
            findings.bad += UInt64(lacking.count + page.count(where: \.isDoubted))
            try await doubt(lacking, in: bucket, begun)
            try await forget(unneeded, begun, doomed: &doomed)
        }
        // Keeps (2): these rows were read after the generation had risen.
        let unneeded = strays.values.filter { !begun.isAdopting || !begun.hasInherited($0.generation) }
        if unneeded.count < strays.count { findings.hasSpared = true }
        for names in unneeded.map(\.name).sorted().batches {
            try await confirm(begun, bucket)
            try await bucket.delete(names)
            findings.deleted += UInt64(names.count)
        }
    }

    /// Reads every object, and doubts those that are not whole. Returns their number.
    ///
    /// - Parameter isPaced: reads at the set rate, and goes on where the last leader has stopped.
    @discardableResult
    package func readAll(_ record: BucketRecord, isPaced: Bool) async throws(Refusal) -> UInt64 {
        var count: UInt64 = 0
        let bucket = try await host.open(record)
        var (next, noted) = (ChunkID?.some(isPaced ? record.readFrom : .zero), node.now)
        while let first = next {
            guard node.leads, let now = node.state.bucket, now.takesChunks, now.secrets == record.secrets else {
                throw .bucketChanged
            }
            let page = try await read(record) { [limit = isPaced ? 1 : settings.batch] in
                try $0.page(from: first, limit: limit, in: $1)
            }
            next = page.last?.object.chunk.successor
            let (bad, failure) = await page.filter { !$0.isDoubted }.gather(window: settings.window) {
                row throws(Refusal) in try await bucket.row(of: row.object) == nil ? row.object : nil
            }
            try await doubt(bad, in: bucket, record)
            count += UInt64(bad.count)
            if let failure {
                // One object that the server never gives must not hold up the rest. In an outage, this throws.
                try await confirm(record, bucket)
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
        try await propose(.read(.zero), record)
        return count
    }

    private func doubt(_ objects: [BucketObject], in bucket: any OpenBucket, _ record: BucketRecord)
        async throws(Refusal)
    {
        guard !objects.isEmpty else { return }
        // A server that has lost sight of the whole bucket has not lost these objects.
        try await confirm(record, bucket)
        try await propose(.doubt(objects), record)
        node.log(.warning, "Objects in the bucket are missing, damaged or archived.", ["objects": "\(objects.count)"])
    }
}
