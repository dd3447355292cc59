/// The records of the early release, commit c1337bc. They begin with the same format byte as today's, so only the
/// directory or file that they come from tells them apart. This folder holds everything that knows their form.
///
/// What is the same today is read by today's decoders: the keys of rows, members, chunk lists, and most commands.
package enum EarlyFormat {
    /// The feature versions of that release above the first. No other release may use them.
    package static let featureVersions = 2...3

    /// The early release recorded no author. Its revisions count as the cluster's own, and have the time 0.
    static let provenance: Bytes = {
        var writer = ByteWriter()
        Provenance(sender: NamedSender(sender: .cluster, name: "")).encode(into: &writer)
        return writer.bytes[...]
    }()

    /// Reads a record that stands alone.
    static func read<Value>(_ bytes: Bytes, _ body: (inout ByteReader) throws -> Value) throws -> Value {
        var reader = ByteReader(bytes)
        try reader.version(1, of: "early record")
        let value = try body(&reader)
        try reader.finish()
        return value
    }

    static func state(_ reader: inout ByteReader) throws -> AppliedState {
        var state = AppliedState()
        (state.index, state.term, state.revision) = (try reader.fixed64(), try reader.fixed64(), try reader.fixed64())
        (state.compactRevision, state.feedFloor) = (try reader.fixed64(), try reader.fixed64())
        (state.commands, state.feedHash) = (try reader.fixed64(), try reader.digest())
        return try AppliedState(decoding: state.encoded())
    }

    static func model(_ reader: inout ByteReader) throws -> ModelRecord {
        var record = ModelRecord(
            root: try reader.digest(), bytes: try reader.varint(), chunks: try reader.varint(),
            files: try reader.varint(), upload: try reader.identifier(), uploadNumber: try reader.varint(),
            time: try reader.varint())
        if try reader.bool() { record.retire() }
        return record
    }

    /// Today's value of a key.
    static func value(_ value: Bytes, in space: Keyspace) throws -> Bytes {
        // The only system keys were those of model versions.
        space == .user ? value : try read(value, model).encoded()[...]
    }

    /// Today's row of one revision of a key.
    static func versionRow(_ row: Bytes, in space: Keyspace) throws -> [UInt8] {
        try read(row) { reader in
            if try reader.bool() { return VersionRecord.tombstone(time: 0) }
            var head: [UInt8] = []
            VersionRecord.encodePut(
                time: 0, createRevision: try reader.varint(), version: try reader.varint(), lease: try reader.varint(),
                into: &head)
            return head + (try value(reader.rest(), in: space))
        }
    }

    /// Today's row of an upload: it has no owner, and states no sizes.
    static func uploadRow(_ row: Bytes) throws -> [UInt8] { try UploadRecord(decoding: row + [0, 0, 0]).encoded() }

    /// Today's row of a client session. Nobody will ask for its answers, but they keep commands from being applied twice.
    static func sessionRow(_ row: Bytes) throws -> [UInt8] {
        try read(row) { reader in
            var writer = ByteWriter([1])
            writer.fixed64(try reader.fixed64())
            for _ in 0..<2 { writer.varint(try reader.varint()) }
            let count = try reader.count(itemBytes: 2)
            writer.varint(count)
            for _ in 0..<count {
                let first = try reader.varint()
                if first & 1 == 0 { _ = try reader.varint() } else { _ = try reader.string() }
                writer.varint(first & ~1)
                writer.byte(0)
            }
            return writer.bytes
        }
    }

    /// The effects in a row of the feed.
    static func feedEffects(_ row: Bytes) throws -> [FeedRecord.Effect] {
        try read(row) { reader in
            _ = try reader.digest()
            return try (0..<reader.count(itemBytes: 2)).map { _ in try effect(&reader) }
        }
    }

    /// A revision as it was shipped or kept as an orphan, with today's values.
    static func entry(_ bytes: Bytes) throws -> (revision: UInt64, effects: [FeedEntry.Effect]) {
        var reader = ByteReader(bytes)
        let revision = try reader.fixed64()
        var effects: [FeedEntry.Effect] = []
        while reader.remaining > 0 {
            switch try effect(&reader) {
            case .put(let space, let key):
                let lease = try reader.varint()
                effects.append(.put(space, key: key, value: try value(reader.string(), in: space), lease: lease))
            case .delete(let space, let keys): effects.append(.delete(space, keys))
            }
        }
        return (revision, effects)
    }

    private static func effect(_ reader: inout ByteReader) throws -> FeedRecord.Effect {
        let first = try reader.byte()
        guard let space = Keyspace(rawValue: first >> 4) else {
            throw DecodeError.unknownTag(what: "keyspace", first >> 4)
        }
        let key = try reader.string()
        switch first & 15 {
        case FeedRecord.Tag.put: return .put(space, key: key)
        case FeedRecord.Tag.delete: return .delete(space, .key(key))
        case FeedRecord.Tag.deletePrefix: return .delete(space, .prefix(key))
        case FeedRecord.Tag.deleteRange: return .delete(space, .range(from: key, below: try reader.string()))
        case FeedRecord.Tag.deleteFrom: return .delete(space, .from(key))
        case let tag: throw DecodeError.unknownTag(what: "effect", tag)
        }
    }

    /// The entry in a model's history for a version that was published at this revision.
    static func event(_ name: String, _ version: String, _ record: ModelRecord, at revision: UInt64)
        -> (key: Bytes, value: Bytes)
    {
        let entry = ModelLogEntry(kind: .published, revision: revision, time: record.time, version: version)
        return (ModelLog.key(name, entry.place), entry.encoded()[...])
    }

    /// The effects of a revision, and its entry in a model's history if it publishes a version.
    static func withEvents(_ effects: [FeedEntry.Effect], at revision: UInt64) throws -> [FeedEntry.Effect] {
        var all = effects
        for case .put(.system, let key, let value, _) in effects {
            guard let (name, version) = ModelName.decode(key), case let record = try ModelRecord(decoding: value),
                record.state == .published
            else { continue }
            let event = event(name, version, record, at: revision)
            all.append(.put(.system, key: event.key, value: event.value, lease: 0))
        }
        return all
    }

    /// The row of the feature version. Whoever can read an upgraded store knows the fourth.
    static var featureRow: [UInt8] {
        var row = ByteWriter([1])
        row.fixed32(FeatureVersion.fourth)
        return row.bytes
    }
}
