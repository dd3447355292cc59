// A listing sees no wrong bytes, and what has damaged one object may have damaged many.
extension BucketKeeper {
    /// After a bad object, reads other objects whole until a sample is sound: first in the version of that object, and
    /// then in the whole bucket. Returns how many rows each call of `doubt` has named.
    func seekWrongBytes(_ record: BucketRecord, _ bucket: any OpenBucket) async throws(Refusal) -> [Int] {
        let origin = try await read(record) { try $0.ledger(in: $1).doubtedChunk }
        guard origin != .zero else { return [] }
        var (counts, soundInARow) = ([Int](), 0)
        func examine(_ rows: [BucketRow]) async throws(Refusal) {
            let trusted = rows.filter { !$0.isDoubted }
            let count = try await doubtWrongBytes(among: trusted, record, bucket)
            soundInARow = count > 0 ? 0 : soundInARow + trusted.count
            if count > 0 { counts.append(count) }
        }
        let neighbours = try await read(record) { _, rows -> Set<ChunkID> in
            guard let (id, number) = try Pins.owners(of: origin, rows: rows).last else { return [] }
            return Set(try ModelReader.chunks(of: id, number: number, from: 0, limit: .max, rows: rows).map(\.id))
        }
        // The order of hashes gives fair samples. It begins at the last bad chunk, so an interrupted search goes on.
        let ordered = neighbours.filter { $0 > origin }.sorted() + neighbours.filter { $0 < origin }.sorted()
        for piece in ordered.pieces(of: settings.batch) where soundInARow < settings.batch {
            try await examine(
                try await read(record) { now, rows in try piece.compactMap { try now.row(of: $0, in: rows) } })
        }
        soundInARow = 0
        for (begin, last) in [(origin, ChunkID.last), (.zero, origin)] {
            var next = Optional(begin)
            while let first = next, first <= last, soundInARow < settings.batch {
                let page = try await read(record) { [limit = settings.batch] in
                    try $0.page(from: first, through: last, limit: limit, in: $1)
                }
                next = page.last?.object.chunk.successor
                try await examine(page.filter { !neighbours.contains($0.object.chunk) })
            }
        }
        return counts
    }

    private func doubtWrongBytes(among rows: [BucketRow], _ record: BucketRecord, _ bucket: any OpenBucket)
        async throws(Refusal) -> Int
    {
        try node.requireLeader()
        let (bad, failure) = await rows.gather(window: settings.window) { row throws(Refusal) in
            try await bucket.row(of: row.object) == nil ? row.object : nil
        }
        try await doubt(bad, in: bucket, record)
        if let failure {
            // Evictions must not wait for an object that the server never gives. In an outage, this throws.
            _ = try await bucket.claims()
            node.log(.warning, "The leader cannot read an object in the bucket.", ["reason": failure.message])
        }
        return bad.count
    }
}
