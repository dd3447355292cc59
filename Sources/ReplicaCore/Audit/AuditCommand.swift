/// What a leader does to the audit trail of its own site. No client and no other site can send these commands.
package enum AuditCommand: Sendable, Hashable {
    /// Gives up the records and signatures through a revision.
    case expire(through: UInt64)
    /// Keeps signatures of this site or of the other one, in ascending order.
    case keep([TrailSignature])
    /// Fills the upper end of a gap. A page without records says that the other site's trail begins there.
    case fill(TrailPage)
    /// Stores how long the trail and other things are kept.
    case retain(KeptTimes)
}

extension AuditCommand: Coded {
    package static var codedName: String { "command about the audit trail" }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .expire(let revision):
            writer.byte(1)
            writer.varint(revision)
        case .keep(let signatures):
            writer.byte(2)
            signatures.encode(into: &writer)
        case .fill(let page):
            writer.byte(3)
            page.encode(into: &writer)
        case .retain(let times):
            writer.byte(4)
            times.encode(into: &writer)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AuditCommand {
        switch try reader.byte() {
        case 1: return .expire(through: try reader.varint())
        case 2: return .keep(try .decode(from: &reader))
        case 3: return .fill(try .decode(from: &reader))
        case 4: return .retain(try .decode(from: &reader))
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}
