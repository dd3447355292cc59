/// A cache of the values that clients have read lately. A get of such a key needs only one look-up, even if the key
/// has many revisions.
///
/// ```
///  a reader:   stamp ──▶ take a view of the rows ──▶ read ──▶ offer
///  the writer: pause ──▶ change the rows ──▶ resume
/// ```
///
/// Invariants:
/// 1. Unless it is paused, every value is the one that the rows have now. So a caller cannot tell who has answered.
/// 2. A value is taken from a reader only if the rows have not changed since the reader got its stamp.
/// 3. `bytes` counts the memory of all values. It never exceeds `bytesMax`.
package struct NewestValues: Sendable {
    /// Names a time in which the rows do not change.
    package struct Stamp: Sendable, Equatable {
        fileprivate var pauses: UInt64 = 0
    }

    private var values: [HashedBytes: KeyValue] = [:]
    private var bytes = 0
    private let bytesMax: Int
    private var revision: UInt64 = 0
    private var current = Stamp()
    private var isPaused = false

    package init(bytesMax: Int = Limits.newestValuesBytesMax) { self.bytesMax = bytesMax }

    /// The answer to a get of a user's key; nil if the rows must be read.
    package func answer(_ key: Bytes) -> RangeResult? {
        guard !isPaused, let value = values[HashedBytes(key)] else { return nil }
        return RangeResult(revision: revision, kvs: [value], more: false, count: 1)
    }

    /// A reader takes this before it takes its view of the rows. Nil while the rows change.
    package var stamp: Stamp? { isPaused ? nil : current }

    /// Takes what a reader has found for a `RangeQuery.plainKey`. Keeps (2).
    package mutating func offer(_ found: RangeResult, stamp: Stamp?) {
        guard stamp == current, !isPaused, let value = found.kvs.first else { return }
        revision = found.revision
        remove(value.key)
        if Self.fits(value) { keep(value) }
    }

    /// The rows are about to change.
    package mutating func pause() {
        isPaused = true
        current.pauses += 1
    }

    /// The rows have changed, and are at `revision`. `changes` is nil if any key may have changed. Keeps (1).
    package mutating func resume(at revision: UInt64, after changes: [KeyChange]?) {
        self.revision = revision
        isPaused = false
        guard let changes else { return (values, bytes) = ([:], 0) }
        guard !values.isEmpty else { return }
        for change in changes where change.space == .user {
            guard let old = remove(change.kv.key), !change.isDeletion, Self.fits(change.kv) else { continue }
            var new = change.kv
            (new.key, new.value) = (old.key, new.value.copied)
            keep(new)
        }
    }

    /// Keeps (3). When there is no room, an eighth of the values goes: a key that is read often is back after one read.
    private mutating func keep(_ value: KeyValue) {
        while bytes + Self.cost(of: value) > bytesMax, !values.isEmpty {
            // Every eighth one, and not the first eighth: the rest of the hash table would become ever more crowded.
            let dropped = values.keys.enumerated().compactMap { $0.offset % 8 == 0 ? $0.element : nil }
            for key in dropped { remove(key.bytes) }
        }
        values[HashedBytes(value.key)] = value
        bytes += Self.cost(of: value)
    }

    @discardableResult
    private mutating func remove(_ key: Bytes) -> KeyValue? {
        guard let old = values.removeValue(forKey: HashedBytes(key)) else { return nil }
        bytes -= Self.cost(of: old)
        return old
    }

    private static func fits(_ value: KeyValue) -> Bool { value.value.count <= Limits.newestValueBytesMax }

    private static func cost(of value: KeyValue) -> Int {
        value.key.count + value.value.count + 2 * Limits.rememberedKeyBytes
    }
}

extension RangeQuery {
    /// The key, if this query asks for the present value of one user's key.
    package var plainKey: Bytes? {
        guard case .key(let key) = keys, space == .user, revision == 0, !keysOnly, !countOnly else { return nil }
        return key
    }
}
