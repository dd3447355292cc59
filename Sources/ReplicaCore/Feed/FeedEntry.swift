/// Everything that one revision changed, with the values: what crosses between sites.
///
/// The bytes are those that the chain hash covers (`EffectLog`), without the previous hash. So whoever knows the hashes
/// before and after the entry can check it, no matter who sent it.
package struct FeedEntry: Sendable, Hashable {
    /// What a revision did to keys, as `FeedRecord.Effect`, with the values.
    package enum Effect: Sendable, Hashable {
        case put(Keyspace, key: Bytes, value: Bytes, lease: UInt64)
        case delete(Keyspace, KeySelector)
    }

    /// The values and the body (`EffectLog`), and then the length of the values in 4 bytes, little-endian.
    package var bytes: Bytes

    package init(bytes: Bytes) { self.bytes = bytes }

    /// The entry of a revision with these effects.
    package init(revision: UInt64, time: UInt64 = 0, provenance: Bytes = [], effects: [Effect]) {
        var log = EffectLog()
        log.begin(revision: revision, time: time)
        log.provenance.bytes = Array(provenance)
        for effect in effects {
            switch effect {
            case .put(let space, let key, let value, let lease): log.put(space, key: key, value: value, lease: lease)
            case .delete(let space, let keys): log.delete(space, keys)
            }
        }
        bytes = log.entry
    }

    /// The revision at the beginning of the bytes; 0 if there are none.
    package var revision: UInt64 {
        bytes.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// If the length is wrong, the body is empty, and so cannot be decoded.
    private var parts: (values: Bytes, body: Bytes) {
        let length = bytes.suffix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
        return (bytes.dropLast(4).prefix(length), bytes.dropLast(4).dropFirst(length))
    }

    /// The encoded `Provenance`; empty if the entry cannot be decoded.
    var provenance: Bytes {
        var reader = ByteReader(parts.body)
        return (try? reader.varint()).flatMap { _ in try? reader.string() } ?? []
    }

    /// The chain hash after this entry.
    package func hash(after previous: Digest, _ digest: (UnsafeRawBufferPointer) -> Digest) -> Digest {
        var hashed: [UInt8] = []
        let (values, body) = parts
        hashed.reserveCapacity(2 * Digest.byteCount + 8 + body.count)
        previous.append(to: &hashed)
        hashed.append(contentsOf: values.prefix(8))
        values.withUnsafeBytes(digest).append(to: &hashed)
        hashed.append(contentsOf: body)
        return hashed.withUnsafeBytes(digest)
    }

    /// Decodes the entry. Refuses what no site makes, before any row is written: an entry that changes a key twice,
    /// deletes system keys, or has a model key that names no version.
    package func decoded() throws(DecodeError) -> (revision: UInt64, time: UInt64, effects: [Effect]) {
        let parts = parts
        var (values, reader) = (ByteReader(parts.values), ByteReader(parts.body))
        let revision = try values.fixed64()
        let time = try reader.varint()
        _ = try reader.string()
        var effects: [Effect] = []
        while reader.remaining > 0 {
            let first = try reader.byte()
            guard let space = Keyspace(rawValue: first >> 4) else { throw .unknownTag(what: "keyspace", first >> 4) }
            switch first & 15 {
            case FeedRecord.Tag.put:
                let key = try reader.string()
                let lease = try values.varint()
                if space == .system { _ = try ModelName.version(of: key) }
                effects.append(.put(space, key: key, value: try values.string(), lease: lease))
            case FeedRecord.Tag.delete: effects.append(.delete(space, .key(try reader.string())))
            case FeedRecord.Tag.deletePrefix: effects.append(.delete(space, .prefix(try reader.string())))
            case FeedRecord.Tag.deleteRange:
                effects.append(.delete(space, .range(from: try reader.string(), below: try reader.string())))
            case FeedRecord.Tag.deleteFrom: effects.append(.delete(space, .from(try reader.string())))
            case let tag: throw .unknownTag(what: "effect", tag)
            }
            if case .delete(.system, _)? = effects.last { throw .invalid(what: "deletion of system keys") }
        }
        guard !effects.isEmpty else { throw .invalid(what: "entry of the feed without effects") }
        for space in [Keyspace.user, .system] {
            let operations = effects.compactMap { $0.operation(in: space) }
            guard Transaction.refusal(ofRepeatedKeysIn: operations) == nil else {
                throw .invalid(what: "entry of the feed that changes a key twice")
            }
        }
        for case .put(.system, let key, let value, _) in effects { try ModelLog.check(key: key, value: value) }
        try values.finish()
        return (revision, time, effects)
    }
}

extension FeedEntry.Effect {
    /// The effect as an operation of a transaction; nil if it is in the other keyspace.
    fileprivate func operation(in wanted: Keyspace) -> Operation? {
        switch self {
        case .put(let space, let key, let value, let lease):
            space == wanted ? .put(key: key, value: value, lease: lease) : nil
        case .delete(let space, let keys): space == wanted ? .delete(keys) : nil
        }
    }
}

/// The feed as another site takes it.
package enum SiteFeed {
    /// Whole entries from revision `first` through `point.revision`. They end once there are `entriesMax` of them, or
    /// at least `bytesMax` bytes. Refuses with `reseedRequired` below the feed floor.
    package static func entries<Rows: RowReader & ~Copyable>(
        from first: UInt64, entriesMax: Int, bytesMax: Int, at point: ReadPoint, rows: borrowing Rows
    ) throws(QueryError) -> [FeedEntry] {
        // The row of the floor itself stays, but not what it has overwritten; entries need only what they wrote.
        guard first > 0, first >= point.feedFloor else {
            throw .refused(.reseedRequired(first, floor: point.feedFloor))
        }
        do throws(RowError) {
            return try ErasedRows.with(rows) { rows throws(RowError) in
                var entries: [FeedEntry] = []
                var bytes = 0
                try FeedReader.forEach(from: first, through: point.revision, rows: rows) {
                    revision, _ throws(RowError) in
                    guard entries.count < entriesMax, bytes < bytesMax else { return false }
                    let entry = try entry(revision, rows: rows)
                    bytes += entry.bytes.count
                    entries.append(entry)
                    return true
                }
                return entries
            }
        } catch {
            throw .rows(error)
        }
    }

    /// How a position stands to a feed.
    package enum Relation: UInt8, Sendable, Hashable {
        /// It is in the feed: whoever is there can go on with what follows.
        case prefix = 1
        /// The feed has another history at that revision, or does not reach it.
        case diverged = 2
        /// The feed no longer reaches back so far: nobody can tell, and nothing can be shipped from there.
        case belowFloor = 3
    }

    /// How a position stands to the feed in the rows.
    package static func relation<Rows: RowReader & ~Copyable>(
        of position: SitePosition, at state: AppliedState, rows: borrowing Rows
    ) throws(RowError) -> Relation {
        if position.revision > state.revision { return .diverged }
        if position.revision == state.revision { return position.hash == state.feedHash ? .prefix : .diverged }
        if position.revision + 1 < state.feedFloor { return .belowFloor }
        // From below, a standby would have to fetch versions whose chunks are gone.
        let ifSame = position.revision < state.freedFloor ? Relation.belowFloor : .prefix
        if position.revision == 0 { return position == .start ? ifSame : .diverged }
        guard let hash = try FeedReader.hash(after: position.revision, rows: rows) else { return .belowFloor }
        return hash == position.hash ? ifSame : .diverged
    }

    /// The entry of one revision that the feed has.
    static func entry<Rows: RowReader & ~Copyable>(
        _ revision: UInt64, rows: borrowing Rows
    ) throws(RowError) -> FeedEntry {
        guard let row = try rows.get(RowKey.feed(revision)) else {
            throw .corrupted("the feed row of revision \(revision)")
        }
        let record: FeedRecord
        do throws(DecodeError) {
            record = try FeedRecord(decoding: row)
        } catch {
            throw .corrupted("a feed row", error)
        }
        var effects: [FeedEntry.Effect] = []
        for effect in record.effects {
            switch effect {
            case .put(let space, let key):
                guard let kv = try History.key(key, in: space, at: revision, rows: rows), kv.modRevision == revision
                else {
                    throw .corrupted("the row of a key put at revision \(revision)")
                }
                effects.append(.put(space, key: key, value: kv.value, lease: kv.lease))
            case .delete(let space, let keys): effects.append(.delete(space, keys))
            }
        }
        return FeedEntry(revision: revision, time: record.time, provenance: record.provenance, effects: effects)
    }
}

extension Refusal {
    /// The feed does not reach back to where a standby stands.
    static func reseedRequired(_ revision: UInt64, floor: UInt64) -> Refusal {
        Refusal(
            .reseedRequired,
            "The history begins at revision \(floor), so revision \(revision) is no longer kept.",
            earliestRevision: floor)
    }
}
