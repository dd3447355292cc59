// The rows of a bucket that a restore has filled. Write each batch before the next call.
extension BucketRecord {
    /// A record without rows, in place of the saved cluster's bucket.
    package static func restored(
        at url: String, secrets: Identifier, claim: BucketClaim, time: UInt64,
        in rows: borrowing some RowReader & ~Copyable, into batch: inout WriteBatch
    ) throws(RowError) -> BucketRecord {
        if let old = try read(from: rows) {
            for all in RowKey.rows(ofBucket: old.number) { batch.deleteRange(from: all.from, below: all.below) }
        }
        if try SnapshotHead(loading: rows).featureVersion < FeatureVersion.fourth {
            var row = ByteWriter()
            row.byte(1)
            row.fixed32(FeatureVersion.fourth)
            batch.put(RowKey.featureVersion, row.bytes)
        }
        var record = BucketRecord(
            number: try AppliedState(loading: rows).commands + 1, url: url, secrets: secrets, claim: claim.random,
            generation: claim.era << 32, listedAt: time, readAt: time)
        record.batches = claim.progress
        batch.put(RowKey.bucket, record.encoded())
        return record
    }

    /// Adds the rows of chunks that have none yet.
    package mutating func add(restored rows: some Sequence<BucketRow>, into batch: inout WriteBatch) {
        for row in rows {
            add(row)
            batch.put(RowKey.object(of: row.object.chunk, in: number), row.value)
        }
        batch.put(RowKey.bucket, encoded())
    }
}
