extension ModelReader {
    /// A page with only the versions that these rights may pull. Hidden versions change neither its length nor `next`:
    /// otherwise a caller could spell out their names by moving `after`.
    ///
    /// With `mustBeWhole`, the answer is nil instead of looking at more than `limit` versions.
    package static func page<Rows: RowReader & ~Copyable>(
        of name: String?, for rights: Rights, after: String?, limit: UInt64, mustBeWhole: Bool, at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> (versions: [StoredVersion], next: String?)? {
        var (visible, after) = ([StoredVersion](), after)
        repeat {
            let found = try page(of: name, after: after, limit: limit, at: point, rows: rows)
            if mustBeWhole, found.next != nil { return nil }
            visible += found.versions.filter { rights.allows(.model(.pull, $0.name)) }
            after = found.next
        } while after != nil && visible.count < limit
        guard visible.count >= limit, let last = visible.prefix(Int(limit)).last else { return (visible, nil) }
        let prefix = name.map(ModelName.keys) ?? ModelName.allKeys
        let next = ModelName.key(last.name, last.version).dropFirst(prefix.count)
        return (Array(visible.prefix(Int(limit))), String(decoding: next, as: UTF8.self))
    }
}
