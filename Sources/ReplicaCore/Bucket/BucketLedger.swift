/// What a site keeps in order to delete slowly: a clock, the sums of its marks, and the holds that it knows. It needs
/// `FeatureVersion.fifth`.
package struct BucketLedger: Sendable, Hashable {
    /// Milliseconds during which a leader has reached the bucket. No time of day enters it.
    package var clock: UInt64 = 0
    /// Sums over the marks of objects that had a row.
    package var markedObjects: UInt64 = 0
    package var markedBytes: UInt64 = 0
    /// Counts the calls for a listing. A listing answers only those that came before it began.
    var listingCalls: UInt64 = 0
    /// Some chunks whose objects were found bad since the last listing. The next listing samples their versions.
    var doubtedChunks: [ChunkID] = []
    package var renewal = HoldRenewal()

    package init() {}
}

/// What the leader tells the log before it writes its hold. So a hold is this cluster's only if the log has its token.
package struct HoldRenewal: Sendable, Hashable {
    /// Another cluster's hold.
    package struct Sighting: Sendable, Hashable {
        package var id: UInt64
        var token: UInt64
        /// The clock at which this token was first seen, and that at which a running cluster would have replaced it.
        var since: UInt64
        var silentAt: UInt64

        package var isReadable: Bool { silentAt != .max }

        package func isSilent(at clock: UInt64) -> Bool { clock >= silentAt }
    }

    /// The leader's term, and the ID of its hold.
    var term: UInt64 = 0
    var id: UInt64 = 0
    /// The tokens of this cluster that the bucket may show, the newest first.
    var tokens: [UInt64] = []
    package var others: [Sighting] = []

    /// A late put may show an old token again, so a hold that was another cluster's stays so.
    func isOwn(id: UInt64, hold: BucketHold) -> Bool {
        tokens.contains(hold.token) && !others.contains { $0.id == id && $0.token != 0 }
    }
}

/// Says that the owner may delete an object after the grace period.
package struct BucketMark: Sendable, Hashable {
    package var object: BucketObject
    /// 0 for a put that never got its row.
    var bytes: UInt64
    /// `BucketLedger.clock` when it was marked.
    var since: UInt64
    /// Whether the object may still get a row. Every put begins like this.
    var isPending: Bool
}

extension BucketRecord {
    package func ledger(in rows: borrowing some RowReader & ~Copyable) throws(RowError) -> BucketLedger {
        try rows.value(BucketLedger.self, at: RowKey.ledger(ofBucket: number)) ?? BucketLedger()
    }

    /// Marks belong to an era, so no copy and no successor acts on them.
    func markKey(_ object: BucketObject) -> [UInt8] { RowKey.marks(in: number, era: era) + object.encoded() }

    func mark(of object: BucketObject, in rows: borrowing some RowReader & ~Copyable) throws(RowError) -> BucketMark? {
        isOwn ? try rows.value(BucketMark.self, at: markKey(object)) : nil
    }

    /// The marks of the chunks from `first` through `last`: at least `limit` if there are so many, and all of a chunk.
    func marks(
        from first: ChunkID, through last: ChunkID = .last, limit: Int, in rows: borrowing some RowReader & ~Copyable
    ) throws(RowError) -> [BucketMark] {
        var marks: [BucketMark] = []
        let prefix = RowKey.marks(in: number, era: era)
        let below = last.successor.map { prefix + $0.encoded() } ?? RowKey.marks(in: number, era: era + 1)
        try rows.forEach(from: prefix + first.encoded(), below: below) { _, value throws(RowError) in
            let mark: BucketMark
            do throws(DecodeError) {
                mark = try BucketMark(decoding: Array(value))
            } catch {
                throw .corrupted("the mark of an object", error)
            }
            guard marks.count < limit || marks.last?.object.chunk == mark.object.chunk else { return false }
            marks.append(mark)
            return true
        }
        return marks
    }
}

extension BucketLedger: Coded {
    package static var codedName: String { "ledger of the bucket" }

    package func encode(into writer: inout ByteWriter) {
        for number in [clock, markedObjects, markedBytes, listingCalls] { writer.varint(number) }
        doubtedChunks.encode(into: &writer)
        renewal.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BucketLedger {
        var ledger = BucketLedger()
        (ledger.clock, ledger.markedObjects) = (try reader.varint(), try reader.varint())
        (ledger.markedBytes, ledger.listingCalls) = (try reader.varint(), try reader.varint())
        ledger.doubtedChunks = try .decode(from: &reader)
        ledger.renewal = try .decode(from: &reader)
        return ledger
    }
}

extension HoldRenewal: Coded {
    package static var codedName: String { "renewal of a hold" }

    package func encode(into writer: inout ByteWriter) {
        for number in [term, id] { writer.varint(number) }
        writer.numbers(tokens)
        writer.varint(others.count)
        for number in others.flatMap({ [$0.id, $0.token, $0.since, $0.silentAt] }) { writer.varint(number) }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> HoldRenewal {
        var renewal = HoldRenewal(
            term: try reader.varint(), id: try reader.varint(), tokens: try reader.numbers())
        for _ in 0..<(try reader.count(itemBytes: 4)) {
            renewal.others.append(
                Sighting(
                    id: try reader.varint(), token: try reader.varint(), since: try reader.varint(),
                    silentAt: try reader.varint()))
        }
        return renewal
    }
}

extension BucketMark: Coded {
    package static var codedName: String { "mark of an object" }

    package func encode(into writer: inout ByteWriter) {
        object.encode(into: &writer)
        for number in [bytes, since] { writer.varint(number) }
        writer.bool(isPending)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BucketMark {
        BucketMark(
            object: try .decode(from: &reader), bytes: try reader.varint(), since: try reader.varint(),
            isPending: try reader.bool())
    }
}
