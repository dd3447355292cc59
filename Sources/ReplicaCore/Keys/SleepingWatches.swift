/// The watches that have read the whole feed, by the keys that they wait for. A write wakes only those that it may
/// concern, and costs the others nothing.
///
/// The stem of a watch is the prefix that all its keys share. A watch wakes when a changed key has that prefix.
/// That may be a watch too many, which then finds no event, but never one too few.
package struct SleepingWatches: Sendable {
    private struct Stem: Sendable, Hashable {
        var space: Keyspace
        var bytes: HashedBytes

        init(_ bytes: Bytes, in space: Keyspace) {
            self.space = space
            self.bytes = HashedBytes(bytes)
        }

        init(of keys: KeySelector, in space: Keyspace) {
            let shared: Bytes =
                switch keys {
                case .key(let bytes), .prefix(let bytes): bytes
                case .range(let from, let below): from.prefix(zip(from, below).prefix { $0 == $1 }.count)
                case .from: []
                }
            self.init(shared.prefix(Limits.watchStemBytesMax), in: space)
        }
    }

    private var numbers: [Stem: Set<UInt64>] = [:]
    /// How many stems there are of each length. A key is looked up once for each length.
    private var lengths: [Int: Int] = [:]

    package init() {}

    /// Adds the watch with this number.
    package mutating func insert(_ number: UInt64, of keys: KeySelector, in space: Keyspace) {
        let stem = Stem(of: keys, in: space)
        if numbers[stem] == nil { lengths[stem.bytes.bytes.count, default: 0] += 1 }
        numbers[stem, default: []].insert(number)
    }

    /// Removes the watch with this number, if it is here.
    package mutating func remove(_ number: UInt64, of keys: KeySelector, in space: Keyspace) {
        let stem = Stem(of: keys, in: space)
        numbers[stem]?.remove(number)
        if numbers[stem]?.isEmpty == true { _ = take(stem) }
    }

    /// Removes and returns the watches that these changes may concern. `changes` is nil if any key may have changed.
    package mutating func wake(for changes: [KeyChange]?) -> [UInt64] {
        // A client may choose many lengths and many keys. The read threads then do the work, in turns.
        guard let changes, changes.count * lengths.count <= Limits.watchLookUpsMax else {
            defer { self = SleepingWatches() }
            return numbers.values.flatMap { $0 }
        }
        var woken: [UInt64] = []
        for length in Array(lengths.keys) {
            for change in changes where change.kv.key.count >= length {
                woken += take(Stem(change.kv.key.prefix(length), in: change.space))
            }
        }
        return woken
    }

    private mutating func take(_ stem: Stem) -> Set<UInt64> {
        guard let taken = numbers.removeValue(forKey: stem) else { return [] }
        let length = stem.bytes.bytes.count
        lengths[length] = lengths[length].flatMap { $0 > 1 ? $0 - 1 : nil }
        return taken
    }
}
