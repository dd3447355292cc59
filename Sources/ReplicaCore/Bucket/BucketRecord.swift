/// What the members of one site agree on about the bucket that holds their chunks (`Docs/Design/Bucket.md`). It makes
/// no revision, so the other site has its own. It needs `FeatureVersion.fourth`.
package struct BucketRecord: Sendable, Hashable {
    /// Tells this bucket's rows and commands from those of an earlier one.
    package var number: UInt64
    package var url: String
    /// Names the key and the credentials, which are not in the log.
    package var secrets: Identifier
    /// The random part of this cluster's `BucketClaim`.
    package var claim: UInt64
    /// False in a copy, and after another cluster has taken the bucket over. Then this cluster only reads there.
    package var isOwn = true
    package var isLeaving = false
    /// The upper 32 bits are the era: the number of the cluster's claim. So no former owner ever reaches this number.
    package var generation: UInt64
    /// The members keep newer versions on their disks, even if inherited objects have the same chunks. No deletion
    /// depends on it.
    package var inheritedThrough: UInt64 = 0
    /// Only the commands of feature version 4 read this.
    var isAdopting = false

    /// Counts the batches of objects or records, the commands that took or doubted rows, and the calls to store at once.
    package var batches: UInt64 = 0
    package var losses: UInt64 = 0
    package var hurries: UInt64 = 0

    /// Sums over all rows.
    package var objects: UInt64 = 0
    package var rawBytes: UInt64 = 0
    package var storedBytes: UInt64 = 0
    package var doubted: UInt64 = 0

    /// Why the leader cannot store chunks; empty if it can.
    package var trouble = ""
    /// When the bucket was last listed, and last read to its end: milliseconds since 1970. While `listedAt` is 0, a
    /// listing is due, and nothing is evicted.
    package var listedAt: UInt64
    package var readAt: UInt64
    /// The chunk at which the reading of all objects goes on; zero if none is under way.
    package var readFrom = ChunkID.zero

    package var era: UInt64 { generation >> 32 }
    /// Whether the leader stores chunks there, and the nodes may drop theirs.
    package var takesChunks: Bool { isOwn && !isLeaving }
    /// Tells this leaving from every other one, also of an earlier bucket; nil unless the cluster is leaving.
    package var leaving: [UInt64]? { isLeaving ? [number, generation] : nil }
    /// The claim that the bucket should show.
    package var ownClaim: BucketClaim { BucketClaim(era: era, random: claim, progress: batches + losses) }

    /// Whether another owner has put the objects of a generation.
    package func hasInherited(_ generation: UInt64) -> Bool { !isOwn || generation >> 32 != era }

    mutating func disown(at revision: UInt64) {
        (isOwn, inheritedThrough, isAdopting, trouble) = (false, revision, true, "")
    }

    mutating func add(_ row: BucketRow) {
        objects += 1
        rawBytes += row.rawBytes
        storedBytes += row.storedBytes
        if row.isDoubted { doubted += 1 }
    }

    mutating func subtract(_ row: BucketRow) {
        objects -= min(objects, 1)
        rawBytes -= min(rawBytes, row.rawBytes)
        storedBytes -= min(storedBytes, row.storedBytes)
        if row.isDoubted { doubted -= min(doubted, 1) }
    }
}

/// An empty object whose name says which cluster may write to the bucket. The highest one counts.
package struct BucketClaim: Sendable, Hashable, Comparable {
    package var era: UInt64
    package var random: UInt64
    /// How much the cluster had changed. An old copy of its disks finds a number that it has not reached.
    package var progress: UInt64

    package init(era: UInt64, random: UInt64, progress: UInt64 = 0) {
        (self.era, self.random, self.progress) = (era, random, progress)
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.era, left.random, left.progress) < (right.era, right.random, right.progress)
    }
}

/// One attempt to store a chunk. No name is used twice, so a late deletion can only hit the object that it meant.
package struct BucketObject: Sendable, Hashable {
    package var chunk: ChunkID
    package var generation: UInt64
    package var random: UInt64

    package init(chunk: ChunkID, generation: UInt64, random: UInt64) {
        (self.chunk, self.generation, self.random) = (chunk, generation, random)
    }
}

/// Says that the bucket has a chunk: the leader has put this object, and has read it back.
package struct BucketRow: Sendable, Hashable {
    package var object: BucketObject
    package var rawBytes: UInt64
    package var storedBytes: UInt64
    /// The object was found missing, damaged or archived. The row keeps its name, because that may have been a lie.
    package var isDoubted = false

    package init(_ object: BucketObject, rawBytes: UInt64, storedBytes: UInt64) {
        (self.object, self.rawBytes, self.storedBytes) = (object, rawBytes, storedBytes)
    }
}

extension BucketRecord: Coded {
    package static var codedName: String { "record of the bucket" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(number)
        writer.text(url)
        writer.identifier(secrets)
        for number in [claim, generation, listedAt, readAt, inheritedThrough, batches, losses, hurries] {
            writer.varint(number)
        }
        for sum in [objects, rawBytes, storedBytes, doubted] { writer.varint(sum) }
        writer.bool(isOwn)
        writer.bool(isLeaving)
        writer.bool(isAdopting)
        writer.text(trouble)
        writer.digest(readFrom)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BucketRecord {
        var record = BucketRecord(
            number: try reader.varint(), url: try reader.text(), secrets: try reader.identifier(),
            claim: try reader.varint(), generation: try reader.varint(), listedAt: try reader.varint(),
            readAt: try reader.varint())
        (record.inheritedThrough, record.batches) = (try reader.varint(), try reader.varint())
        (record.losses, record.hurries) = (try reader.varint(), try reader.varint())
        (record.objects, record.rawBytes) = (try reader.varint(), try reader.varint())
        (record.storedBytes, record.doubted) = (try reader.varint(), try reader.varint())
        (record.isOwn, record.isLeaving) = (try reader.bool(), try reader.bool())
        record.isAdopting = try reader.bool()
        (record.trouble, record.readFrom) = (try reader.text(), try reader.digest())
        return record
    }
}

extension BucketObject: Coded {
    package static var codedName: String { "object in the bucket" }

    package func encode(into writer: inout ByteWriter) {
        writer.digest(chunk)
        writer.varint(generation)
        writer.fixed64(random)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BucketObject {
        BucketObject(chunk: try reader.digest(), generation: try reader.varint(), random: try reader.fixed64())
    }
}

extension BucketRow: Coded {
    package static var codedName: String { "chunk in the bucket" }

    package func encode(into writer: inout ByteWriter) {
        writer.digest(object.chunk)
        encodeValue(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BucketRow {
        try decodeValue(of: try reader.digest(), from: &reader)
    }

    /// Everything but the chunk, which stands in the row's key.
    func encodeValue(into writer: inout ByteWriter) {
        writer.varint(object.generation)
        writer.fixed64(object.random)
        writer.varint(rawBytes)
        writer.varint(storedBytes)
        writer.bool(isDoubted)
    }

    static func decodeValue(of chunk: ChunkID, from reader: inout ByteReader) throws(DecodeError) -> BucketRow {
        var row = BucketRow(
            BucketObject(chunk: chunk, generation: try reader.varint(), random: try reader.fixed64()),
            rawBytes: try reader.varint(), storedBytes: try reader.varint())
        guard max(row.rawBytes, row.storedBytes) <= UInt32.max else { throw .invalid(what: "size of an object") }
        row.isDoubted = try reader.bool()
        return row
    }
}
