/// What changes the `BucketRecord` and its rows. `Command.bucket` says which bucket it is about.
package enum BucketCommand: Sendable, Hashable {
    /// Names the bucket, or replaces its address and secrets. With a claim of a later era, the cluster owns it,
    /// and all objects so far count as inherited. It also ends a leaving.
    case set(url: String, secrets: Identifier, claim: BucketClaim?)
    /// The cluster with this claim has found that it is a copy, or that another one has taken over.
    case disown(claim: UInt64)
    /// The row of every chunk of this upload counted when the record had so many losses.
    case whole(UploadID, number: UInt64, losses: UInt64)
    /// Removes the rows of those chunks that nothing names. The owner marks their objects.
    case forget([ChunkID])
    /// These objects are missing, damaged or archived. Without any, it only makes a listing due.
    case doubt([BucketObject])
    /// A cache is full: store everything now. It has these chunks, whose objects are inherited.
    case hurry([ChunkID])
    case trouble(String)
    /// The reading of all objects has come so far; zero at its end.
    case read(ChunkID)
    /// Ends storing and evicting. The nodes fetch everything.
    case leave
    /// These nodes have had everything on their disks since the leaving of this generation began.
    case close(generation: UInt64, nodes: [UInt64])

    /// Names a bucket that this cluster only reads. `era` is that of its owner.
    case attach(url: String, secrets: Identifier, era: UInt64)
    /// Marks objects before the leader puts them, so that an abandoned put is known to be this cluster's.
    case intend([BucketObject])
    /// The leader has read these objects back. Each gets a row if its mark is still pending.
    case keep([BucketRow])
    /// These objects may no longer get a row.
    case abandon([BucketObject])
    /// These objects are deleted.
    case unmark([BucketObject])
    /// The bucket has these objects, for chunks whose rows are missing or doubted.
    case found([BucketRow])
    case hold(clock: UInt64, HoldRenewal)
    /// Publishes a version whose chunks the leader has found in the bucket.
    case revive(Publication, time: UInt64)
    /// Tells the audit trail of a purge, with what it names.
    case purge(String)
    /// A listing has ended that began after so many `BucketLedger.listingCalls`.
    case answer(listingCalls: UInt64)

    // The commands of feature version 4. A log may still have them. `listed` and `stored` serve until the upgrade ends.
    case listed
    case raise
    case stored(batch: UInt64, [BucketRow])
    case adopt(losses: UInt64, [BucketRow])
    case settle(era: UInt64, losses: UInt64)

    var featureVersion: UInt32 {
        switch self {
        case .attach, .intend, .keep, .abandon, .unmark, .found, .hold, .revive, .purge, .answer: FeatureVersion.fifth
        default: FeatureVersion.fourth
        }
    }

    /// Any member may doubt and hurry.
    var author: Command.Author? {
        switch self {
        case .doubt, .hurry: nil
        default: .leader
        }
    }

    var access: Access {
        switch self {
        case .set, .attach, .leave, .revive, .purge: .everything
        default: .members
        }
    }

    var refusal: Refusal? {
        let fits =
            switch self {
            case .set(_, _, let claim): (1..<1 << 31).contains(claim?.era ?? 1)
            case .attach(_, _, let era): era < 1 << 31
            case .hold(_, let renewal): max(renewal.tokens.count, renewal.others.count) <= Limits.holdsMax
            case .stored(_, let rows), .adopt(_, let rows), .keep(let rows), .found(let rows):
                rows.count <= Limits.bucketBatchMax
            case .forget(let chunks), .hurry(let chunks): chunks.count <= Limits.bucketBatchMax
            case .doubt(let objects), .intend(let objects), .abandon(let objects), .unmark(let objects):
                objects.count <= Limits.bucketBatchMax
            default: true
            }
        return fits ? nil : Refusal(.invalidArgument, "A command about the bucket is beyond its limits.")
    }
}

extension BucketCommand: Coded {
    package static var codedName: String { "command about the bucket" }

    package func encode(into writer: inout ByteWriter) {
        func write(_ tag: UInt8, _ numbers: UInt64..., then value: (any Coded)? = nil) {
            writer.byte(tag)
            for number in numbers { writer.varint(number) }
            value?.encode(into: &writer)
        }
        switch self {
        case .set(let url, let secrets, let claim):
            write(1, claim?.era ?? 0, claim?.random ?? 0)
            writer.text(url)
            writer.identifier(secrets)
        case .disown(let claim): write(2, claim)
        case .raise: write(3)
        case .stored(let batch, let rows): write(4, batch, then: rows)
        case .whole(let upload, let number, let losses):
            write(5, number, losses)
            writer.identifier(upload)
        case .forget(let chunks): write(6, then: chunks)
        case .doubt(let objects): write(7, then: objects)
        case .hurry(let chunks): write(8, then: chunks)
        case .trouble(let text):
            write(9)
            writer.text(text)
        case .listed: write(10)
        case .read(let chunk): write(11, then: chunk)
        case .leave: write(12)
        case .close(let generation, let nodes):
            write(13, generation)
            writer.numbers(nodes)
        case .adopt(let losses, let rows): write(14, losses, then: rows)
        case .settle(let era, let losses): write(15, era, losses)
        case .attach(let url, let secrets, let era):
            write(16)
            writer.text(url)
            writer.identifier(secrets)
            writer.varint(era)
        case .intend(let objects): write(17, then: objects)
        case .keep(let rows): write(18, then: rows)
        case .abandon(let objects): write(19, then: objects)
        case .unmark(let objects): write(20, then: objects)
        case .found(let rows): write(21, then: rows)
        case .hold(let clock, let renewal): write(22, clock, then: renewal)
        case .revive(let publication, let time): write(23, time, then: publication)
        case .purge(let names):
            write(24)
            writer.text(names)
        case .answer(let calls): write(25, calls)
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
        case 13: return .close(generation: try reader.varint(), nodes: try reader.numbers())
        case 14: return .adopt(losses: try reader.varint(), try .decode(from: &reader))
        case 15: return .settle(era: try reader.varint(), losses: try reader.varint())
        case 16: return .attach(url: try reader.text(), secrets: try reader.identifier(), era: try reader.varint())
        case 17: return .intend(try .decode(from: &reader))
        case 18: return .keep(try .decode(from: &reader))
        case 19: return .abandon(try .decode(from: &reader))
        case 20: return .unmark(try .decode(from: &reader))
        case 21: return .found(try .decode(from: &reader))
        case 22: return .hold(clock: try reader.varint(), try .decode(from: &reader))
        case 23:
            let time = try reader.varint()
            return .revive(try .decode(from: &reader), time: time)
        case 24: return .purge(try reader.text())
        case 25: return .answer(listingCalls: try reader.varint())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}
