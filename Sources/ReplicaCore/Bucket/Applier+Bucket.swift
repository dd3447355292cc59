// The bucket's rows (`Docs/Design/Bucket.md`).
//
// Invariants:
// 1. A row goes only if nothing names its chunk, or if a row with a newer object takes its place.
// 2. An object gets a row at most once, and only in its own generation. So an object that has lost its row, and an
//    object of an older generation without a row, may be deleted at any time. The exception: an inherited object may
//    get a row while the record is adopting.
// 3. While an upload is marked as whole, the row of each of its chunks counts.
extension Applier {
    mutating func perform(
        _ command: BucketCommand, of number: UInt64, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        guard featureVersion >= FeatureVersion.fourth else { return .refused(.needsUpgrade("A bucket")) }
        if bucket == nil, number == 0, case .set(let url, let secrets, .some) = command {
            bucket = BucketRecord(
                number: state.commands, url: url, secrets: secrets, claim: 0, generation: 0, listedAt: group.time,
                readAt: group.time)
        } else if bucket?.number != number {
            return .refused(.bucketChanged)
        }
        group.overlay.settle()
        guard var record = bucket, try change(&record, by: command, &group) else { return .refused(.bucketChanged) }
        if case .close = command {
            bucket = nil
            group.overlay.delete(RowKey.bucket)
            // The group may still read these rows. But nothing asks for them: the next bucket has another number.
            for all in RowKey.rows(ofBucket: record.number) {
                group.overlay.batch.deleteRange(from: all.from, below: all.below)
            }
        } else {
            bucket = record
            group.overlay.put(RowKey.bucket, record.encoded())
        }
        return .done(revision: state.revision)
    }

    /// Returns false, and writes nothing, if the command does not fit the record any more.
    private mutating func change(
        _ record: inout BucketRecord, by command: BucketCommand, _ group: inout ApplyGroup
    ) throws(RowError) -> Bool {
        switch command {
        case .set(let url, let secrets, let claim):
            let isTakeOver = claim != nil && !record.isOwn
            if let claim {
                guard claim.era > record.era else { return false }
                if record.generation > 0 {
                    // The objects so far are inherited. Some may be gone, so a listing is due.
                    if record.isOwn { record.disown(at: state.revision) }
                    record.listedAt = 0
                }
                (record.isOwn, record.claim, record.generation) = (true, claim.random, claim.era << 32)
            }
            (record.url, record.secrets, record.isLeaving) = (url, secrets, false)
            record.hurries += 1
            group.action = AuditAction(isTakeOver ? "bucket.take-over" : "bucket.set", url)
        case .disown(let claim):
            guard record.isOwn, claim == record.claim else { return false }
            record.disown(at: state.revision)
        case .raise:
            guard record.takesChunks else { return false }
            record.generation += 1
        case .stored(let batch, let rows):
            // Keeps (2).
            guard record.takesChunks, batch == record.batches else { return false }
            guard rows.allSatisfy({ $0.object.generation == record.generation }) else { return false }
            record.batches += 1
            for row in rows { try take(row, into: &record, &group) }
        case .whole(let id, let number, let losses):
            // Keeps (3).
            guard losses == record.losses, openPlace(of: id) == nil else { return false }
            let point = readPoint
            let isLive = try ErasedRows.with(group.overlay) { rows throws(RowError) in
                try Pins.isLive(id, number, at: point, rows: rows)
            }
            guard isLive else { return false }
            group.overlay.put(RowKey.wholeUpload(id, number: number, in: record.number), [1])
        case .forget(let chunks):
            record.losses += 1
            for chunk in chunks { try forget(chunk, in: &record, &group) }
            group.output.hasForgotten = true
        case .doubt(let objects):
            for object in objects { try doubt(object, in: &record, &group) }
        case .hurry(let chunks):
            record.hurries += 1
            for chunk in chunks { try unmarkOwners(of: chunk, in: record, &group) }
        case .trouble(let text): record.trouble = record.takesChunks ? text : ""
        case .listed: record.listedAt = group.time
        case .read(let chunk):
            record.readFrom = chunk
            if chunk == .zero { record.readAt = group.time }
        case .leave:
            guard !record.isLeaving else { return true }
            (record.isLeaving, record.trouble) = (true, "")
            record.generation += 1
            group.action = AuditAction("bucket.leave", record.url)
        case .close(let generation, let nodes):
            // A learner may have been found complete with the help of the rows, and may be about to vote.
            guard record.isLeaving, generation == record.generation, members.everyone.allSatisfy(nodes.contains) else {
                return false
            }
            (group.output.hasForgotten, group.output.hasDoubted) = (true, true)
        case .adopt(let losses, let rows):
            // Keeps (2).
            guard record.isAdopting, !record.isLeaving, losses == record.losses,
                rows.allSatisfy({ record.hasInherited($0.object.generation) })
            else { return false }
            for row in rows { try take(row, into: &record, &group) }
            record.hurries += 1
        case .settle(let era, let losses):
            guard record.isAdopting, record.takesChunks, era == record.era, losses == record.losses else {
                return false
            }
            // The next listing deletes the inherited objects that the others have spared.
            (record.isAdopting, record.listedAt) = (false, 0)
        }
        return true
    }

    /// An object that gets no row, or whose row is replaced, stays until the next listing.
    private func take(_ row: BucketRow, into record: inout BucketRecord, _ group: inout ApplyGroup) throws(RowError) {
        let chunk = row.object.chunk
        group.overlay.settle()
        guard !row.isDoubted, try Pins.isPinned(chunk, at: readPoint, rows: group.overlay) else { return }
        if let old = try record.row(of: chunk, in: group.overlay) {
            guard !record.counts(old, since: nil) else { return }
            if record.hasInherited(row.object.generation), !record.mayReplaceByInherited(old) { return }
            record.subtract(old)
        }
        record.add(row)
        group.overlay.put(RowKey.object(of: chunk, in: record.number), row.value)
    }

    private func forget(_ chunk: ChunkID, in record: inout BucketRecord, _ group: inout ApplyGroup) throws(RowError) {
        group.overlay.settle()
        guard let row = try record.row(of: chunk, in: group.overlay) else { return }
        // Keeps (1): an upload may have named the chunk since the leader looked.
        guard try !Pins.isPinned(chunk, at: readPoint, rows: group.overlay) else { return }
        record.subtract(row)
        group.overlay.delete(RowKey.object(of: chunk, in: record.number))
    }

    private func doubt(
        _ object: BucketObject, in record: inout BucketRecord, _ group: inout ApplyGroup
    ) throws(RowError) {
        group.overlay.settle()
        guard var row = try record.row(of: object.chunk, in: group.overlay), row.object == object, !row.isDoubted else {
            return
        }
        row.isDoubted = true
        record.doubted += 1
        record.losses += 1
        record.hurries += 1
        group.overlay.put(RowKey.object(of: object.chunk, in: record.number), row.value)
        try unmarkOwners(of: object.chunk, in: record, &group)  // Keeps (3).
        group.output.hasDoubted = true
    }

    private func unmarkOwners(of chunk: ChunkID, in record: BucketRecord, _ group: inout ApplyGroup) throws(RowError) {
        group.overlay.settle()
        for mark in try record.marks(ofOwnersOf: chunk, in: group.overlay) { group.overlay.delete(mark) }
    }
}

extension Refusal {
    /// A command about the bucket came too late.
    package static let bucketChanged = Refusal(
        .preconditionFailed, "The bucket has changed meanwhile. See: holdfast bucket status")
}
