/// A revision that did not survive a failover: what it did, until somebody has looked at it.
package struct Orphan: Sendable, Hashable {
    /// The epoch of the site when it was undone.
    package var epoch: UInt64
    package var revision: UInt64
    /// When it was undone: milliseconds since 1970.
    package var time: UInt64
    package var entry: FeedEntry

    package init(epoch: UInt64, revision: UInt64, time: UInt64, entry: FeedEntry) {
        self.epoch = epoch
        self.revision = revision
        self.time = time
        self.entry = entry
    }

    /// The revision before this one. The site went back to it when it undid this one.
    package var previous: UInt64 {
        get throws(DecodeError) { try entry.decoded().effects.leap ?? max(revision, 1) - 1 }
    }

    /// The versions that it published or undeleted. It keeps their chunks.
    var versions: [ModelRecord] {
        get throws(DecodeError) { try namedVersions.map(\.record) }
    }

    private var namedVersions: [StoredVersion] {
        get throws(DecodeError) {
            var found: [StoredVersion] = []
            for case .put(.system, let key, let value, _) in try entry.decoded().effects {
                guard let (name, version) = ModelName.decode(key) else { continue }
                found.append(
                    StoredVersion(
                        name: name, version: version, record: try ModelRecord(decoding: value),
                        publishedRevision: revision, modRevision: revision))
            }
            return found.filter { !$0.record.isDeleted }
        }
    }

    /// The `versions` of all orphans, with their names.
    static func allVersions(in rows: borrowing some RowReader & ~Copyable) throws(RowError) -> [StoredVersion] {
        var (found, page) = ([StoredVersion](), try list(limit: 100, rows: rows))
        while let last = page.last {
            do throws(DecodeError) {
                for each in page { found += try each.orphan.namedVersions }
            } catch {
                throw .corrupted("an orphan", error)
            }
            page = try list(after: last.rewind, revision: last.orphan.revision, limit: 100, rows: rows)
        }
        return found
    }

    /// Up to `limit` orphans after one, in the order of their rewinds, and in each by revision;
    /// `rewind` is that of the command.
    package static func list<Rows: RowReader & ~Copyable>(
        after rewind: UInt64 = 0, revision: UInt64 = 0, limit: Int, rows: borrowing Rows
    ) throws(RowError) -> [(rewind: UInt64, orphan: Orphan)] {
        var found: [(rewind: UInt64, orphan: Orphan)] = []
        guard limit > 0 else { return [] }
        try rows.forEach(
            from: RowKey.orphan(rewind: rewind, revision: revision) + [0], below: RowKey.orphansEnd
        ) { key, value throws(RowError) in
            guard key.count == 17 else { throw .corrupted("the key of an orphan") }
            do throws(DecodeError) {
                found.append((key.bigEndianWord(at: 1), try Orphan(decoding: Array(value))))
            } catch {
                throw .corrupted("an orphan", error)
            }
            return found.count < limit
        }
        return found
    }
}

extension Orphan {
    /// The revisions of a feed after `revision`, in order and in the form of orphans. They show what one node has and
    /// the others lack. Returns at most `limit` of them and at most `bytesMax` bytes, but always at least one if there
    /// is any.
    package static func revisions<Rows: RowReader & ~Copyable>(
        after revision: UInt64, epoch: UInt64, time: UInt64, limit: Int, bytesMax: Int,
        rows: borrowing Rows
    ) throws(RowError) -> [Orphan] {
        var revisions: [UInt64] = []
        guard limit > 0, revision < .max else { return [] }
        try rows.forEach(from: RowKey.feed(revision + 1), below: RowKey.feed(.max)) {
            key, _ throws(RowError) in
            guard key.count == 9 else { throw .corrupted("the key of a feed row") }
            revisions.append(key.bigEndianWord(at: 1))
            return revisions.count < limit
        }
        var found: [Orphan] = []
        var bytes = 0
        for revision in revisions {
            let entry = try SiteFeed.entry(revision, rows: rows)
            bytes += entry.bytes.count
            guard found.isEmpty || bytes <= bytesMax else { break }
            found.append(Orphan(epoch: epoch, revision: revision, time: time, entry: entry))
        }
        return found
    }
}

extension Orphan: Coded {
    package static var codedName: String { "orphan" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(epoch)
        writer.varint(revision)
        writer.varint(time)
        writer.string(entry.bytes)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Orphan {
        Orphan(
            epoch: try reader.varint(), revision: try reader.varint(), time: try reader.varint(),
            entry: FeedEntry(bytes: try reader.string()))
    }
}
