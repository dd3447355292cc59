internal import Primitives

/// Reads of models, uploads and the cluster's own rows.
package enum ModelReader {
    /// Lists have the same order at two sites, whatever their feature versions.
    private static let listOrder = VersionOrder(featureVersion: FeatureVersion.first)

    /// Versions of one name in order: other versions first, in natural order, then whole numbers in
    /// theirs. Deleted ones included.
    package static func versions<Rows: RowReader & ~Copyable>(
        of name: String,
        at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> [StoredVersion] {
        try models(.prefix(ModelName.keys(of: name)), at: point, rows: rows).filter { $0.name == name }
            .sorted { listOrder.precedes($0.version, $1.version) }
    }

    /// All versions of all names, by name and then as `versions` orders them. Deleted ones included.
    package static func list<Rows: RowReader & ~Copyable>(
        at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> [StoredVersion] {
        try models(.prefix(ModelName.allKeys), at: point, rows: rows).sorted { left, right in
            left.name == right.name ? listOrder.precedes(left.version, right.version) : left.name < right.name
        }
    }

    /// The version, deleted or not, that has this name or this ref; nil stands for `latest`.
    package static func resolve<Rows: RowReader & ~Copyable>(
        name: String,
        version: String?,
        at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        guard Names.isModel(name) else { return nil }
        return try ErasedRows.with(rows) { rows throws(RowError) in
            // The release before TLS allowed a version of this name.
            if let version, version == RefTable.latest,
                let own = try Self.version(name, version, at: point.revision, rows: rows)
            {
                return own
            }
            guard let version, version != RefTable.latest else {
                return try latest(of: name, bytesMax: .max, at: point, rows: rows)
            }
            let table = try refs(of: name, at: point.revision, rows: rows)
            let found = try Self.version(name, table[version]?.version ?? version, at: point.revision, rows: rows)
            if table.since == nil, found?.record.isDeleted != false,
                let tagged = try Self.version(of: name, taggedAgainAs: version, at: point, rows: rows)
            {
                return tagged
            }
            return found == nil && version == RefTable.main
                ? try latest(of: name, bytesMax: .max, at: point, rows: rows) : found
        }
    }

    /// What `latest` names.
    ///
    /// - Parameter bytesMax: as for `highest`.
    package static func latest<Rows: RowReader & ~Copyable>(
        of name: String, bytesMax: Int = .max, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        let table = try refs(of: name, at: point.revision, rows: rows)
        guard table.since != nil else { return try highest(of: name, bytesMax: bytesMax, at: point, rows: rows) }
        guard let latest = table.latest.version else { return nil }
        return try version(name, latest, at: point.revision, rows: rows)
    }

    /// Up to `limit` versions of one model or of all, deleted ones included, in the order of their keys. `next` is the
    /// `after` of the next page; nil at the end.
    package static func page<Rows: RowReader & ~Copyable>(
        of name: String?, after: String?, limit: UInt64, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> (versions: [StoredVersion], next: String?) {
        let prefix = name.map(ModelName.keys) ?? ModelName.allKeys
        let found = try models(
            .range(from: prefix + (after ?? "").utf8 + [0], below: prefix + [0xFF]), limit: limit, at: point, rows: rows
        )
        let last = found.last.map { ModelName.key($0.name, $0.version).dropFirst(prefix.count) }
        return (
            found.filter { name == nil || $0.name == name },
            found.count < limit ? nil : last.map { String(decoding: $0, as: UTF8.self) }
        )
    }

    /// Whether an alias names the version that an upload has brought.
    package static func hasAlias<Rows: RowReader & ~Copyable>(
        _ id: UploadID, number: UInt64, rows: borrowing Rows
    ) throws(RowError) -> Bool {
        guard let upload = try rows.value(UploadRecord.self, at: RowKey.upload(id)), upload.number == number,
            upload.isPublished, let version = upload.version
        else { return false }
        let table = try refs(of: upload.name, at: AppliedState(loading: rows).revision, rows: rows)
        return !table.naming(version).isEmpty || table.isFollowed(version)
    }

    /// The version that an upload has brought, in whatever state it is now.
    static func version<Rows: RowReader & ~Copyable>(
        broughtBy id: UploadID, number: UInt64, rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        guard let upload = try rows.value(UploadRecord.self, at: RowKey.upload(id)), let label = upload.version,
            let found = try version(upload.name, label, at: AppliedState(loading: rows).revision, rows: rows)
        else { return nil }
        return (found.record.upload, found.record.uploadNumber) == (id, number) ? found : nil
    }

    /// One open upload.
    package static func upload<Rows: RowReader & ~Copyable>(
        _ id: UploadID,
        rows: borrowing Rows
    ) throws(RowError) -> UploadInfo? {
        guard let record = try rows.value(UploadRecord.self, at: RowKey.upload(id)), !record.isPublished else {
            return nil
        }
        return record.info
    }

    /// Whether the chunks of a version were complete here once, so that its upload is closed. A restore can bring a
    /// version without its list of chunks, if the version was freed before the archive had that list.
    package static func hasPublished<Rows: RowReader & ~Copyable>(
        _ record: ModelRecord, rows: borrowing Rows
    ) throws(RowError) -> Bool {
        let upload = try rows.value(UploadRecord.self, at: RowKey.upload(record.upload))
        return upload?.isPublished == true && upload?.number == record.uploadNumber
    }

    /// Up to `limit` chunk IDs of an upload, open or published, from ordinal `first` on: each with its
    /// ordinal, ascending. With `upload` and `uploadNumber` of a `ModelRecord` these are the chunks of
    /// the version, manifest included.
    package static func chunks<Rows: RowReader & ~Copyable>(
        of id: UploadID,
        number: UInt64,
        from first: UInt64,
        limit: Int,
        rows: borrowing Rows
    ) throws(RowError) -> [(ordinal: UInt64, id: ChunkID)] {
        try ErasedRows.with(rows) { rows throws(RowError) in
            try chunkList(of: id, number: number, from: first, limit: limit, rows: rows)
        }
    }

    /// The version with this name or alias, as of the last revision of these rows.
    package static func resolve<Rows: RowReader & ~Copyable>(
        name: String, version: String?, rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        try resolve(name: name, version: version, at: ReadPoint(AppliedState(loading: rows)), rows: rows)
    }

    /// Finds the newest version in a folder, by reading all versions of the model.
    package static func newest<Rows: RowReader & ~Copyable>(
        of name: String, in folder: String, rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        try versions(of: name, at: ReadPoint(AppliedState(loading: rows)), rows: rows)
            .filter { !$0.record.isDeleted && Part.isIn(folder: folder, labels: $0.record.notes.labels) }
            .max { $0.publishedRevision < $1.publishedRevision }
    }

    /// Whether the upload with this number names all of these chunks.
    package static func upload<Rows: RowReader & ~Copyable>(
        number: UInt64, names ids: [ChunkID], rows: borrowing Rows
    ) throws(RowError) -> Bool {
        for id in ids where try rows.get(RowKey.chunk(id, number: number)) == nil { return false }
        return true
    }

    /// The versions, `NAME@VERSION`, of which some chunk is missing; `holds` says which chunks there are. In the order
    /// of `list`, without deleted versions.
    package static func lacking<Rows: RowReader & ~Copyable>(
        at point: ReadPoint, rows: borrowing Rows, holds: (ChunkID) throws -> Bool
    ) throws -> [String] {
        var lacking: [String] = []
        for model in try list(at: point, rows: rows) where !model.record.isDeleted {
            var next: UInt64 = 0
            while next < model.record.chunks {
                let page = try chunks(
                    of: model.record.upload, number: model.record.uploadNumber, from: next, limit: 4_096, rows: rows)
                guard let last = page.last, try page.allSatisfy({ try holds($0.id) }) else {
                    lacking.append("\(model.name)@\(model.version)")
                    break
                }
                next = last.ordinal + 1
            }
        }
        return lacking
    }

    /// The versions whose chunks every member must have. Each comes with a revision, in ascending order: a member that
    /// is complete through it has the version. Deleted versions count as long as they are kept.
    /// An orphan counts from revision 1, because nobody knows a revision of this history for it.
    package static func kept<Rows: RowReader & ~Copyable>(
        at state: AppliedState, rows: borrowing Rows
    ) throws(RowError) -> [(record: ModelRecord, revision: UInt64)] {
        var kept: [(record: ModelRecord, revision: UInt64)] = []
        let orphans = RowKey.orphanPins
        try rows.forEach(from: orphans.from, below: orphans.below) { _, value throws(RowError) in
            do throws(DecodeError) {
                kept.append((try ModelRecord(decoding: Array(value)), min(1, state.revision)))
            } catch {
                throw .corrupted("the version of an orphan", error)
            }
            return true
        }
        let listed = try list(at: ReadPoint(state), rows: rows).filter { $0.isKept(at: ReadPoint(state)) }
        if !kept.isEmpty {
            // After a rewind of an undelete, a version can be in both lists.
            let numbers = Set(listed.map(\.record.uploadNumber))
            kept.removeAll { $0.record.state == .undeleted && numbers.contains($0.record.uploadNumber) }
        }
        return kept + listed.map { ($0.record, $0.publishedRevision) }.sorted { $0.revision < $1.revision }
    }

    /// Through this revision, a member must be complete to have everything that is kept. 0 for none.
    package static func lastPublish<Rows: RowReader & ~Copyable>(
        at state: AppliedState, rows: borrowing Rows
    ) throws(RowError) -> UInt64 {
        try kept(at: state, rows: rows).last?.revision ?? 0
    }

    /// `lastPublish` as of what the rows hold.
    package static func lastPublish<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) -> UInt64 {
        try lastPublish(at: AppliedState(loading: rows), rows: rows)
    }

    /// How far each node is complete, by node.
    package static func completeness<Rows: RowReader & ~Copyable>(
        rows: borrowing Rows
    ) throws(RowError) -> [Completeness] {
        var reports: [Completeness] = []
        let all = RowKey.completenesses
        try rows.forEach(from: all.from, below: all.below) { _, value throws(RowError) in
            do throws(DecodeError) {
                reports.append(try Completeness(decoding: Array(value)))
            } catch {
                throw .corrupted("the row of a node's completeness", error)
            }
            return true
        }
        return reports
    }

    /// The cluster's lineage; nil until it is named.
    package static func lineage<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) -> Lineage? {
        guard let row = try rows.get(RowKey.lineage) else { return nil }
        guard row.first == 1, let lineage = Lineage(row.dropFirst()) else { throw .corrupted("the row of the lineage") }
        return lineage
    }

    /// The replicated feature version.
    package static func featureVersion<Rows: RowReader & ~Copyable>(
        rows: borrowing Rows
    ) throws(RowError) -> UInt32 {
        guard let row = try rows.get(RowKey.featureVersion) else { return FeatureVersion.first }
        do throws(DecodeError) {
            var reader = ByteReader(row)
            try reader.version(1, of: "feature version")
            let version = try reader.fixed32()
            try reader.finish()
            return version
        } catch {
            throw .corrupted("the row of the feature version")
        }
    }

    /// The records of all uploads, open or published, by ID.
    static func records(rows: ErasedRows) throws(RowError) -> [UploadRecord] {
        var records: [UploadRecord] = []
        let all = RowKey.uploads
        try rows.forEach(from: all.from, below: all.below) { _, value throws(RowError) in
            do throws(DecodeError) {
                records.append(try UploadRecord(decoding: Array(value)))
            } catch {
                throw .corrupted("the row of an upload", error)
            }
            return true
        }
        return records
    }

    /// One version as of a revision that can be read.
    package static func version<Rows: RowReader & ~Copyable>(
        _ name: String,
        _ version: String,
        at revision: UInt64,
        rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        guard Names.isWord(version) else { return nil }
        guard let kv = try History.key(ModelName.key(name, version), in: .system, at: revision, rows: rows) else {
            return nil
        }
        return try model(kv)
    }

    static func models<Rows: RowReader & ~Copyable>(
        _ keys: KeySelector,
        limit: UInt64 = 0,
        at point: ReadPoint,
        rows: borrowing Rows
    ) throws(RowError) -> [StoredVersion] {
        let query = RangeQuery(keys, space: .system, limit: limit)
        let page = try ErasedRows.with(rows) { rows throws(RowError) in
            try History.read(query, at: point, bytesMax: .max, rows: rows)
        }
        var models: [StoredVersion] = []
        for kv in page.kvs { models.append(try model(kv)) }
        return models
    }

    /// The version in a system row of a model.
    static func model(_ kv: KeyValue) throws(RowError) -> StoredVersion {
        guard let model = StoredVersion(kv) else { throw .corrupted("the row of a model version") }
        return model
    }

    private static func chunkList(
        of id: UploadID,
        number: UInt64,
        from first: UInt64,
        limit: Int,
        rows: ErasedRows
    ) throws(RowError) -> [(ordinal: UInt64, id: ChunkID)] {
        guard limit > 0, first < Limits.uploadChunksMax else { return [] }
        // The piece that holds `first` begins at or before it.
        var start = first
        try rows.forEach(
            from: RowKey.chunkList(id, number, from: 0), below: RowKey.chunkList(id, number, from: first + 1),
            reverse: true
        ) { row, _ throws(RowError) in
            guard let piece = RowKey.decodeChunkList(row) else { throw .corrupted("the key of a chunk list") }
            start = piece.ordinal
            return false
        }
        var chunks: [(ordinal: UInt64, id: ChunkID)] = []
        try rows.forEach(
            from: RowKey.chunkList(id, number, from: start), below: RowKey.chunkList(id, number, from: .max)
        ) { row, value throws(RowError) in
            guard let piece = RowKey.decodeChunkList(row), let count = ChunkList.count(value) else {
                throw .corrupted("a chunk list")
            }
            for place in 0..<count where piece.ordinal + UInt64(place) >= first {
                chunks.append((piece.ordinal + UInt64(place), ChunkList.id(value, at: place)))
                if chunks.count == limit { return false }
            }
            return true
        }
        return chunks
    }
}

extension StoredVersion {
    /// The version that a system row, or a watch event of one, is about; nil if the row is not one of a model version.
    package init?(_ kv: KeyValue) {
        guard let found = ModelName.decode(kv.key) else { return nil }
        let record: ModelRecord
        do throws(DecodeError) {
            record = try ModelRecord(decoding: kv.value)
        } catch {
            return nil
        }
        self.init(
            name: found.name, version: found.version, record: record,
            publishedRevision: max(kv.createRevision, record.returnedAt), modRevision: kv.modRevision, modTime: kv.time)
    }
}
