/// An upload whose chunk list counts: it is open, or its version is kept.
package struct LiveUpload: Sendable, Hashable {
    package var id: UploadID
    package var number: UInt64
    /// The revision that published it; nil while it is open.
    package var revision: UInt64?
    /// When it was published or begun: milliseconds since 1970.
    package var time: UInt64
    /// The size of its files, as far as it is known.
    package var bytes: UInt64

    /// Whether it still counts.
    func isLive(in rows: borrowing some RowReader & ~Copyable) throws(RowError) -> Bool {
        try ErasedRows.with(rows) { rows throws(RowError) in
            try Pins.isLive(id, number, at: ReadPoint(AppliedState(loading: rows)), rows: rows)
        }
    }
}

// What the rows say about the bucket. The record must come from the same rows.
extension BucketRecord {
    /// Nil if the cluster has no bucket.
    package static func read(from rows: borrowing some RowReader & ~Copyable) throws(RowError) -> BucketRecord? {
        try rows.value(BucketRecord.self, at: RowKey.bucket)
    }

    /// The row of a chunk, whether it is doubted or not.
    package func row(of chunk: ChunkID, in rows: borrowing some RowReader & ~Copyable) throws(RowError) -> BucketRow? {
        guard let value = try rows.get(RowKey.object(of: chunk, in: number)) else { return nil }
        return try BucketRow(chunk, value: value)
    }

    /// Whether a row may take the place of a file on a node's disk.
    ///
    /// A former owner may have deleted its objects, or may still do so. So their rows count only for the versions that
    /// had no other home when this cluster inherited them.
    ///
    /// - Parameter revision: that which published the version that needs the chunk; nil for a receipt or an eviction.
    package func counts(_ row: BucketRow, since revision: UInt64?) -> Bool {
        guard !row.isDoubted else { return false }
        let isOwnObject = !hasInherited(row.object.generation)
        guard let revision else { return isOwnObject && !isLeaving }
        return isOwnObject || revision <= inheritedThrough
    }

    /// The row of a chunk, if it `counts`.
    package func countingRow(
        of chunk: ChunkID, since revision: UInt64?, in rows: borrowing some RowReader & ~Copyable
    ) throws(RowError) -> BucketRow? {
        try row(of: chunk, in: rows).flatMap { counts($0, since: revision) ? $0 : nil }
    }

    /// Up to `limit` rows of the chunks from `first` through `last`, ascending.
    package func page(
        from first: ChunkID, through last: ChunkID = .last, limit: Int, in rows: borrowing some RowReader & ~Copyable
    ) throws(RowError) -> [BucketRow] {
        var page: [BucketRow] = []
        let (from, below) = (RowKey.object(of: first, in: number), RowKey.object(of: last, in: number) + [0])
        try rows.forEach(from: from, below: below) { key, value throws(RowError) in
            guard let chunk = ChunkID(key.suffix(Digest.byteCount)) else { throw .corrupted("the key of an object") }
            page.append(try BucketRow(chunk, value: Array(value)))
            return page.count < limit
        }
        return page
    }

    /// Whether the leader has found that the row of every chunk of a published upload counts.
    package func hasWhole(
        _ upload: UploadID, number: UInt64, in rows: borrowing some RowReader & ~Copyable
    ) throws(RowError) -> Bool {
        try rows.get(RowKey.wholeUpload(upload, number: number, in: self.number)) != nil
    }

    /// The row of a whole upload whose version has a record of this era.
    var recordedValue: [UInt8] {
        var value: [UInt8] = [2]
        value.appendVarint(era)
        return value
    }

    /// The versions that were whole before an upgrade or a take-over, and whose records may be missing or outdated.
    package func awaitingRecords(in rows: borrowing some RowReader & ~Copyable) throws -> [ModelRecord] {
        try ModelReader.kept(at: AppliedState(loading: rows), rows: rows).map(\.record).filter {
            let value = try rows.get(RowKey.wholeUpload($0.upload, number: $0.uploadNumber, in: number))
            return value != nil && value != recordedValue
        }
    }

    /// Whether every chunk of a kept version has a row, whether that counts or not.
    func hasRows(of version: ModelRecord, in rows: borrowing some RowReader & ~Copyable) throws -> Bool {
        if try hasWhole(version.upload, number: version.uploadNumber, in: rows) { return true }
        guard try row(of: version.root, in: rows) != nil else { return false }
        let chunks = try ModelReader.chunks(of: version, rows: rows)
        for chunk in chunks where try row(of: chunk, in: rows) == nil { return false }
        return chunks.count == version.chunks
    }

    /// The uploads that the bucket may not have whole: the versions in their order, and then those that are open.
    package func waitingUploads(
        open: [UploadInfo], in rows: borrowing some RowReader & ~Copyable
    ) throws(RowError) -> [LiveUpload] {
        var waiting: [LiveUpload] = []
        for (kept, revision) in try ModelReader.kept(at: AppliedState(loading: rows), rows: rows)
        where try !hasWhole(kept.upload, number: kept.uploadNumber, in: rows) {
            waiting.append(
                LiveUpload(
                    id: kept.upload, number: kept.uploadNumber, revision: revision, time: kept.time, bytes: kept.bytes))
        }
        return waiting + open.map { LiveUpload(id: $0.id, number: $0.number, time: $0.begun, bytes: $0.statedBytes) }
    }

    /// The rows of those chunks that nothing names any more.
    func unneeded(among chunks: [ChunkID], at point: ReadPoint, in rows: ErasedRows) throws(RowError) -> [BucketRow] {
        var found: [BucketRow] = []
        for chunk in chunks {
            guard let row = try row(of: chunk, in: rows), try !Pins.isPinned(chunk, at: point, rows: rows) else {
                continue
            }
            found.append(row)
        }
        return found
    }

    /// The rows to forget in the next piece of a dead upload's list, with that piece. Nil at the end.
    func unneeded(
        from cursor: [UInt8], in rows: borrowing some RowReader & ~Copyable
    ) throws(RowError) -> (rows: [BucketRow], piece: ChunkList.Piece)? {
        try ErasedRows.with(rows) { rows throws(RowError) in
            let point = ReadPoint(try AppliedState(loading: rows))
            var cursor = cursor
            while let piece = try ChunkList.Piece(from: cursor, below: RowKey.chunkLists.below, in: rows) {
                guard try Pins.isLive(piece.id, piece.number, at: point, rows: rows) else {
                    return (try unneeded(among: piece.chunks(in: rows), at: point, in: rows), piece)
                }
                cursor = RowKey.chunkList(piece.id, piece.number, from: .max)
            }
            return nil
        }
    }

    /// Drops the rows of chunks that a restore has written to the disk. The restored cluster must not rely on these
    /// objects: the cluster that was saved may have deleted them. Write the batch before the next call.
    package mutating func release(
        _ chunks: [ChunkID], in rows: borrowing some RowReader & ~Copyable, into batch: inout WriteBatch
    ) throws(RowError) {
        var marks: Set<[UInt8]> = []
        for chunk in Set(chunks) {
            guard let row = try row(of: chunk, in: rows) else { continue }
            subtract(row)
            batch.delete(RowKey.object(of: chunk, in: number))
            marks.formUnion(try wholeKeys(ofOwnersOf: chunk, in: rows))
        }
        for mark in marks { batch.delete(mark) }
        batch.put(RowKey.bucket, encoded())
    }

    /// The keys of the rows that would say that an upload with this chunk is whole.
    func wholeKeys(ofOwnersOf chunk: ChunkID, in rows: borrowing some RowReader & ~Copyable) throws(RowError)
        -> [[UInt8]]
    {
        try Pins.owners(of: chunk, rows: rows).map { RowKey.wholeUpload($0, number: $1, in: number) }
    }

    /// Makes a copy of a cluster leave the original's bucket alone.
    static func disown(in rows: borrowing some RowReader & ~Copyable, into batch: inout WriteBatch) throws(RowError) {
        guard var record = try read(from: rows) else { return }
        record.disown(at: try AppliedState(loading: rows).revision)
        record.listedAt = 0
        // The holds that these rows call their own are the original's.
        batch.delete(RowKey.ledger(ofBucket: record.number))
        batch.put(RowKey.bucket, record.encoded())
    }
}

extension BucketRow {
    /// The value of its row: the format, and everything but the chunk.
    var value: [UInt8] {
        var writer = ByteWriter()
        writer.byte(Self.codedVersion)
        encodeValue(into: &writer)
        return writer.bytes
    }

    fileprivate init(_ chunk: ChunkID, value: [UInt8]) throws(RowError) {
        do throws(DecodeError) {
            var reader = ByteReader(value)
            try reader.version(Self.codedVersion, of: Self.codedName)
            self = try Self.decodeValue(of: chunk, from: &reader)
            try reader.finish()
        } catch {
            throw .corrupted("the row of a \(Self.codedName)", error)
        }
    }
}

extension ChunkID {
    /// The highest of all.
    package static let last = ChunkID(.max, .max, .max, .max)

    /// The next one in their order; nil after the last.
    package var successor: ChunkID? {
        var next = self
        for word in [\ChunkID.word3, \.word2, \.word1, \.word0] {
            next[keyPath: word] &+= 1
            if next[keyPath: word] != 0 { return next }
        }
        return nil
    }
}
