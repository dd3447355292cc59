internal import Primitives

/// Lists model names in case-insensitive order. Keys are not sorted that way, so it walks their prefixes.
struct CaselessWalk {
    /// One spelling of a prefix, and the first model that begins with it.
    private typealias Branch = (start: [UInt8], first: String?)

    /// No name before this one is wanted.
    private let from: [UInt8]
    /// Beginnings in small letters, each with its spellings. The last is the next one.
    private var open: [(small: [UInt8], spellings: [Branch])] = [([], [([], nil)])]
    private var ready: [String] = []
    /// The model that follows a name in the order of the keys. Without it, each letter of a name would cost a seek.
    private var successors: [String: String?] = [:]

    init(from: [UInt8]) { self.from = from }

    /// Nil at the end.
    mutating func next<Rows: RowReader & ~Copyable>(at point: ReadPoint, rows: borrowing Rows) throws(RowError)
        -> String?
    {
        while ready.isEmpty, let (small, spellings) = open.popLast() {
            var longer: [UInt8: [Branch]] = [:]
            for (start, first) in spellings {
                var found = first
                if found == nil { found = try ModelReader.firstName(from: start, at: point, rows: rows) }
                while let name = found, name.utf8.starts(with: start) {
                    let byte = name.utf8.dropFirst(start.count).first
                    if let byte {
                        longer[byte.isLetter ? byte | 0x20 : byte, default: []].append((start + [byte], name))
                    } else if !small.lexicographicallyPrecedes(from) {
                        ready.append(name)
                    }
                    found = try model(after: name, skipping: start + [byte ?? UInt8(ascii: "@")], at: point, rows: rows)
                }
            }
            for (byte, spellings) in longer.sorted(by: { $0.key > $1.key })
            where !(small + [byte]).lexicographicallyPrecedes(from.prefix(small.count + 1)) {
                open.append((small + [byte], spellings))
            }
        }
        return ready.popLast()
    }

    /// The first model behind this one that does not begin with `prefix`.
    private mutating func model<Rows: RowReader & ~Copyable>(
        after name: String, skipping prefix: [UInt8], at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> String? {
        if successors[name] == nil {
            successors.updateValue(
                try ModelReader.firstName(from: Array("\(name)A".utf8), at: point, rows: rows), forKey: name)
        }
        guard let next = successors[name] ?? nil else { return nil }
        guard next.utf8.starts(with: prefix) else { return next }
        var behind = prefix
        behind[behind.count - 1] += 1
        return try ModelReader.firstName(from: behind, at: point, rows: rows)
    }
}
