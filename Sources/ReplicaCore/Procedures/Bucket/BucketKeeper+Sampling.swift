// A listing sees no wrong bytes, and what has damaged one object may have damaged many.
extension BucketKeeper {
    /// After bad objects, reads others whole until a sample is sound: first in the versions that have brought the bad
    /// ones, and then in the whole bucket. Returns how many rows each call of `doubt` has named.
    func seekWrongBytes(_ record: BucketRecord, _ bucket: any OpenBucket) async throws(Refusal) -> [Int] {
        let suspects = try await read(record) { now, rows -> [UInt64: UploadID]? in
            let (chunks, point) = (try now.ledger(in: rows).doubtedChunks, ReadPoint(try AppliedState(loading: rows)))
            var uploads: [UInt64: UploadID] = [:]
            for chunk in chunks {
                let live = try Pins.owners(of: chunk, rows: rows).first { id, number in
                    try ErasedRows.with(rows) { rows throws(RowError) in
                        try Pins.isLive(id, number, at: point, rows: rows)
                    }
                }
                if let (id, number) = live { uploads[number] = id }
            }
            return chunks.isEmpty ? nil : uploads
        }
        guard let suspects else { return [] }
        var (counts, soundInARow, seen) = ([Int](), 0, Set<ChunkID>())
        func examine(_ rows: [BucketRow]) async throws(Refusal) {
            let new = rows.filter { !$0.isDoubted && !seen.contains($0.object.chunk) }
            let bad = try await doubtWrongBytes(among: new, record, bucket)
            soundInARow = bad > 0 ? 0 : soundInARow + new.count
            if bad > 0 { counts.append(bad) }
        }
        // The order of hashes gives fair samples, and each search begins at another place in it.
        let origin = ChunkID(host.random(), 0, 0, 0)
        for (number, id) in suspects.sorted(by: { $0.key < $1.key }) {
            let chunks = try await read(record) { _, rows in
                Set(try ModelReader.chunks(of: id, number: number, from: 0, limit: .max, rows: rows).map(\.id)).sorted()
            }
            let ordered = chunks.filter { $0 >= origin } + chunks.filter { $0 < origin }
            for piece in ordered.pieces(of: settings.batch) where soundInARow < settings.batch {
                try await examine(
                    try await read(record) { now, rows in try piece.compactMap { try now.row(of: $0, in: rows) } })
                seen.formUnion(piece)
            }
            soundInARow = 0
        }
        for (begin, last) in [(origin, ChunkID.last), (.zero, origin)] {
            var next = Optional(begin)
            while let first = next, first <= last, soundInARow < settings.batch {
                let page = try await read(record) { [limit = settings.batch] in
                    try $0.page(from: first, through: last, limit: limit, in: $1)
                }
                next = page.last?.object.chunk.successor
                try await examine(page)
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
