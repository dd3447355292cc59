internal import Primitives

/// The object by which a running cluster says what it may need of the bucket. Its leader rewrites it regularly.
package struct BucketHold: Sendable, Hashable {
    static let folder = "holds/"

    /// New each time, and 0 if the hold cannot be read. See `HoldRenewal`.
    var token: UInt64 = 0
    /// How often the holder rewrites it, and its grace period.
    var intervalMilliseconds: UInt64 = 0
    var graceMilliseconds: UInt64 = 0
    /// The holder's era, if it believes that it is the owner. It may then come to rely on any object of that era.
    var era: UInt64 = 0
    /// True if the two lists would be too long. It also stands for a hold that cannot be read.
    var needsEverything = true
    /// The keys of its versions that have a record, and the tags of its other chunks.
    var versions: [UInt64] = []
    var chunks: [UInt64] = []
    /// False for a hold that the bucket lists but does not return. Its cluster may run, so it never expires.
    var isReadable = true

    /// A running holder has rewritten it within this time.
    var silenceMilliseconds: UInt64 { 3 * min(intervalMilliseconds, 60_000) + 2_000 }

    package static func label(_ id: UInt64) -> String { Hex.encode(word: id) }
    static func name(_ id: UInt64) -> String { folder + label(id) }

    /// What the operator must know about a hold that cannot be read.
    package static func warning(unreadable id: UInt64) -> String {
        "The leader cannot read \(name(id)) in the bucket, so it deletes nothing there. If no other cluster uses the "
            + "bucket, delete that object."
    }
}

extension BucketHold: Coded {
    package static var codedName: String { "hold" }

    package func encode(into writer: inout ByteWriter) {
        for number in [token, intervalMilliseconds, graceMilliseconds, era] { writer.varint(number) }
        writer.bool(needsEverything)
        writer.numbers(versions)
        writer.numbers(chunks)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> BucketHold {
        BucketHold(
            token: try reader.varint(), intervalMilliseconds: try reader.varint(),
            graceMilliseconds: try reader.varint(), era: try reader.varint(), needsEverything: try reader.bool(),
            versions: try reader.numbers(), chunks: try reader.numbers())
    }
}

/// Counts time for `BucketLedger.clock`. It runs no faster than the node's uptime, and no faster than the server's clock.
struct GraceClock {
    private var last: (uptime: UInt64, server: UInt64?)?
    /// The server's time that is not counted yet. Its clock shows whole seconds.
    private var credit: UInt64 = 0

    /// The milliseconds since the last call. A longer gap than `stepMax` was an outage or a jump.
    mutating func step(uptime: UInt64, server: UInt64?, stepMax: UInt64) -> UInt64 {
        guard let last = exchange(&last, with: (uptime, server)) else { return 0 }
        var step = min(max(uptime, last.uptime) - last.uptime, stepMax)
        if let server, let before = last.server {
            credit = min(credit + (max(server, before) - before), stepMax + 1_000)
            step = min(step, credit)
            credit -= step
        }
        return step
    }
}
