// The records of versions that a rejoin has undone.
extension BucketKeeper {
    /// Gives a record to an orphan that was stored only after the rejoin. Without one, another owner would purge it.
    func recordOrphan(of upload: UploadID, _ record: BucketRecord, _ bucket: any OpenBucket) async throws(Refusal) {
        let found = try await read(record) { now, rows in
            guard let version = try Orphan.version(broughtBy: upload, rows: rows) else { return RecordedVersion?.none }
            return try RecordedVersion(version, signed: Endorsement(), of: now, in: rows)
        }
        guard let found, case let key = bucket.key(of: found.version), try await bucket.records(of: key)[key] == nil
        else { return }
        try await putOrphaned(
            found, as: .init(key: key, era: record.era, sequence: 1, state: .orphaned), record, bucket)
    }

    /// Call it before orphans are dropped. After that, nothing tells their versions from those of another cluster.
    package func recordUndone(_ record: BucketRecord) async throws(Refusal) {
        guard hasMarks, record.takesChunks, try await !undoneUploads(record).isEmpty else { return }
        let bucket = try await host.open(record)
        let records = try await bucket.records()
        guard
            let entry = try await withdrawUndone(records, besides: try await versions(record).all, record, bucket).first
        else { return }
        throw Refusal(
            .unavailable,
            "The bucket's object \(entry.name) cannot be read, and may be the record of an orphan. Try again. If it is "
                + "lost for good, delete it.")
    }

    private func undoneUploads(_ record: BucketRecord) async throws(Refusal) -> Set<UploadID> {
        try await read(record) { _, rows in
            let state = try AppliedState(loading: rows)
            return Set(try ModelReader.kept(at: state, rows: rows).map(\.record.upload))
                .subtracting(try ModelReader.list(at: ReadPoint(state), rows: rows).map(\.record.upload))
        }
    }

    /// Records which versions a rewind has undone, so that an import skips them. Returns the records that it could not
    /// read.
    @discardableResult
    func withdrawUndone(
        _ records: [UInt64: [RecordedVersion.Entry]], besides versions: [StoredVersion], _ record: BucketRecord,
        _ bucket: any OpenBucket
    ) async throws(Refusal) -> [RecordedVersion.Entry] {
        let (undone, known) = (try await undoneUploads(record), Set(versions.map(bucket.key(of:))))
        let unknown = records.values.compactMap(\.last).filter { !known.contains($0.key) && $0.state == .listed }
        var unread: [RecordedVersion.Entry] = []
        for entry in unknown.sorted(by: { $0.key < $1.key }) where !undone.isEmpty {
            let old = try await bucket.soundRecord(entry)
            if old == nil { unread.append(entry) }
            guard let old, undone.contains(old.version.record.upload) else { continue }
            var new = entry
            (new.sequence, new.state) = (entry.sequence + 1, .orphaned)
            try await putOrphaned(old, as: new, record, bucket)
        }
        return unread
    }

    private func putOrphaned(
        _ version: RecordedVersion, as entry: RecordedVersion.Entry, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) {
        try await confirm(record, bucket)
        do throws(Refusal) {
            _ = try await bucket.putRecord(version.encoded(), as: entry)
        } catch {
            // The next attempt would take a damaged record for a sound one.
            if error == .writeLost { try await bucket.delete([entry.name]) }
            throw error
        }
    }
}
