// The owner keeps a record of each stored version in the bucket.
extension BucketKeeper {
    /// Follows deletions, and gives records to the versions of an earlier release or owner. After each call for a listing,
    /// it also reads all records, because what has damaged an object may have damaged these too.
    func keepRecording() async {
        var done: (versions: [UInt64], at: UInt64) = ([], 0)
        var changedAt: UInt64 = 0
        var verifiedCalls: UInt64?
        await whileLeading("record versions in the bucket", every: settings.lookMilliseconds, rests: true) {
            state, record in
            [state.applied.revision, state.applied.freedFloor, record.listedAt, state.site.rewoundIndex]
        } work: { record, failures throws(Refusal) in
            let (term, begun, scope) = (node.ledTerm, milliseconds, comparisonScope(record))
            let revision = node.state.applied.revision
            guard record.takesChunks else {
                writers.noteBehind(since: nil, in: term)
                writers.unrecordedDeletions = []
                return host.noteRecording(nil)
            }
            // Most revisions change no version, and a listing has its price.
            let (calls, leap) = try await read(record) {
                (try $0.ledger(in: $1).listingCalls, try RecordedVersion.rejoinLeap(in: $1))
            }
            if verifiedCalls == nil, record.listedAt != 0, record.doubted == 0 { verifiedCalls = calls }
            var versions = scope + [record.listedAt, node.state.applied.freedFloor, calls, leap]
            versions += try await self.versions(record).all.map(\.modRevision)
            if versions != done.versions { changedAt = begun }
            // A put that this leader or the one before it has given up may still arrive, with an outdated state.
            let mayArrive = done.at < changedAt + Limits.bucketPutMillisecondsMax
            let pause = min(settings.sweepMilliseconds, mayArrive ? settings.lookMilliseconds : .max)
            guard versions != done.versions || writers.hasOutdatedRecords || milliseconds >= done.at + pause else {
                writers.noteRecorded(through: revision, in: scope)
                return writers.noteBehind(since: nil, in: term)
            }
            writers.noteBehind(since: writers.behindSince(in: term) ?? begun, in: term)
            do throws(Refusal) {
                for name in try await updateRecords(
                    record, try await host.open(record), verifies: calls != verifiedCalls)
                {
                    node.log(.warning, "The leader has repaired a damaged record in the bucket.", ["version": name])
                }
            } catch {
                // The put may have left a damaged record, whose name looks right.
                if error == .writeLost { verifiedCalls = .max }
                if failures > 0, error.isAboutBucket { host.noteRecording(error) }
                throw error
            }
            try await noteRecorded(record)
            // What has changed during this pass waits for the next one.
            writers.noteBehind(since: node.state.applied.revision == revision ? nil : begun, in: term)
            writers.noteRecorded(through: revision, in: scope)
            host.noteRecording(nil)
            (done, verifiedCalls) = ((versions, milliseconds), calls)
        }
    }

    /// After a pass, no version awaits its record.
    private func noteRecorded(_ record: BucketRecord) async throws(Refusal) {
        for version in try await read(record, { try $0.awaitingRecords(in: $1) }) {
            let (id, number) = (version.upload, version.uploadNumber)
            // A row may go between the read and the command. The next pass tries again too.
            for _ in 0..<3 {
                let losses = try await read(record) {
                    try $0.era == record.era && $0.hasWhole(id, number: number, in: $1) ? $0.losses : nil
                }
                guard let losses, try await !propose(.whole(id, number: number, losses: losses), record) else { break }
            }
        }
    }

    /// Every version that the rows know, freed ones too.
    func versions(_ record: BucketRecord) async throws(Refusal) -> (all: [StoredVersion], point: ReadPoint) {
        try await read(record) { _, rows in
            let point = ReadPoint(try AppliedState(loading: rows))
            return (try ModelReader.list(at: point, rows: rows), point)
        }
    }

    /// The freed versions whose chunks stay until the other site has their deletion.
    package func versionsWaitingForStandby(_ record: BucketRecord) async throws(Refusal) -> [String] {
        let (all, point) = try await versions(record)
        return all.filter { $0.record.state == .freed && $0.isKept(at: point) }.shownNames
    }

    /// Makes the records say what the rows say. It leaves those of other clusters' versions alone.
    ///
    /// - Parameter verifies: also reads the records of kept versions, and replaces those that are damaged.
    /// - Returns: the versions of those.
    @discardableResult
    func updateRecords(_ record: BucketRecord, _ bucket: any OpenBucket, verifies: Bool = false) async throws(Refusal)
        -> [String]
    {
        var (repaired, unrecorded, unreadable) = ([String](), [String](), Refusal?.none)
        let pass = writers.beginPass()
        let records = try await bucket.records()
        let (versions, point) = try await versions(record)
        let leap = try await read(record) { try RecordedVersion.rejoinLeap(in: $1) }
        let tried = versions.filter { verifies && $0.isKept(at: point) }.compactMap {
            records[bucket.key(of: $0)]?.last
        }
        let unsound = try await unsound(among: tried, in: bucket)
        // These have the right state, so they can wait for all others.
        var rejoined: [StoredVersion] = []
        // Deletions come last, so that a renamed version gets its new record before it loses the old one.
        for version in versions.filter({ !$0.record.isDeleted }) + versions.filter(\.record.isDeleted) {
            let (entries, isKept) = (records[bucket.key(of: version)] ?? [], version.isKept(at: point))
            var isDamaged = false
            if let newest = entries.last {
                if unsound.contains(newest) {
                    // It may only have been replaced since the listing.
                    isDamaged = try await bucket.records(of: newest.key)[newest.key]?.last ?? newest == newest
                }
                var state: RecordedVersion.Entry.State =
                    !isKept ? .freed : version.record.isDeleted ? .deleted : .listed
                // A former owner may have freed what this one is told to erase. The same goes for an earlier upload.
                if !isKept, newest.state == .freed, newest.era < record.era || version.record.returnedAt > 0 {
                    state = try await read(record) { try version.recordedState(in: $1) }
                }
                if !isDamaged, entries.count == 1, says(newest, state, record) {
                    if !isKept || writers.isCurrent(newest, at: max(version.modRevision, leap)) { continue }
                    if leap > version.modRevision {
                        rejoined.append(version)
                        continue
                    }
                }
            } else {
                // A copy of a stored version gets its record here, because `keepStoring` may be busy for hours.
                guard isKept, try await read(record, { try $0.hasRows(of: version.record, in: $1) }) else { continue }
            }
            writers.noteOutdated(in: pass)
            let fault = try await unlessUnreadable { () throws(Refusal) in
                let agrees = try await writeRecord(of: version, record, bucket, damaged: isDamaged ? entries.last : nil)
                if !agrees, version.record.state == .deleted, entries.last?.state == .listed,
                    version.origin.kind != .cache
                {
                    unrecorded.append(version.fullName)
                }
            }
            if isDamaged, fault == nil { repaired.append(version.shownName) }
            unreadable = unreadable ?? fault
        }
        writers.unrecordedDeletions = unrecorded
        for orphan in try await orphanedVersions(record)
        where verifies || records[bucket.key(of: orphan)]?.last?.state != .orphaned {
            try await recordOrphan(orphan, record, bucket)
        }
        for version in rejoined {
            writers.noteOutdated(in: pass)
            let fault = try await unlessUnreadable { () throws(Refusal) in
                try await writeRecord(of: version, record, bucket)
            }
            unreadable = unreadable ?? fault
        }
        writers.endPass(pass)
        if let unreadable { throw unreadable }
        return repaired
    }

    /// A server may take many seconds to fail, so these reads run side by side.
    private func unsound(among entries: [RecordedVersion.Entry], in bucket: any OpenBucket) async throws(Refusal)
        -> Set<RecordedVersion.Entry>
    {
        let (failed, failure) = await entries.gather(window: settings.window) { entry throws(Refusal) in
            try await bucket.soundRecord(entry) == nil ? entry : nil
        }
        if let failure { throw failure }
        return Set(failed)
    }

    /// Whether the leader has found a record that it has not brought up to date yet.
    package var hasOutdatedRecords: Bool { writers.hasOutdatedRecords }

    /// The revision at which the leader last compared all records with the rows. It is nil before the first comparison.
    package var recordedRevision: UInt64? {
        node.state.bucket.flatMap { writers.recordedRevision(in: comparisonScope($0)) }
    }

    /// A comparison of the records counts until an election, a move, a take-over or a rejoin.
    private func comparisonScope(_ record: BucketRecord) -> [UInt64] {
        [node.ledTerm ?? 0, record.number, record.era, node.state.site.rewoundIndex]
    }

    /// Whether a version has changed after this revision. A new version does not count, because its upload waits.
    package func hasChangedVersions(after revision: UInt64, _ record: BucketRecord) async throws(Refusal) -> Bool {
        guard node.state.applied.revision != revision else { return false }
        if try await read(record, { try RecordedVersion.rejoinLeap(in: $1) }) > revision { return true }
        return try await versions(record).all.contains { $0.modRevision > max(revision, $0.publishedRevision) }
    }

    /// The versions that wait for an undelete, and that the bucket still lists because their deletion may be outdated.
    package var unrecordedDeletions: [String] { writers.unrecordedDeletions }

    /// What a former owner has freed stays that owner's, so only a purge or an erasure removes it.
    private func says(_ entry: RecordedVersion.Entry, _ state: RecordedVersion.Entry.State, _ record: BucketRecord)
        -> Bool
    {
        if state.isFreed { return state.isErased ? entry.state.isErased : entry.state.isFreed }
        return entry.state == state && entry.era >= record.era
    }

    /// Brings the record of one version up to date, and deletes its older ones.
    ///
    /// - Parameter damaged: a record that need not be read again.
    /// - Returns: false if it has left a record that may be newer than the version's deletion.
    /// - Throws: `corrupted` if it has left a record that cannot be read, and that may know more than the rows.
    @discardableResult
    func writeRecord(
        of known: StoredVersion, _ record: BucketRecord, _ bucket: any OpenBucket,
        damaged: RecordedVersion.Entry? = nil
    ) async throws(Refusal) -> Bool {
        let (key, writer) = (bucket.key(of: known), writers.begin(at: milliseconds))
        defer { writers.end(writer) }
        var entries = try await bucket.records(of: key)[key] ?? []
        // After the listing, so that a higher name never has an older state.
        try await confirm(record, bucket)
        let wasFreed = entries.last?.state.isFreed == true
        let found = try await read(record) { now, rows -> (RecordedVersion, RecordedVersion.Entry.State)? in
            let revision = try AppliedState(loading: rows).revision
            guard let version = try ModelReader.version(known.name, known.version, at: revision, rows: rows),
                version.record.root == known.record.root
            else { return nil }
            let state = try version.recordedState(in: rows)
            // A sweep may be deleting the objects of the earlier upload, so no import may rely on these.
            if wasFreed, version.record.returnedAt > 0, !state.isFreed, try !now.hasRows(of: version.record, in: rows) {
                return nil
            }
            let signed = try ModelReader.endorsement(known.name, known.version, at: revision, rows: rows)
            let new = try RecordedVersion(version, signed: signed, of: now, in: rows)
            return (new, state)
        }
        guard case (var new, let state)? = found else { return true }
        // A sweep may have deleted the record since the caller looked.
        if entries.isEmpty, state.isFreed, try await !hasRowsToForget(new, record) { return true }
        // A name is not enough, because the put of that record may have failed its read-back.
        var old: RecordedVersion?
        if let last = entries.last, last != damaged { old = try await bucket.soundRecord(last) }
        let isCurrent = old.map { state.isFreed || $0.covers(new) } == true
        if !isCurrent || entries.last.map({ says($0, state, record) }) != true {
            if old == nil, !entries.isEmpty || !new.hasAllChunks,
                try await bucket.records(of: key)[key] ?? [] != entries
            {
                // Another task has written the record, and may have forgotten the chunks. This one would replace that
                // record by one without them.
                return try await writeRecord(of: known, record, bucket, damaged: damaged)
            }
            var sound = old
            for entry in entries.dropLast().reversed() where sound == nil {
                sound = try await bucket.soundRecord(entry)
            }
            if let sound {
                new.histories = sound.histories.filter { $0 != record.claim } + [record.claim]
                if sound.hasAllChunks {
                    // Another upload may have named the same chunks in another order.
                    let stored = sound.rows.filter { $0.storedBytes > 0 }.map { ($0.object.chunk, $0) }
                    let earlier = Dictionary(stored) { first, _ in first }
                    new.rows = new.hasAllChunks ? new.rows.map { earlier[$0.object.chunk] ?? $0 } : sound.rows
                }
            } else if let last = entries.last, !new.hasAllChunks {
                // The fault may pass, and only that record has the chunks.
                throw .unreadable(last)
            }
            if let last = entries.last,
                state.isDeleted && !last.state.isDeleted || state == .erased && !last.state.isErased,
                try await isOutdated(deletionOf: new.version, as: state, beside: old, era: last.era, record)
            {
                guard old != nil else { throw .unreadable(last) }
                return false
            }
            let entry = RecordedVersion.Entry(
                key: key, era: record.era, revision: new.revision,
                state: state.isFreed && entries.last?.state == .removing ? .removing : state, after: entries.last,
                recorded: old?.revision)
            try await raiseClaim(for: new.revision, record, bucket)
            guard try await bucket.putRecord(new.encoded(), as: entry) else { return true }
            entries.append(entry)
        }
        if let last = entries.last { writers.noteCompared(last, at: new.revision) }
        if entries.count > 1 { try await bucket.delete(entries.dropLast().map(\.name)) }
        // `keepRecording` may have looked for the record before it had arrived.
        let written = new.version.modRevision
        if let now = try await version(of: known.record.upload, number: known.record.uploadNumber, record),
            now.modRevision != written
        {
            return try await writeRecord(of: now, record, bucket)
        }
        return true
    }

    private func hasRowsToForget(_ version: RecordedVersion, _ record: BucketRecord) async throws(Refusal) -> Bool {
        try await read(record) { _, rows in
            let point = ReadPoint(try AppliedState(loading: rows))
            return try version.rows.contains {
                try $0.storedBytes > 0 && !Pins.isPinned($0.object.chunk, at: point, rows: rows)
            }
        }
    }

    /// Whether a record may have waited over a minute, behind other records or for its own put. A throttled request fails
    /// only after five minutes.
    package var isRecordOverdue: Bool {
        [writers.earliestMilliseconds, writers.behindSince(in: node.ledTerm)].compactMap(\.self)
            .contains { milliseconds > $0 + 2 * settings.lookMilliseconds }
    }

    /// Waits for the tasks that are writing a record now. At a slow bucket, their puts could arrive after a deletion.
    func awaitRecordWriters() async throws(Refusal) {
        let earlier = writers.running
        while !earlier.isDisjoint(with: writers.running) {
            try node.requireLeader()
            try await node.sleep(.milliseconds(settings.tickMilliseconds))
        }
    }

    /// Returns the error if `writeRecord` has left a record alone, so that the work for other versions goes on.
    func unlessUnreadable(_ write: () async throws(Refusal) -> Void) async throws(Refusal) -> Refusal? {
        do throws(Refusal) {
            try await write()
            return nil
        } catch {
            guard error.code == .corrupted else { throw error }
            return error
        }
    }

    /// Whether a deletion in these rows may be older than a record that keeps more, as after a restore.
    func isOutdated(
        deletionOf own: StoredVersion, as state: RecordedVersion.Entry.State, beside old: RecordedVersion?, era: UInt64,
        _ record: BucketRecord
    ) async throws(Refusal) -> Bool {
        // Another owner may have undone it with an import or a restore. An expiry is as old as its deletion.
        let isInherited = own.modRevision <= record.inheritedThrough || own.record.state == .freed && state != .erased
        if isInherited, era < record.era { return true }
        guard state != .erased else { return false }
        // A record that cannot be read may be that of an undelete.
        guard let old else { return true }
        return try await read(record) { try own.mayBeUndeleted(by: old, in: $1) }
    }

    /// The version that an upload has brought; nil if it is open, aborted or undone.
    func version(of id: UploadID, number: UInt64, _ record: BucketRecord) async throws(Refusal) -> StoredVersion? {
        try await read(record) { _, rows in try ModelReader.version(broughtBy: id, number: number, rows: rows) }
    }
}

extension RecordedVersion {
    /// The first record of a version, as the rows have it.
    init(
        _ version: StoredVersion, signed: Endorsement, of record: BucketRecord,
        in rows: borrowing some RowReader & ~Copyable
    ) throws {
        self.init(
            version: version, signed: signed, histories: [record.claim], clock: try record.ledger(in: rows).clock,
            leap: try Self.rejoinLeap(in: rows), rows: [])
        for chunk in try ModelReader.chunks(of: version.record, rows: rows) {
            let none = BucketRow(BucketObject(chunk: chunk, generation: 0, random: 0), rawBytes: 0, storedBytes: 0)
            self.rows.append(try record.row(of: chunk, in: rows) ?? none)
        }
    }
}

extension Refusal {
    fileprivate static func unreadable(_ entry: RecordedVersion.Entry) -> Refusal {
        Refusal(.corrupted, "The leader cannot read the record \(entry.name) in the bucket. It may be damaged.")
    }
}
