// The records of versions that a rejoin has undone. An import skips those, and a purge spares them.
extension BucketKeeper {
    /// Call it before orphans are dropped. After that, nothing tells their versions from those of another cluster.
    package func recordUndone(_ record: BucketRecord) async throws(Refusal) {
        guard hasMarks, record.takesChunks else { return }
        let orphans = try await orphanedVersions(record)
        guard !orphans.isEmpty else { return }
        let bucket = try await host.open(record)
        for version in orphans { try await recordOrphan(version, record, bucket) }
    }

    /// The versions that orphans keep, unless the rows list them again or somebody has erased them since.
    func orphanedVersions(_ record: BucketRecord) async throws(Refusal) -> [StoredVersion] {
        try await read(record) { _, rows in
            let revision = try AppliedState(loading: rows).revision
            return try Orphan.allVersions(in: rows).compactMap { orphan in
                guard let known = try ModelReader.version(orphan.name, orphan.version, at: revision, rows: rows),
                    known.record.root == orphan.record.root
                else { return orphan }
                guard known.record.isDeleted, try known.recordedState(in: rows) != .erased else { return nil }
                // With the same upload, the rejoin has undone an undelete.
                return known.record.upload == orphan.record.upload ? known : orphan
            }
        }
    }

    /// Gives one of `orphanedVersions` a sound record that says so.
    ///
    /// - Parameter isStored: the bucket has all its chunks, though the rows do not say so yet.
    func recordOrphan(
        _ version: StoredVersion, isStored: Bool = false, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) {
        let key = bucket.key(of: version)
        let last = try await bucket.records(of: key)[key]?.last
        var found: RecordedVersion?
        if let last {
            guard !last.state.isErased else { return }
            found = try await bucket.soundRecord(last)
            // Another cluster's undelete may be behind a record that lists a deleted version.
            if found != nil, last.state == .orphaned || last.state == .listed && version.record.isDeleted { return }
        } else if !isStored {
            let (id, number) = (version.record.upload, version.record.uploadNumber)
            guard try await read(record, { try $0.hasWhole(id, number: number, in: $1) }) else { return }
        }
        let content = try await read(record) { [found] in
            try found ?? RecordedVersion(version, signed: Endorsement(), of: $0, in: $1)
        }
        let entry = RecordedVersion.Entry(
            key: key, era: max(record.era, last?.era ?? 0), sequence: (last?.sequence ?? 0) + 1, state: .orphaned)
        try await confirm(record, bucket)
        do throws(Refusal) {
            _ = try await bucket.putRecord(content.encoded(), as: entry)
        } catch {
            // A damaged record would hide the older one from the next attempt.
            if error == .writeLost { try await bucket.delete([entry.name]) }
            throw error
        }
    }
}
