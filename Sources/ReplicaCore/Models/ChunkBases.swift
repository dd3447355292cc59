/// Says which chunks of an earlier version the new chunks of an upload resemble, so that the other site can fetch only
/// the differences. It is a hint: it keeps no chunk, and a wrong one costs only bytes. It needs `FeatureVersion.fourth`.
package struct ChunkBases: Sendable, Hashable {
    /// The earlier version.
    package var name: String
    package var version: String
    /// One for each chunk of the addition; zero for a chunk without a base.
    package var ids: [ChunkID]

    package init(name: String, version: String, ids: [ChunkID]) {
        (self.name, self.version, self.ids) = (name, version, ids)
    }

    /// Uploads that are looked at for the base of one chunk. A chunk that many versions share is not new.
    private static let ownersMax = 8

    /// The base that an upload has named for a chunk, if any.
    package static func base<Rows: RowReader & ~Copyable>(
        of chunk: ChunkID, rows: borrowing Rows
    ) throws(RowError) -> ChunkID? {
        var (base, owners) = (ChunkID?.none, 0)
        try rows.forEach(from: RowKey.chunks(from: chunk), below: RowKey.chunk(chunk, number: .max)) {
            _, value throws(RowError) in
            (base, owners) = (ChunkRow(value)?.base, owners + 1)
            return base == nil && owners < ownersMax
        }
        return base
    }
}

extension ChunkBases: Coded {
    package static var codedName: String { "bases of chunks" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(name)
        writer.text(version)
        ids.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> ChunkBases {
        ChunkBases(name: try reader.text(), version: try reader.text(), ids: try .decode(from: &reader))
    }
}

extension Applier {
    /// The bases that count, by their chunks. The size of a difference says something about its base. So the sender
    /// must be allowed to pull the version, and the version must have the chunk.
    func allowed(
        _ bases: ChunkBases?, of ids: [ChunkID], _ group: inout ApplyGroup
    ) throws(RowError) -> [ChunkID: ChunkID] {
        guard let bases, refusal(of: .model(.pull, bases.name), group) == nil else { return [:] }
        group.overlay.settle()
        guard let model = try ModelReader.version(bases.name, bases.version, at: state.revision, rows: group.overlay),
            !model.record.isDeleted
        else { return [:] }
        var allowed: [ChunkID: ChunkID] = [:]
        for (id, base) in zip(ids, bases.ids) where base != id {
            if try model.record.lists(base, rows: group.overlay) { allowed[id] = base }
        }
        return allowed
    }
}
