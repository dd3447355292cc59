internal import Primitives
internal import ReplicaCore

/// One listing of `objects/` or `feed/`. An object takes 32 bytes here, and would take 400 as a `StoredCopy`.
package struct Inventory: Sendable {
    /// `objects/CONTENT-RUN.ATTEMPT.SIZE`.
    private struct Entry {
        var content: Identifier
        var run: UInt64
        var attempt: UInt32
        /// The size, then one bit for "archived" and one for "sound".
        var facts: UInt32

        /// Nil unless `copy` gives the same again.
        init?(_ stored: StoredCopy) {
            let tail = stored.storedName.utf8.dropFirst(stored.name.utf8.count + 1).prefix { $0 != UInt8(ascii: ".") }
            guard let content = Inventory.content(of: stored.name), stored.bytes < 1 << 30,
                let run = UInt64(Substring(stored.name.utf8.suffix(16)), radix: 16),
                let attempt = UInt32(Substring(tail))
            else { return nil }
            (self.content, self.run, self.attempt) = (content, run, attempt)
            facts = UInt32(stored.bytes) << 2
            if stored.isArchived { facts |= 2 }
            if stored.isSound { facts |= 1 }
            guard self.copy == stored else { return nil }
        }

        var copy: StoredCopy {
            let name = "objects/\(content.hex)-\(Hex.encode(word: run))"
            var stored = StoredCopy(name: name, attempt: attempt, bytes: UInt64(facts >> 2))
            stored.isArchived = facts & 2 != 0
            stored.isSound = facts & 1 != 0
            return stored
        }
    }

    /// By the first byte of their content, so that no large array is ever copied.
    private var shelves: [UInt64: [Entry]] = [:]
    /// What no entry can hold, by content.
    private var others: [String: [StoredCopy]] = [:]
    package private(set) var hasArchived = false

    /// Call `sort` after the last one.
    mutating func add(_ copy: StoredCopy) {
        if copy.isArchived { hasArchived = true }
        guard let entry = Entry(copy) else {
            return others[StoredCopy.content(of: copy.name), default: []].append(copy)
        }
        shelves[entry.content.high >> 56, default: []].append(entry)
    }

    mutating func sort() {
        for shelf in Array(shelves.keys) {
            shelves[shelf]?.sort { ($0.content, $0.run, $0.attempt) < ($1.content, $1.run, $1.attempt) }
        }
    }

    /// In the order of their stored names, as far as these are names of objects.
    package var all: some Sequence<StoredCopy> {
        let rest = Dictionary(grouping: others.values.joined()) { (Self.content(of: $0.name)?.high ?? 0) >> 56 }
        return Set(shelves.keys).union(rest.keys).sorted().lazy.flatMap { (shelf: UInt64) -> [StoredCopy] in
            let copies: [StoredCopy] = (shelves[shelf] ?? []).map { $0.copy }
            return (copies + (rest[shelf] ?? [])).sorted { $0.storedName < $1.storedName }
        }
    }

    /// All copies with the same bytes as the object with this name.
    package func copies(like name: String) -> [StoredCopy] {
        let rest = others.isEmpty ? [] : others[StoredCopy.content(of: name)] ?? []
        guard let content = Self.content(of: name), let shelf = shelves[content.high >> 56] else { return rest }
        var (low, high) = (0, shelf.count)
        while low < high {
            let middle = (low + high) / 2
            if shelf[middle].content < content { low = middle + 1 } else { high = middle }
        }
        return shelf[low...].prefix { $0.content == content }.map { $0.copy } + rest
    }

    /// A sound copy with exactly this name.
    package func sound(_ name: String) -> StoredCopy? { copies(like: name).first { $0.isSound && $0.name == name } }

    private static func content(of name: String) -> Identifier? {
        let digits = name.utf8.dropFirst("objects/".utf8.count).prefix(32)
        guard let high = UInt64(Substring(digits.prefix(16)), radix: 16),
            let low = UInt64(Substring(digits.dropFirst(16)), radix: 16)
        else { return nil }
        return Identifier(high, low)
    }
}

/// Names by their hashes of 64 bits, whose key differs in each process. It never misses a name that it has. With five
/// million names, it takes another name for one of them once in 3 × 10¹² times.
package struct NameSet: Sendable {
    private var hashes: Set<Int> = []

    package init() {}

    var isEmpty: Bool { hashes.isEmpty }
    package func contains(_ name: String) -> Bool { hashes.contains(name.hashValue) }
    func overlaps(_ other: NameSet) -> Bool { !hashes.isDisjoint(with: other.hashes) }
    package mutating func insert(_ name: String) { hashes.insert(name.hashValue) }
    mutating func formUnion(_ other: NameSet) { hashes.formUnion(other.hashes) }

    /// Returns whether it had the name.
    mutating func remove(_ name: String) -> Bool { hashes.remove(name.hashValue) != nil }
}
