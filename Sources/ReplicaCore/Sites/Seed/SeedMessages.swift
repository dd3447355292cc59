/// The primary's state at one revision, to which a seed brings a standby.
package struct SeedTarget: Coded, Sendable, Hashable {
    package static var codedName: String { "target of a seed" }

    package var position: SitePosition
    /// The primary's feed row of it.
    package var feedRow: Bytes

    /// The target at a revision; nil where the feed does not have it (any more).
    package init?<Rows: RowReader & ~Copyable>(at revision: UInt64, rows: borrowing Rows) throws(RowError) {
        guard let row = try FeedReader.row(of: revision, rows: rows) else { return nil }
        position = SitePosition(revision: revision, hash: row.hash)
        feedRow = row.bytes
    }

    private init(position: SitePosition, feedRow: Bytes) {
        self.position = position
        self.feedRow = feedRow
    }

    package func encode(into writer: inout ByteWriter) {
        position.encode(into: &writer)
        writer.string(feedRow)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> SeedTarget {
        SeedTarget(position: try SitePosition.decode(from: &reader), feedRow: try reader.string())
    }
}

/// Asks which rows of the primary, as of one revision, differ from those of the standby. The ranges follow each other.
package struct SeedRowsRequest: Coded, Sendable, Hashable {
    package static var codedName: String { "request for rows" }

    package var epoch: UInt64
    /// As of there, in the history that this chain hash ends.
    package var target: SitePosition
    /// Where the first range begins.
    package var from: Bytes
    package var leaves: [SeedLeaf]

    /// Asks about the next ranges of a seed, as this site's rows have them.
    package init<Rows: RowReader & ~Copyable, Hash: HashFunction>(
        of seed: SeedRecord, limit: Int = Limits.seedLeavesMax, keysMax: Int = Limits.seedLeafKeysMax,
        rows: borrowing Rows, hash: Hash.Type
    ) throws(RowError) {
        epoch = seed.epoch
        target = seed.target
        from = seed.next
        leaves = try SeedReader.leaves(
            from: seed.next, through: target.revision, limit: limit, keysMax: keysMax, rows: rows, hash: hash)
    }

    private init(epoch: UInt64, target: SitePosition, from: Bytes) {
        self.epoch = epoch
        self.target = target
        self.from = from
        leaves = []
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(epoch)
        target.encode(into: &writer)
        writer.string(from)
        leaves.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> SeedRowsRequest {
        var request = SeedRowsRequest(
            epoch: try reader.varint(), target: try SitePosition.decode(from: &reader), from: try reader.string())
        request.leaves = try .decode(from: &reader)
        guard request.leaves.count <= Limits.seedLeavesMax else { throw .invalid(what: "number of ranges") }
        // Bounds of other kinds would select other rows, and those would look damaged.
        let bounds = request.leaves.map(\.below) + (request.from == SeedRecord.start ? [] : [request.from])
        guard bounds.allSatisfy(RowKey.isBound) else { throw .invalid(what: "range of keys") }
        return request
    }
}

/// The answer of a node of the primary to a `SeedRowsRequest`.
package enum SeedAnswer: Sendable, Hashable {
    /// None where this node has not come so far: the standby asks again.
    case offers([SeedOffer])
    /// The standby follows another epoch than this site's, or this site is no primary.
    case notOfThisEpoch
    /// History as of that position may be gone, or was never made here: the standby needs a later target.
    case noLongerKept

    package init<Rows: RowReader & ~Copyable, Hash: HashFunction>(
        to request: SeedRowsRequest, bytesMax: Int = Limits.seedOffersBytesMax,
        leafBytesMax: Int = Limits.seedLeafBytesMax, rows: borrowing Rows, hash: Hash.Type
    ) throws(RowError) {
        let view = try SiteView(loading: rows)
        let record = view.record
        guard record.role == .primary, record.epoch == request.epoch, record.seen == request.epoch else {
            self = .notOfThisEpoch
            return
        }
        let target = request.target
        guard target.revision <= view.state.revision else {
            self = .offers([])
            return
        }
        // A primary that was set back may have made that revision again, and another one.
        guard view.state.siteFloor <= target.revision,
            try FeedReader.hash(after: target.revision, rows: rows) == target.hash
        else {
            self = .noLongerKept
            return
        }
        self = .offers(
            try SeedReader.offers(
                on: request.leaves, from: request.from, through: target.revision, bytesMax: bytesMax,
                leafBytesMax: leafBytesMax, rows: rows, hash: hash))
    }
}

/// What the leader of a standby does next about a seed. Only replicated state decides, so any leader can go
/// on where another one stopped.
package enum SeedMove: Sendable, Hashable {
    /// Asks the primary for a target.
    case begin
    /// Compares the next ranges with the primary's.
    case fill(SeedRecord)
    /// Makes what is staged visible.
    case end(SeedRecord)
    /// Removes what was staged and given up.
    case clear(SeedRecord)

    package init(at view: SiteView) {
        guard let seed = view.seed else {
            self = .begin
            return
        }
        self = seed.isGivenUp(by: view.record) ? .clear(seed) : seed.isFilled ? .end(seed) : .fill(seed)
    }
}

extension SiteLink {
    /// Whether a standby begins a seed, or goes on with it, after this answer of its primary. In the same epoch, the
    /// primary has shipped everything that the standby has, so the two histories do not differ.
    package static func seeds(on answer: SiteAnswer, at view: SiteView) -> Bool {
        let (record, other) = (view.record, answer.report)
        return record.role == .standby && other.role == .primary && other.site == record.peer?.site
            && other.epoch == record.epoch && record.seen == record.epoch && other.seen == other.epoch
            && (answer.relation == .belowFloor || view.seed != nil)
    }
}
