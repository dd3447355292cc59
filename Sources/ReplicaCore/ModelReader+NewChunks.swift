extension ModelReader {
    /// Looks at up to `limit` chunks of an open upload, and returns the ordinals of those that no kept version has.
    package static func newChunks<Rows: RowReader & ~Copyable>(
        of id: UploadID, from first: UInt64, limit: Int, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> [UInt64] {
        try ErasedRows.with(rows) { rows throws(RowError) in
            guard let open = try upload(id, rows: rows) else { return [] }
            var isVersion: [UInt64: Bool] = [:]
            var ordinals: [UInt64] = []
            for chunk in try chunks(of: id, number: open.number, from: first, limit: limit, rows: rows) {
                var isNew = true
                try rows.forEach(from: RowKey.chunks(from: chunk.id), below: RowKey.chunk(chunk.id, number: .max)) {
                    row, value throws(RowError) in
                    guard let number = RowKey.decodeChunk(row)?.number, let owner = UploadID(value) else {
                        throw .corrupted("a chunk's row")
                    }
                    if isVersion[number] == nil {
                        let isOpen = try upload(owner, rows: rows) != nil
                        isVersion[number] = try Pins.isLive(owner, number, at: point, rows: rows) && !isOpen
                    }
                    isNew = isVersion[number] == false
                    return isNew
                }
                if isNew { ordinals.append(chunk.ordinal) }
            }
            return ordinals
        }
    }
}
