/// What changes the `BucketRecord` and its rows. `Command.bucket` says which bucket it is about.
package enum BucketCommand: Sendable, Hashable {
    /// Names the bucket, or replaces its address and secrets. With a claim of a later era, the cluster owns it,
    /// and all objects so far count as inherited. It also ends a leaving.
    case set(url: String, secrets: Identifier, claim: BucketClaim?)
    /// The cluster with this claim has found that it is a copy, or that another one has taken over.
    case disown(claim: UInt64)
    /// Begins the next generation, before a listing.
    case raise
    /// The bucket has these objects. `batch` is the count of such commands so far, so none is applied twice.
    case stored(batch: UInt64, [BucketRow])
    /// The row of every chunk of this upload counted when the record had so many losses.
    case whole(UploadID, number: UInt64, losses: UInt64)
    /// Removes the rows of those chunks that nothing names.
    case forget([ChunkID])
    /// These objects are missing, damaged or archived.
    case doubt([BucketObject])
    /// A cache is full: store everything now. It has these chunks, whose objects are inherited.
    case hurry([ChunkID])
    case trouble(String)
    case listed
    /// The reading of all objects has come so far; zero at its end.
    case read(ChunkID)
    /// Ends storing and evicting. The nodes fetch everything.
    case leave
    /// These nodes have had everything on their disks since the leaving of this generation began.
    case close(generation: UInt64, nodes: [UInt64])
    /// The bucket has these inherited objects. A version needed them when the record had so many losses.
    case adopt(losses: UInt64, [BucketRow])
    /// Every inherited version was whole in this era, when the record had so many losses. Ends the adopting.
    case settle(era: UInt64, losses: UInt64)

    /// Any member may doubt and hurry.
    var author: Command.Author? {
        switch self {
        case .doubt, .hurry: nil
        default: .leader
        }
    }

    var access: Access {
        switch self {
        case .set, .leave: .everything
        default: .members
        }
    }

    var refusal: Refusal? {
        let fits =
            switch self {
            case .set(_, _, let claim): (1..<1 << 31).contains(claim?.era ?? 1)
            case .stored(_, let rows), .adopt(_, let rows): rows.count <= Limits.bucketBatchMax
            case .forget(let chunks), .hurry(let chunks): chunks.count <= Limits.bucketBatchMax
            case .doubt(let objects): objects.count <= Limits.bucketBatchMax
            default: true
            }
        return fits ? nil : Refusal(.invalidArgument, "A command about the bucket is beyond its limits.")
    }
}

extension BucketCommand: Coded {
    package static var codedName: String { "command about the bucket" }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ tag: UInt8, _ numbers: UInt64...) {
            writer.byte(tag)
            for number in numbers { writer.varint(number) }
        }
        switch self {
        case .set(let url, let secrets, let claim):
            begin(1, claim?.era ?? 0, claim?.random ?? 0)
            writer.text(url)
            writer.identifier(secrets)
        case .disown(let claim): begin(2, claim)
        case .raise: begin(3)
        case .stored(let batch, let rows):
            begin(4, batch)
            rows.encode(into: &writer)
        case .whole(let upload, let number, let losses):
            begin(5, number, losses)
            writer.identifier(upload)
        case .forget(let chunks):
            begin(6)
            chunks.encode(into: &writer)
        case .doubt(let objects):
            begin(7)
            objects.encode(into: &writer)
        case .hurry(let chunks):
            begin(8)
            chunks.encode(into: &writer)
        case .trouble(let text):
            begin(9)
            writer.text(text)
        case .listed: begin(10)
        case .read(let chunk):
            begin(11)
            writer.digest(chunk)
        case .leave: begin(12)
        case .close(let generation, let nodes):
            begin(13, generation, UInt64(nodes.count))
            for node in nodes { writer.varint(node) }
        case .adopt(let losses, let rows):
            begin(14, losses)
            rows.encode(into: &writer)
        case .settle(let era, let losses): begin(15, era, losses)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BucketCommand {
        switch try reader.byte() {
        case 1:
            let claim = BucketClaim(era: try reader.varint(), random: try reader.varint())
            return .set(url: try reader.text(), secrets: try reader.identifier(), claim: claim.era == 0 ? nil : claim)
        case 2: return .disown(claim: try reader.varint())
        case 3: return .raise
        case 4: return .stored(batch: try reader.varint(), try .decode(from: &reader))
        case 5:
            let (number, losses) = (try reader.varint(), try reader.varint())
            return .whole(try reader.identifier(), number: number, losses: losses)
        case 6: return .forget(try .decode(from: &reader))
        case 7: return .doubt(try .decode(from: &reader))
        case 8: return .hurry(try .decode(from: &reader))
        case 9: return .trouble(try reader.text())
        case 10: return .listed
        case 11: return .read(try reader.digest())
        case 12: return .leave
        case 13:
            let generation = try reader.varint()
            var nodes: [UInt64] = []
            for _ in 0..<(try reader.count(itemBytes: 1)) { nodes.append(try reader.varint()) }
            return .close(generation: generation, nodes: nodes)
        case 14: return .adopt(losses: try reader.varint(), try .decode(from: &reader))
        case 15: return .settle(era: try reader.varint(), losses: try reader.varint())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}
