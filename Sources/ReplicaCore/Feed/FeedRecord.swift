/// The value of a feed row, which is also the record of the audit trail: format 1, the chain hash after the revision,
/// the digest of its values, and its *body*: the time, the provenance, and the effects without their values.
struct FeedRecord: Equatable {
    /// What a revision did, as callers asked for it: a range delete is one effect, however many keys it removed.
    enum Effect: Equatable {
        case put(Keyspace, key: Bytes)
        case delete(Keyspace, KeySelector)
    }

    /// Numbers of effects, in the low half of their first byte; the keyspace is in the high half.
    enum Tag {
        static let put: UInt8 = 0
        static let delete: UInt8 = 1
        static let deletePrefix: UInt8 = 2
        static let deleteRange: UInt8 = 3
        static let deleteFrom: UInt8 = 4
    }

    var hash: Digest
    /// The time of the command that made the revision: milliseconds since 1970, by the leader's clock.
    var time: UInt64
    /// A `Provenance`. Only the audit trail decodes it.
    var provenance: Bytes
    var effects: [Effect]

    static let format: UInt8 = 1

    /// The record in a row's value.
    init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        try reader.version(FeedRecord.format, of: "feed record")
        hash = try reader.digest()
        _ = try reader.digest()
        time = try reader.varint()
        provenance = try reader.string()
        effects = []
        while reader.remaining > 0 {
            let first = try reader.byte()
            guard let space = Keyspace(rawValue: first >> 4) else { throw .unknownTag(what: "keyspace", first >> 4) }
            switch first & 15 {
            case Tag.put: effects.append(.put(space, key: try reader.string()))
            case Tag.delete: effects.append(.delete(space, .key(try reader.string())))
            case Tag.deletePrefix: effects.append(.delete(space, .prefix(try reader.string())))
            case Tag.deleteRange:
                effects.append(.delete(space, .range(from: try reader.string(), below: try reader.string())))
            case Tag.deleteFrom: effects.append(.delete(space, .from(try reader.string())))
            case let tag: throw .unknownTag(what: "effect", tag)
            }
        }
    }
}

/// The revision being made, and the two forms that it leaves: its feed row and its `FeedEntry`.
///
/// ```
///  values = revision (8 bytes, little-endian), then the lease and the value of each put
///  hash   = SHA-256(hash before, revision, SHA-256(values), body)
/// ```
/// So the rows alone give the chain, also when the values are gone.
struct EffectLog {
    /// The time of the revision. At a standby this is the time of the primary's command.
    private(set) var time: UInt64 = 0
    /// What the revision means, if its command does not say that.
    var actions: [AuditAction] = []
    /// The encoded `Provenance`. Set it before the revision ends.
    var provenance = ByteWriter()
    private var effects = ByteWriter()
    private var values = ByteWriter()

    var isEmpty: Bool { effects.bytes.isEmpty }

    mutating func begin(revision: UInt64, time: UInt64) {
        self.time = time
        if !actions.isEmpty { actions = [] }
        provenance.bytes.removeAll(keepingCapacity: true)
        effects.bytes.removeAll(keepingCapacity: true)
        values.bytes.removeAll(keepingCapacity: true)
        values.fixed64(revision)
    }

    mutating func put(_ space: Keyspace, key: Bytes, value: Bytes, lease: UInt64) {
        add(FeedRecord.Tag.put, space, key)
        values.varint(lease)
        values.string(value)
    }

    mutating func delete(_ space: Keyspace, _ keys: KeySelector) {
        switch keys {
        case .key(let key): add(FeedRecord.Tag.delete, space, key)
        case .prefix(let prefix): add(FeedRecord.Tag.deletePrefix, space, prefix)
        case .range(let from, let below):
            add(FeedRecord.Tag.deleteRange, space, from)
            effects.string(below)
        case .from(let from): add(FeedRecord.Tag.deleteFrom, space, from)
        }
    }

    /// Replaces `row` by the value of the feed row. Returns the chain hash, and the size that the entry would have.
    func encodeRow(
        after previous: Digest, _ digest: (UnsafeRawBufferPointer) -> Digest, into row: inout [UInt8]
    ) -> (hash: Digest, entryBytes: Int) {
        let ofValues = values.bytes.withUnsafeBytes(digest)
        row.removeAll(keepingCapacity: true)
        previous.append(to: &row)
        row.append(contentsOf: values.bytes.prefix(8))
        ofValues.append(to: &row)
        let start = row.count
        appendBody(to: &row)
        let result = (hash: row.withUnsafeBytes(digest), entryBytes: values.bytes.count + row.count - start + 4)
        // The format and the new hash take the place of the hash before and the revision. The rest is the same.
        row.removeFirst(8 - 1)
        row.withUnsafeMutableBytes { row in
            row[0] = FeedRecord.format
            result.hash.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: row[1...]).copyMemory(from: $0) }
        }
        return result
    }

    /// The bytes of the `FeedEntry`.
    var entry: Bytes {
        var writer = values
        appendBody(to: &writer.bytes)
        writer.fixed32(UInt32(values.bytes.count))
        return writer.bytes[...]
    }

    private func appendBody(to bytes: inout [UInt8]) {
        bytes.appendVarint(time)
        bytes.appendVarint(UInt64(provenance.bytes.count))
        bytes.append(contentsOf: provenance.bytes)
        bytes.append(contentsOf: effects.bytes)
    }

    private mutating func add(_ tag: UInt8, _ space: Keyspace, _ key: Bytes) {
        effects.byte(tag | space.rawValue << 4)
        effects.string(key)
    }
}
