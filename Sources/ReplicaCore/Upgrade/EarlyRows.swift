/// Makes today's rows of those of the early release.
///
/// Invariants:
/// 1. The result depends on nothing but the old state: not on a clock, and not on what this node has swept.
/// 2. Converting and then applying the rest of the log (`EarlyLog`) gives the same keys, versions and chain hash as
///    applying it with the early release and then converting. So members that stopped at different indexes agree.
package enum EarlyRows {
    /// Writes the new rows in batches; `new` must see each batch once `write` has returned.
    package static func convert<Rows: RowReader, Hash: HashFunction>(
        _ old: Rows, into new: Rows, hash: Hash.Type, write: (WriteBatch) throws -> Void
    ) throws {
        var batch = WriteBatch()
        func flush() throws {
            if !batch.isEmpty { try write(batch) }
            batch = WriteBatch()
        }
        func put(_ key: [UInt8], _ value: [UInt8]) throws {
            batch.put(key, value)
            if batch.bytes.count >= Self.batchBytes { try flush() }
        }
        var state = try old.get(RowKey.state).map { try EarlyFormat.read($0[...], EarlyFormat.state) } ?? AppliedState()
        let site = try old.get(RowKey.site).map { try EarlyFormat.read($0[...], EarlySite.init(early:)) }
        try put(EarlySite.key, (site ?? EarlySite()).encoded())
        try put(RowKey.featureVersion, EarlyFormat.featureRow)
        let members = try old.value(Members.self, at: RowKey.members)
        try scan(old, from: [0], below: [0xFF]) { key, value in
            for (key, value) in try rows(for: key, value, through: state.revision, members) { try put(key, value) }
        }
        try flush()
        try ErasedRows.with(new) { rows in
            try chain(
                &state, rows: rows, digest: { Hash.digest($0) }, put: put,
                effects: { revision in
                    guard let row = try old.get(RowKey.feed(revision)) else {
                        throw RowError.corrupted("the feed row of revision \(revision)")
                    }
                    return try EarlyFormat.feedEffects(row[...])
                })
        }
        try put(RowKey.state, state.encoded())
        try flush()
    }

    /// Whether these rows were converted, and no entry of a later release has been applied to them.
    package static func isUpgrading<Rows: RowReader & ~Copyable>(_ rows: borrowing Rows) throws(RowError) -> Bool {
        try rows.get(EarlySite.key) != nil
    }

    /// The part that the converted rows had in a pair of sites.
    package static func role(in rows: some RowReader) throws(RowError) -> SiteRecord.Role {
        try rows.value(EarlySite.self, at: EarlySite.key)?.role ?? .alone
    }

    private static let batchBytes = 4 << 20

    /// The rows that take the place of one old row, the feed and the applied state apart.
    private static func rows(for key: [UInt8], _ value: Bytes, through revision: UInt64, _ members: Members?) throws
        -> [([UInt8], [UInt8])]
    {
        func isIn(_ range: (from: [UInt8], below: [UInt8])) -> Bool {
            !key.lexicographicallyPrecedes(range.from) && key.lexicographicallyPrecedes(range.below)
        }
        if isIn(RowKey.allVersions) { return try versionRows(for: key, value, through: revision) }
        if isIn(RowKey.uploads) { return [(key, try EarlyFormat.uploadRow(value))] }
        if isIn(RowKey.sessions) { return [(key, try EarlyFormat.sessionRow(value))] }
        if isIn((RowKey.orphan(rewind: 0, revision: 0), RowKey.orphansEnd)) { return try orphanRows(for: key, value) }
        if isIn(RowKey.memberRecords) {
            var record = try MemberRecord(decoding: value)
            if members?.contains(record.node) == true { record.joined = 0 }  // See `Applier.makeFounders`.
            return [(key, record.encoded())]
        }
        let isSame =
            isIn(RowKey.chunkLists) || isIn((RowKey.chunks(from: .zero), RowKey.chunksEnd))
            || isIn(RowKey.completenesses) || [RowKey.members, RowKey.lineage, RowKey.configurationIndex].contains(key)
        return isSame ? [(key, Array(value))] : []
    }

    private static func versionRows(for key: [UInt8], _ value: Bytes, through revision: UInt64) throws
        -> [([UInt8], [UInt8])]
    {
        guard let found = key.withUnsafeBytes({ RowKey.decodeVersion($0) }) else {
            throw RowError.corrupted("the key of a version row")
        }
        // A seed that has not ended staged it.
        guard found.revision <= revision else { return [] }
        let row = try EarlyFormat.versionRow(value, in: found.space)
        guard found.space == .system, let (name, version) = ModelName.decode(found.key[...]),
            let head = row.withUnsafeBytes({ VersionRecord($0) })
        else { return [(key, row)] }
        // The row that published a retired version may be swept, so each of its rows gives the event.
        let record = try ModelRecord(decoding: row[head.valueOffset...])
        let event = EarlyFormat.event(name, version, record, at: head.createRevision)
        let written = KeyValue(
            key: event.key, value: event.value, createRevision: head.createRevision, modRevision: head.createRevision,
            version: 1)
        return [(key, row), systemRow(written)]
    }

    private static func orphanRows(for key: [UInt8], _ value: Bytes) throws -> [([UInt8], [UInt8])] {
        var orphan = try Orphan(decoding: value)
        let (revision, effects) = try EarlyFormat.entry(orphan.entry.bytes)
        orphan.entry = FeedEntry(
            revision: revision, provenance: EarlyFormat.provenance,
            effects: try EarlyFormat.withEvents(effects, at: revision))
        var rows = [(key, orphan.encoded())]
        for case .put(.system, _, let value, _) in effects {
            let record = try ModelRecord(decoding: value)
            guard record.state == .published else { continue }
            rows.append((RowKey.orphanPin(record.upload, number: record.uploadNumber), Array(value)))
        }
        return rows
    }

    /// Begins the feed at the compact revision, and computes its chain from there. The values before it may be gone, so
    /// no earlier beginning would keep (1). The same holds for the chunks of versions that were retired by then.
    ///
    /// - Parameter rows: have today's form. They need not show what `put` gets.
    static func chain(
        _ state: inout AppliedState, rows: ErasedRows, digest: (UnsafeRawBufferPointer) -> Digest,
        put: ([UInt8], [UInt8]) throws -> Void, effects: (UInt64) throws -> [FeedRecord.Effect]
    ) throws {
        let floor = state.compactRevision
        state.feedFloor = floor
        var freed: [Bytes: KeyValue] = [:]
        let models = RangeQuery(.prefix(ModelName.allKeys), space: .system)
        for var kv in try History.read(models, at: ReadPoint(state), bytesMax: .max, rows: rows).kvs {
            var record = try ModelRecord(decoding: kv.value)
            guard record.isRetired, kv.modRevision <= floor else { continue }
            record.state = .freed
            kv.value = record.encoded()[...]
            freed[kv.key] = kv
            let (key, row) = systemRow(kv)
            try put(key, row)
            state.lastFreed = max(state.lastFreed, kv.modRevision)
        }
        state.freedFloor = state.lastFreed
        // Zero would stand for a history without revisions.
        state.feedHash = floor > 1 ? Digest(0, 0, 0, 1) : .zero
        if floor > 1 { try put(RowKey.trailBase, SitePosition(revision: floor - 1, hash: state.feedHash).encoded()) }
        var (log, row) = (EffectLog(), [UInt8]())
        for revision in stride(from: max(floor, 1), through: state.revision, by: 1) {
            let found: [FeedEntry.Effect] = try effects(revision).compactMap { effect in
                switch effect {
                case .put(.system, let key) where key.starts(with: ModelLog.allKeys): return nil
                case .put(let space, let key):
                    guard var kv = try History.key(key, in: space, at: revision, rows: rows), kv.modRevision == revision
                    else { throw RowError.corrupted("the row of a key put at revision \(revision)") }
                    if space == .system, let changed = freed[key], changed.modRevision == revision { kv = changed }
                    return .put(space, key: key, value: kv.value, lease: kv.lease)
                case .delete(let space, let keys): return .delete(space, keys)
                }
            }
            log.begin(revision: revision, time: 0)
            log.provenance.bytes = Array(EarlyFormat.provenance)
            for effect in try EarlyFormat.withEvents(found, at: revision) {
                switch effect {
                case .put(let space, let key, let value, let lease):
                    log.put(space, key: key, value: value, lease: lease)
                case .delete(let space, let keys): log.delete(space, keys)
                }
            }
            state.feedHash = log.encodeRow(after: state.feedHash, digest, into: &row).hash
            try put(RowKey.feed(revision), row)
        }
    }

    private static func systemRow(_ kv: KeyValue) -> ([UInt8], [UInt8]) {
        var (key, row) = (RowKey.versions(of: kv.key, in: .system), [UInt8]())
        RowKey.append(revision: kv.modRevision, to: &key)
        VersionRecord.encodePut(time: 0, createRevision: kv.createRevision, version: kv.version, lease: 0, into: &row)
        return (key, row + kv.value)
    }

    private static func scan(
        _ rows: some RowReader, from: [UInt8], below: [UInt8], _ body: ([UInt8], Bytes) throws -> Void
    ) throws {
        var failure: (any Error)?
        try rows.scan(from: from, below: below, reverse: false) { key, value in
            do {
                try body(Array(key), Bytes(value))
            } catch {
                failure = error
            }
            return failure == nil
        }
        if let failure { throw failure }
    }
}

extension HashFunction {
    /// The hash of these bytes alone.
    fileprivate static func digest(_ bytes: UnsafeRawBufferPointer) -> Digest {
        var function = Self()
        function.update(bytes)
        return function.finish()
    }
}
