// A row is a hint. The bucket may have a chunk under a name that these rows do not know.
extension BucketKeeper {
    func keepFinding() async {
        await whileLeading("look for chunks in the bucket", every: settings.lookMilliseconds, rests: true) {
            _, record in
            [record.losses, record.listedAt]
        } work: { record, _ throws(Refusal) in
            try await findLost(record)
        }
    }

    /// Looks for the chunks of versions that no member has, and whose rows are missing or doubted. Returns how many the
    /// bucket has.
    @discardableResult
    package func findLost(_ record: BucketRecord) async throws(Refusal) -> Int {
        guard hasMarks else { return 0 }
        var count = 0
        for upload in try await read(record, { try $0.waitingUploads(open: [], in: $1) }) {
            let lost = try await lostChunks(of: upload, record)
            guard !lost.isEmpty else { continue }
            let bucket = try await host.open(record)
            var recorded: RecordedVersion?
            if let version = try await version(of: upload.id, number: upload.number, record),
                let entry = try await bucket.records(of: bucket.key(of: version)).values.first?.last
            {
                recorded = try await bucket.soundRecord(entry)
            }
            count += try await find(lost, recorded: recorded?.rows ?? [], record, bucket)
        }
        return count
    }

    /// The versions with a chunk that neither a member nor a row has.
    package func lostVersions(_ record: BucketRecord) async throws(Refusal) -> [String] {
        var lost = try await versionsWithoutLists(record)
        for upload in try await read(record, { try $0.waitingUploads(open: [], in: $1) }) {
            guard try await !lostChunks(of: upload, record).isEmpty,
                let version = try await version(of: upload.id, number: upload.number, record),
                version.record.state != .freed
            else { continue }
            lost.append(version)
        }
        return lost.shownNames
    }

    private func lostChunks(of upload: LiveUpload, _ record: BucketRecord) async throws(Refusal) -> [ChunkID] {
        var (next, lost) = (UInt64?.some(0), [ChunkID]())
        while let first = next {
            let page = try await lacking(in: upload, from: first, since: 0, record)
            next = page.next
            guard !page.chunks.isEmpty else { continue }
            let onDisks = Set(try await host.obtainable(page.chunks))
            guard !page.chunks.allSatisfy(onDisks.contains) else { continue }
            // A chunk may have been stored and evicted since the first look.
            let absent = Set(page.chunks).subtracting(onDisks)
            lost += try await lacking(in: upload, from: first, since: 0, record).chunks.filter(absent.contains)
        }
        return lost
    }

    /// Gives rows to the objects of named chunks, and returns their number. It reads only one byte of an object that has
    /// the size that a record states, unless its chunk is doubted or needs a full read.
    func find(_ chunks: [ChunkID], recorded: [BucketRow], _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal) -> Int
    {
        let sizes = Dictionary(recorded.filter { $0.storedBytes > 0 }.map { ($0.object.chunk, $0) }) { first, _ in first
        }
        var count = 0
        for piece in chunks.pieces(of: settings.batch) {
            func look(trusting trusted: [ChunkID]) async -> ([BucketRow], Refusal?) {
                await piece.gather(window: settings.window) { chunk throws(Refusal) in
                    try await row(of: chunk, like: trusted.contains(chunk) ? sizes[chunk] : nil, record, bucket)
                }
            }
            let trusted = piece.filter { !host.needsFullRead($0) }
            var (found, failure) = await look(trusting: trusted)
            // A full check that has begun meanwhile may be past these rows already.
            if trusted.contains(where: host.needsFullRead) { (found, failure) = await look(trusting: []) }
            if !found.isEmpty { try await propose(.found(found), record) }
            // An owner takes no object back that it may have marked, because a late deletion could hit it.
            var (now, left) = try await withoutRows(found, record)
            if now.takesChunks, !left.isEmpty {
                _ = try await put(left.map { ($0.chunk, $0) }, now, bucket)
                (now, left) = try await withoutRows(found, record)
            }
            if let failure { throw failure }
            count += found.count - left.count
        }
        if count > 0 { try await propose(.hurry([]), record) }
        return count
    }

    private func row(of chunk: ChunkID, like size: BucketRow?, _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal) -> BucketRow?
    {
        let isDoubted = try await read(record) { try $0.row(of: chunk, in: $1)?.isDoubted == true }
        for listed in try await bucket.list(of: chunk).sorted(by: { $0.generation > $1.generation }) {
            let object = BucketObject(chunk: chunk, generation: listed.generation, random: listed.random)
            if !isDoubted, let size, size.storedBytes == listed.readableBytes {
                // A server may list what it cannot read.
                let row = BucketRow(object, rawBytes: size.rawBytes, storedBytes: size.storedBytes)
                if try await bucket.isReadable(row) { return row }
            } else if let row = try await bucket.row(of: object) {
                return row
            }
        }
        return nil
    }

    private func withoutRows(_ found: [BucketRow], _ record: BucketRecord) async throws(Refusal) -> (
        BucketRecord, [BucketObject]
    ) {
        try await read(record) { now, rows in
            (now, try found.map(\.object).filter { try now.countingRow(of: $0.chunk, since: 0, in: rows) == nil })
        }
    }
}
