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

    /// The versions that only orphans have. The record of every other version says what the rows say.
    func orphanedVersions(_ record: BucketRecord) async throws(Refusal) -> [StoredVersion] {
        try await read(record) { _, rows in
            let revision = try AppliedState(loading: rows).revision
            return try Orphan.allVersions(in: rows).filter {
                try ModelReader.version($0.name, $0.version, at: revision, rows: rows)?.record.root != $0.record.root
            }
        }
    }

    /// Gives one of `orphanedVersions` a sound record that says so.
    ///
    /// - Parameter isStored: true if the caller has just seen that the bucket has every chunk of the version.
    func recordOrphan(
        _ version: StoredVersion, isStored: Bool = false, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) {
        let (key, writer) = (bucket.key(of: version), writers.begin(at: milliseconds))
        defer { writers.end(writer) }
        let last = try await bucket.records(of: key)[key]?.last
        var found: RecordedVersion?
        if let last { found = try await bucket.soundRecord(last) }
        // Another upload is that of a cluster that has imported or pushed the same files. Its deletion is not the orphan's.
        let isForeign = found.map { $0.version.record.upload != version.record.upload } == true
        if let state = last?.state {
            if found != nil, state == .orphaned { return }
            if isForeign ? state == .listed : state.isErased { return }
        }
        if isForeign { found = nil }
        if last == nil || isForeign, !isStored {
            let (id, number) = (version.record.upload, version.record.uploadNumber)
            guard try await read(record, { try $0.hasWhole(id, number: number, in: $1) }) else { return }
        }
        let content = try await read(record) { [found] in
            try found ?? RecordedVersion(version, signed: Endorsement(), of: $0, in: $1)
        }
        // Its name must outrank the late put of any change in the lost history, and stay below that of a replay.
        let entry = RecordedVersion.Entry(
            key: key, era: record.era, revision: version.modRevision + Leaps.least, state: .orphaned, after: last,
            recorded: content.revision)
        try await confirm(record, bucket)
        do throws(Refusal) {
            _ = try await bucket.putRecord(content.encoded(), as: entry)
        } catch {
            // The next attempt reads only the newest record, so a damaged one must go.
            if error == .writeLost { try await bucket.delete([entry.name]) }
            throw error
        }
    }
}
