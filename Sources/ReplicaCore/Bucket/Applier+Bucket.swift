// The bucket's rows (`Docs/Design/Bucket.md`).
//
// Invariants:
// 1. A row goes only if nothing names its chunk, or if a row with a newer object takes its place.
// 2. An object of this owner gets a row at most once, and only while its mark is pending. No object has both a row and
//    a mark. So a late deletion hits no object for which a node has given up its copy.
// 3. While an upload is marked as whole, the row of each of its chunks counts.
extension Applier {
    mutating func perform(
        _ command: BucketCommand, of number: UInt64, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        guard featureVersion >= command.featureVersion else {
            return .refused(.needsUpgrade("A bucket", to: command.featureVersion))
        }
        switch (bucket, number, command) {
        case (nil, 0, .set(let url, let secrets, .some)), (nil, 0, .attach(let url, let secrets, _)):
            bucket = BucketRecord(
                number: state.commands, url: url, secrets: secrets, claim: 0, generation: 0, listedAt: group.time,
                readAt: group.time)
        default: guard bucket?.number == number else { return .refused(.bucketChanged) }
        }
        if case .revive(var publication, let time) = command {
            guard bucket?.isLeaving == false else { return .refused(.bucketChanged) }
            // Its chunks have rows, so they are safe at every member.
            publication.durableOn = members.everyone.map { .init(node: $0, incarnation: .zero) }
            if case .refused(let refusal) = try publish(publication, firstAt: time, &group) { return .refused(refusal) }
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
                    try askForListing(&record, &group)
                }
                (record.isOwn, record.claim, record.generation) = (true, claim.random, claim.era << 32)
                try dropMarks(before: record, &group)
            }
            if url != record.url { try askForListing(&record, &group) }
            if url != record.url, claim == nil, featureVersion >= FeatureVersion.fifth {
                // Objects and records that are on their way to the old address must not count for the new one.
                record.generation += 1
                record.losses += 1
            }
            (record.url, record.secrets, record.isLeaving) = (url, secrets, false)
            record.hurries += 1
            group.action = AuditAction(isTakeOver ? "bucket.take-over" : "bucket.set", url)
        case .disown(let claim):
            guard record.isOwn, claim == record.claim else { return false }
            record.disown(at: state.revision)
            try askForListing(&record, &group)
        case .attach(let url, let secrets, let era):
            record.disown(at: state.revision)
            (record.url, record.secrets, record.isLeaving) = (url, secrets, false)
            try askForListing(&record, &group)
            record.generation = max(record.generation, era << 32, 1 << 32)
            group.action = AuditAction("bucket.set", url, "for reading")
        case .intend(let objects):
            guard record.takesChunks, !objects.contains(where: { record.hasInherited($0.generation) }) else {
                return false
            }
            // An erasure of a version that was freed meanwhile would not know of these puts.
            group.overlay.settle()
            for object in objects where try !Pins.isPinned(object.chunk, at: readPoint, rows: group.overlay) {
                return false
            }
            for object in objects {
                try changeMark(of: object, in: record, &group) {
                    $0 = BucketMark(object: object, bytes: 0, since: $1, isPending: true)
                }
            }
        case .keep(let rows):
            guard record.takesChunks else { return false }
            record.batches += 1
            for row in rows { try keep(row, in: &record, &group) }
        case .abandon(let objects):
            guard record.isOwn else { return false }
            for object in objects {
                try changeMark(of: object, in: record, &group) { mark, _ in mark?.isPending = false }
            }
        case .unmark(let objects):
            guard record.isOwn else { return false }
            for object in objects { try changeMark(of: object, in: record, &group) { mark, _ in mark = nil } }
        case .found(let rows):
            for row in rows { try takeFound(row, into: &record, &group) }
        case .hold(let clock, let renewal):
            try changeLedger(of: record, &group) { ($0.clock, $0.renewal) = (max($0.clock, clock), renewal) }
        case .revive:
            record.inheritedThrough = state.revision
            record.hurries += 1
        case .purge(let names): group.action = AuditAction("bucket.purge", record.url, names)
        case .raise:
            guard record.takesChunks else { return false }
            record.generation += 1
        case .stored(let batch, let rows):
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
            // From feature version 5 on, an owner has written the version's record first.
            let value = featureVersion >= FeatureVersion.fifth && record.isOwn ? record.recordedValue : [1]
            group.overlay.put(RowKey.wholeUpload(id, number: number, in: record.number), value)
        case .forget(let chunks):
            record.losses += 1
            for chunk in chunks { try forget(chunk, in: &record, &group) }
            group.output.hasForgotten = true
        case .doubt(let objects):
            let before = record.doubted
            for object in objects { try doubt(object, in: &record, &group) }
            if objects.isEmpty || record.doubted > before {
                try askForListing(&record, near: objects.first?.chunk, &group)
            }
        case .hurry(let chunks):
            record.hurries += 1
            for chunk in chunks { try unmarkOwners(of: chunk, in: record, &group) }
        case .trouble(let text): record.trouble = record.takesChunks ? text : ""
        case .listed: record.listedAt = group.time
        case .answer(let calls):
            group.overlay.settle()
            guard try record.ledger(in: group.overlay).listingCalls == calls else { return false }
            try changeLedger(of: record, &group) { $0.doubtedChunks = [] }
            record.listedAt = group.time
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
            guard record.isAdopting, !record.isLeaving, losses == record.losses,
                rows.allSatisfy({ record.hasInherited($0.object.generation) })
            else { return false }
            for row in rows { try take(row, into: &record, &group) }
            record.hurries += 1
        case .settle(let era, let losses):
            guard record.isAdopting, record.takesChunks, era == record.era, losses == record.losses else {
                return false
            }
            (record.isAdopting, record.listedAt) = (false, 0)
        }
        return true
    }

    /// No node that relies on the bucket is complete until the leader has listed it.
    mutating func askForListing(_ group: inout ApplyGroup) throws(RowError) {
        guard var record = bucket, !record.isLeaving, record.objects > 0 else { return }
        try askForListing(&record, &group)
        bucket = record
        group.overlay.put(RowKey.bucket, record.encoded())
    }

    private func askForListing(_ record: inout BucketRecord, near chunk: ChunkID? = nil, _ group: inout ApplyGroup)
        throws(RowError)
    {
        guard featureVersion >= FeatureVersion.fifth else { return }
        record.listedAt = 0
        try changeLedger(of: record, &group) {
            $0.listingCalls += 1
            if let chunk, $0.doubtedChunks.count < Limits.bucketSuspectsMax { $0.doubtedChunks.append(chunk) }
        }
    }

    private func keep(_ row: BucketRow, in record: inout BucketRecord, _ group: inout ApplyGroup) throws(RowError) {
        group.overlay.settle()
        // Keeps (2).
        guard try record.mark(of: row.object, in: group.overlay)?.isPending == true else { return }
        guard row.object.generation == record.generation, try take(row, into: &record, &group) else {
            return try mark(row, in: record, &group)
        }
        try changeMark(of: row.object, in: record, &group) { mark, _ in mark = nil }
    }

    private func takeFound(_ row: BucketRow, into record: inout BucketRecord, _ group: inout ApplyGroup)
        throws(RowError)
    {
        group.overlay.settle()
        // Keeps (2). A member that has fetched everything for a leaving would not know of a new row.
        guard !record.isLeaving, record.hasInherited(row.object.generation), row.object.generation >> 32 < 1 << 30,
            try record.mark(of: row.object, in: group.overlay) == nil, try take(row, into: &record, &group)
        else { return }
        // A take-over must begin an era that no object has.
        if !record.isOwn { record.generation = max(record.generation, row.object.generation) }
    }

    /// Returns whether the object has got the row of its chunk. An own object that it replaces is marked.
    @discardableResult
    private func take(_ row: BucketRow, into record: inout BucketRecord, _ group: inout ApplyGroup) throws(RowError)
        -> Bool
    {
        let chunk = row.object.chunk
        group.overlay.settle()
        guard !row.isDoubted, try Pins.isPinned(chunk, at: readPoint, rows: group.overlay) else { return false }
        if let old = try record.row(of: chunk, in: group.overlay) {
            guard !record.counts(old, since: nil) else { return false }
            let wasInherited = record.hasInherited(old.object.generation)
            // An inherited object would not serve the newer versions of an own one.
            if record.hasInherited(row.object.generation), !(old.isDoubted && wasInherited) { return false }
            record.subtract(old)
            if !wasInherited { try mark(old, in: record, &group) }
        }
        record.add(row)
        group.overlay.put(RowKey.object(of: chunk, in: record.number), row.value)
        return true
    }

    private func forget(_ chunk: ChunkID, in record: inout BucketRecord, _ group: inout ApplyGroup) throws(RowError) {
        group.overlay.settle()
        guard let row = try record.row(of: chunk, in: group.overlay) else { return }
        // Keeps (1): an upload may have named the chunk since the leader looked.
        guard try !Pins.isPinned(chunk, at: readPoint, rows: group.overlay) else { return }
        record.subtract(row)
        group.overlay.delete(RowKey.object(of: chunk, in: record.number))
        try mark(row, in: record, &group)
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
        for key in try record.wholeKeys(ofOwnersOf: chunk, in: group.overlay) { group.overlay.delete(key) }
    }
}

extension Refusal {
    /// A command about the bucket came too late.
    package static let bucketChanged = Refusal(
        .preconditionFailed, "The bucket has changed meanwhile. See: holdfast bucket status")
}
