/// Which chunks must stay: those of open uploads, of versions that are kept (`StoredVersion.isKept`), and of orphans.
package enum Pins {
    /// The chunk must stay, and a node may take it and give a receipt for it. Ask again immediately before unlinking.
    ///
    /// - Parameter ignored: the numbers of uploads that do not count.
    package static func isPinned<Rows: RowReader & ~Copyable>(
        _ chunk: ChunkID,
        at point: ReadPoint,
        besides ignored: Set<UInt64> = [],
        rows: borrowing Rows
    ) throws(RowError) -> Bool {
        try ErasedRows.with(rows) { rows throws(RowError) in
            try hasOwner(chunk, rows: rows) { id, number throws(RowError) in
                if ignored.contains(number) { return false }
                return try isLive(id, number, at: point, rows: rows)
            }
        }
    }

    /// The IDs and numbers of all uploads that name the chunk, whether they are open, published or closed.
    package static func owners<Rows: RowReader & ~Copyable>(
        of chunk: ChunkID,
        rows: borrowing Rows
    ) throws(RowError) -> [(UploadID, UInt64)] {
        var owners: [(UploadID, UInt64)] = []
        _ = try hasOwner(chunk, rows: rows) { id, number in
            owners.append((id, number))
            return false
        }
        return owners
    }

    /// Whether `fits` is true for some upload that names the chunk. Stops at the first one: there may be thousands.
    private static func hasOwner<Rows: RowReader & ~Copyable>(
        _ chunk: ChunkID, rows: borrowing Rows, that fits: (UploadID, UInt64) throws(RowError) -> Bool
    ) throws(RowError) -> Bool {
        var isFound = false
        let from = RowKey.chunks(from: chunk)
        try rows.forEach(from: from, below: from + [UInt8](repeating: 0xFF, count: 9)) { row, value throws(RowError) in
            let (id, number) = try owner(row, value)
            isFound = try fits(id, number)
            return !isFound
        }
        return isFound
    }

    /// Up to `limit` pinned chunks at or above `first`, ascending: the marks of a sweep. Fewer than
    /// `limit` means that none follow.
    package static func pinned<Rows: RowReader & ~Copyable>(
        from first: ChunkID,
        limit: Int,
        at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> [ChunkID] {
        try ErasedRows.with(rows) { rows throws(RowError) in
            // With the ID, because release 0.2.0 may have used a number twice.
            var verdicts: [UInt64: (id: UploadID, isLive: Bool)] = [:]
            var pinned: [ChunkID] = []
            guard limit > 0 else { return [] }
            try rows.forEach(from: RowKey.chunks(from: first), below: RowKey.chunksEnd) { row, value throws(RowError) in
                guard let found = RowKey.decodeChunk(row) else { throw .corrupted("the key of a chunk's row") }
                if pinned.last == found.chunk { return true }
                let (id, number) = try owner(row, value)
                let verdict: Bool
                if let known = verdicts[number], known.id == id {
                    verdict = known.isLive
                } else {
                    verdict = try isLive(id, number, at: point, rows: rows)
                    verdicts[number] = (id, verdict)
                }
                if verdict { pinned.append(found.chunk) }
                return pinned.count < limit
            }
            return pinned
        }
    }

    /// Those of the chunks that would go if the uploads with these numbers went.
    ///
    /// - Parameter isNow: whether other deleted versions still keep their chunks.
    /// - Parameter rights: what the asker may not see shares nothing.
    package static func unshared<Rows: RowReader & ~Copyable>(
        _ chunks: [ChunkID], of numbers: Set<UInt64>, isNow: Bool, for rights: ChunkRights? = nil, rows: borrowing Rows
    ) throws(RowError) -> [ChunkID] {
        try ErasedRows.with(rows) { rows throws(RowError) in
            let point = ReadPoint(try AppliedState(loading: rows))
            var verdicts: [UInt64: Bool] = [:]
            func keeps(_ id: UploadID, _ number: UInt64) throws(RowError) -> Bool {
                guard try isLive(id, number, at: point, rows: rows) else { return false }
                let upload = try rows.value(UploadRecord.self, at: RowKey.upload(id))
                if let rights, !rights.seesEveryChunk, upload?.number != number || upload.map(rights.sees) != true {
                    return false
                }
                guard let upload, upload.isPublished,
                    let model = try ModelReader.version(
                        upload.name, upload.version ?? "", at: point.revision, rows: rows)
                else { return true }
                return isNow ? model.record.state != .freed : !model.record.isDeleted
            }
            var unshared: [ChunkID] = []
            for chunk in chunks {
                let isShared = try hasOwner(chunk, rows: rows) { id, number throws(RowError) in
                    if numbers.contains(number) { return false }
                    if verdicts[number] == nil { verdicts[number] = try keeps(id, number) }
                    return verdicts[number] == true
                }
                if !isShared { unshared.append(chunk) }
            }
            return unshared
        }
    }

    /// The upload's list counts: it is open, or its version is kept.
    static func isLive(
        _ id: UploadID,
        _ number: UInt64,
        at point: ReadPoint,
        rows: ErasedRows
    ) throws(RowError) -> Bool {
        if try isNamed(id, number, at: point, rows: rows) { return true }
        // What a rewind has undone can be replayed until it is dropped.
        return try rows.get(RowKey.orphanPin(id, number: number)) != nil
    }

    private static func isNamed(
        _ id: UploadID,
        _ number: UInt64,
        at point: ReadPoint,
        rows: ErasedRows
    ) throws(RowError) -> Bool {
        guard let upload = try rows.value(UploadRecord.self, at: RowKey.upload(id)), upload.number == number else {
            return false
        }
        guard upload.isPublished, let version = upload.version else { return true }
        func keeps(_ model: StoredVersion?) -> Bool {
            guard let model, model.record.upload == id, model.record.uploadNumber == number else { return false }
            return model.isKept(at: point)
        }
        let newest = try ModelReader.version(upload.name, version, at: .max, rows: rows)
        // The standby may still need the upload that the version had before it came back.
        if keeps(newest) || newest?.record.returnedAt ?? 0 > point.freedFloor { return true }
        // A seed has staged another row of it: until the end of the seed this site is what it was.
        guard let newest, newest.modRevision > point.revision else { return false }
        return keeps(try ModelReader.version(upload.name, version, at: point.revision, rows: rows))
    }

    /// The upload that names a chunk, from the row that says so.
    private static func owner(
        _ row: UnsafeRawBufferPointer,
        _ value: UnsafeRawBufferPointer
    ) throws(RowError) -> (UploadID, UInt64) {
        guard let found = RowKey.decodeChunk(row), let id = ChunkRow(value)?.upload else {
            throw .corrupted("a chunk's row")
        }
        return (id, found.number)
    }
}
