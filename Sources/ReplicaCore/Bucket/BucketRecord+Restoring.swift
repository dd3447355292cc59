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

    /// The record of a restored version; nil if the version is freed, or if the bucket lacks one of its chunks.
    ///
    /// - Parameter last: the record that an interrupted restore has left.
    package func record(
        ofRestored version: StoredVersion, key: UInt64, after last: RecordedVersion.Entry?,
        in rows: borrowing some RowReader & ~Copyable
    ) throws -> (name: String, document: [UInt8])? {
        let state = try version.recordedState(in: rows)
        guard !state.isFreed, try hasRows(of: version.record, in: rows) else { return nil }
        let revision = try AppliedState(loading: rows).revision
        let signed = try ModelReader.endorsement(version.name, version.version, at: revision, rows: rows)
        let new = try RecordedVersion(version, signed: signed, of: self, in: rows)
        let entry = RecordedVersion.Entry(
            key: key, era: era, revision: new.revision, state: state, after: last, recorded: nil)
        return (entry.name, new.encoded())
    }
}
