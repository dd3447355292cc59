internal import Primitives

/// Lists model names in case-insensitive order. Keys are not sorted that way, so it walks their prefixes.
struct CaselessWalk {
    /// No name before this one is wanted.
    private let from: [UInt8]
    /// Beginnings in small letters, each with its spellings. The last is the next one.
    private var open: [(small: [UInt8], spellings: [[UInt8]])] = [([], [[]])]
    private var ready: [String] = []

    init(from: [UInt8]) { self.from = from }

    /// Nil at the end.
    mutating func next<Rows: RowReader & ~Copyable>(at point: ReadPoint, rows: borrowing Rows) throws(RowError)
        -> String?
    {
        while ready.isEmpty, let (small, spellings) = open.popLast() {
            var longer: [UInt8: [[UInt8]]] = [:]
            for start in spellings {
                var seek = start
                while let name = try ModelReader.firstName(from: seek, at: point, rows: rows),
                    name.utf8.starts(with: start)
                {
                    let byte = name.utf8.dropFirst(start.count).first
                    seek = start + [(byte ?? UInt8(ascii: "@")) + 1]
                    if let byte {
                        longer[byte.isLetter ? byte | 0x20 : byte, default: []].append(start + [byte])
                    } else if !small.lexicographicallyPrecedes(from) {
                        ready.append(name)
                    }
                }
            }
            for (byte, spellings) in longer.sorted(by: { $0.key > $1.key })
            where !(small + [byte]).lexicographicallyPrecedes(from.prefix(small.count + 1)) {
                open.append((small + [byte], spellings))
            }
        }
        return ready.popLast()
    }
}
