/// Revisions that follow each other, as the archive keeps them: what the second site would get.
package struct FeedSegment: Sendable, Hashable {
    /// Where the feed stands before the first entry, and after the last one.
    package var after: SitePosition
    package var through: SitePosition
    package var entries: [FeedEntry]
    /// The chunk lists of the versions that the entries publish.
    package var stages: [SiteStage] = []

    /// The revisions that follow `revision`, up to about `bytesMax`; nil if the feed no longer has them.
    package init?<Rows: RowReader & ~Copyable>(
        after revision: UInt64, bytesMax: Int, at state: AppliedState, rows: borrowing Rows
    ) throws {
        guard revision + 1 >= state.feedFloor,
            let before = revision == 0 ? SitePosition.start.hash : try FeedReader.hash(after: revision, rows: rows)
        else { return nil }
        entries = try SiteFeed.entries(
            from: revision + 1, entriesMax: .max, bytesMax: bytesMax, at: ReadPoint(state), rows: rows)
        after = SitePosition(revision: revision, hash: before)
        through = after
        guard let last = entries.last?.revision else { return }
        through = SitePosition(revision: last, hash: try FeedReader.hash(after: last, rows: rows) ?? .zero)
        for entry in entries {
            for publish in try entry.publishes() { stages += try Self.stages(of: publish, rows: rows) }
        }
    }

    /// Empty if the version was freed meanwhile, and its list is gone.
    private static func stages<Rows: RowReader & ~Copyable>(
        of publish: SiteShipment.Publish, rows: borrowing Rows
    ) throws(RowError) -> [SiteStage] {
        let record = publish.record
        let ids = try ModelReader.chunks(of: record, rows: rows)
        guard ids.count == record.chunks else { return [] }
        return stride(from: 0, to: ids.count, by: Limits.uploadAddMax).map { first in
            SiteStage(
                upload: record.upload, number: record.uploadNumber, name: publish.name, version: publish.version,
                first: UInt64(first), ids: Array(ids[first...].prefix(Limits.uploadAddMax)))
        }
    }

    /// The position after each entry; nil unless the entries lead from `after` to `through`.
    package func positions(_ digest: (UnsafeRawBufferPointer) -> Digest) -> [SitePosition]? {
        var position = after
        let positions = entries.map { entry in
            position = SitePosition(revision: entry.revision, hash: entry.hash(after: position.hash, digest))
            return position
        }
        return position == through ? positions : nil
    }
}

extension Applier {
    /// Makes rows from a backup ready to become a cluster. No standby needs the chunks of freed versions any more.
    ///
    /// - Parameter replays: whether segments follow. Their uploads need the places of those that are open.
    package mutating func beginRestore<Rows: RowReader & ~Copyable>(
        replays: Bool, rows: borrowing Rows, _ digest: @escaping (UnsafeRawBufferPointer) -> Digest
    ) throws(RowError) -> WriteBatch {
        try change(rows, digest) { applier, group throws(RowError) in
            while replays, let upload = applier.uploads.last {
                try applier.forgetNames(of: upload, &group)
                applier.abort(applier.uploads.count - 1, &group)
            }
        }
    }

    /// Applies those entries of a segment that follow the present revision, until `wanted` refuses one. The caller
    /// writes the batch before the next call.
    ///
    /// - Throws: a corruption if the segment does not continue this history, or does not lead to its own hash.
    package mutating func replay<Rows: RowReader & ~Copyable>(
        _ segment: FeedSegment, rows: borrowing Rows, _ digest: @escaping (UnsafeRawBufferPointer) -> Digest,
        while wanted: (_ revision: UInt64, _ time: UInt64) -> Bool
    ) throws(RowError) -> WriteBatch {
        let broken = RowError(message: "the changes do not continue revision \(state.revision)", isCorruption: true)
        guard let positions = segment.positions(digest) else { throw broken }
        if segment.through.revision <= state.revision { return WriteBatch() }
        guard let start = ([segment.after] + positions).firstIndex(of: position) else { throw broken }
        let stages = Dictionary(grouping: segment.stages, by: \.number)
        return try change(rows, digest) { applier, group throws(RowError) in
            for (entry, position) in zip(segment.entries, positions).dropFirst(start) {
                guard let next = try? entry.decoded(), let publishes = try? entry.publishes(),
                    Leaps.follows(next.revision, next.effects, after: applier.state.revision)
                else { throw broken }
                guard wanted(next.revision, next.time) else { return }
                group.time = next.time
                // The new cluster numbers its own uploads from here.
                applier.state.commands = publishes.map(\.record.uploadNumber).reduce(applier.state.commands, max)
                for stage in publishes.flatMap({ stages[$0.record.uploadNumber] ?? [] }) {
                    guard SiteCommand.stage(stage).refusal == nil, case .upload = try applier.stage(stage, &group)
                    else { throw broken }
                }
                // The rise itself makes no revision, so the archive lacks it.
                for case .put(.system, let key, let value, _) in next.effects
                where RefTable.isSecondFormat(key: key, value: value) {
                    _ = try applier.raiseFeatures(to: FeatureVersion.sixth, &group)
                }
                try applier.replay(next.effects, of: entry, time: next.time, &group)
                guard applier.position == position else { throw broken }
                try applier.settleVersions(in: next.effects, &group)
            }
        }
    }

    /// Changes the rows outside the log, as a standby would: no quota applies, and uploads keep their numbers.
    mutating func change<Rows: RowReader & ~Copyable>(
        _ rows: borrowing Rows, _ digest: @escaping (UnsafeRawBufferPointer) -> Digest,
        _ body: (inout Applier, inout ApplyGroup) throws(RowError) -> Void
    ) throws(RowError) -> WriteBatch {
        site.role = .standby
        return try ErasedRows.with(rows) { rows throws(RowError) in
            var group = ApplyGroup(rows: rows, digest: digest)
            try body(&self, &group)
            raiseFreedFloor(to: state.revision, &group)
            group.overlay.putUnread(RowKey.state, state.encoded())
            knownKeys = KnownKeys()
            return group.overlay.batch
        }
    }
}

extension FeedSegment: Coded {
    package static var codedName: String { "segment of the archive" }

    package func encode(into writer: inout ByteWriter) {
        after.encode(into: &writer)
        through.encode(into: &writer)
        writer.varint(entries.count)
        for entry in entries { writer.string(entry.bytes) }
        stages.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> FeedSegment {
        let (after, through) = (try SitePosition.decode(from: &reader), try SitePosition.decode(from: &reader))
        var entries: [FeedEntry] = []
        for _ in 0..<(try reader.count(itemBytes: 1)) { entries.append(FeedEntry(bytes: try reader.string())) }
        return FeedSegment(after: after, through: through, entries: entries, stages: try .decode(from: &reader))
    }

    private init(after: SitePosition, through: SitePosition, entries: [FeedEntry], stages: [SiteStage]) {
        (self.after, self.through, self.entries, self.stages) = (after, through, entries, stages)
    }
}
