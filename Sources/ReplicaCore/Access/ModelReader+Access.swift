extension ModelReader {
    /// A page with only the versions that these rights may pull. `next` is made from one of them, so that it names no
    /// hidden model. With `mustBeWhole`, the answer is nil instead of looking at more than `limit` versions.
    package static func page<Rows: RowReader & ~Copyable>(
        of name: String?, for rights: Rights, after: String?, limit: UInt64, mustBeWhole: Bool, at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> (versions: [ModelVersion], next: String?)? {
        var after = after
        while true {
            let found = try page(of: name, after: after, limit: limit, at: point, rows: rows)
            let visible = found.versions.filter { rights.allows(.model(.pull, $0.name)) }
            if found.next == nil { return (visible, nil) }
            if mustBeWhole { return nil }
            if let last = visible.last {
                let prefix = name.map(ModelName.keys) ?? ModelName.allKeys
                return (
                    visible,
                    String(decoding: ModelName.key(last.name, last.version).dropFirst(prefix.count), as: UTF8.self)
                )
            }
            after = found.next
        }
    }
}
