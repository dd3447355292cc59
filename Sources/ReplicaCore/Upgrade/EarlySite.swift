/// The part that a cluster of the early release had in a pair of sites, as far as it decides what the rest of its log
/// does. Its row exists from the conversion until the first entry of a later release; the pair ends with it.
///
/// The old chain hashes are gone, so positions are compared by their revisions alone.
struct EarlySite: Sendable {
    /// What a command asks of the rest of the store.
    enum Consequence {
        case nothing, endSessionsAndUploads, beginEpoch
    }

    static let key: [UInt8] = [UInt8(ascii: "m"), 120]

    var role = SiteRecord.Role.alone
    var epoch: UInt64 = 0
    /// The highest epoch heard of.
    var seen: UInt64 = 0
    var beginsOddEpochs = true
    /// These three are zero for none.
    var peer = Identifier.zero
    var switchover = Identifier.zero
    var token = Digest.zero
    var tokenExpires: UInt64 = 0
    var rewoundIndex: UInt64 = 0

    var isWritable: Bool { role == .alone || (role == .primary && switchover == .zero && seen == epoch) }

    /// Carries out the command with this tag, or does nothing if the early release refused it.
    ///
    /// - Parameter hasUploads: a cluster with open uploads could not become a standby.
    mutating func take(
        _ tag: UInt8, _ reader: inout ByteReader, revision: UInt64, own: Lineage, time: UInt64, hasUploads: Bool
    ) throws -> Consequence {
        switch tag {
        case 1 where isWritable:  // enroll
            if role == .alone { (role, epoch, seen, beginsOddEpochs) = (.primary, 1, max(seen, 1), true) }
            (token, tokenExpires) = (try reader.digest(), try reader.varint())
        case 2 where role == .primary && isWritable:  // admit
            let (shown, site) = (try reader.digest(), try Self.peer(&reader))
            if shown == token, time <= tokenExpires, site != own { (token, peer) = (.zero, site) }
        case 3 where role != .primary && !(role == .alone && hasUploads):  // follow
            let (site, _, new) = (try Self.peer(&reader), try reader.identifier(), try reader.varint())
            guard site != own, new > epoch, new >= seen, try reader.varint() == revision,
                role == .alone ? revision == 0 : (new % 2 == 1) != beginsOddEpochs
            else { break }
            (beginsOddEpochs, peer, token) = (new % 2 == 0, site, .zero)
            begin(new, as: .standby)
            return .endSessionsAndUploads
        case 7 where role == .primary && isWritable && peer != .zero:  // freeze
            switchover = try reader.identifier()
        case 8 where role == .primary:  // unfreeze
            if try reader.identifier() == switchover { switchover = .zero }
        case 9 where role == .primary && seen == epoch && switchover != .zero:  // grant
            guard try reader.identifier() == switchover, try reader.varint() == revision else { break }
            (role, seen) = (.fenced, nextEpoch(odd: !beginsOddEpochs))
        case 10 where role == .standby:  // promote
            let grant = try SiteGrant.decode(from: &reader)
            guard grant.site == own, grant.epoch > epoch, grant.epoch >= seen,
                (grant.epoch % 2 == 1) == beginsOddEpochs, grant.position.revision == revision
            else { break }
            begin(grant.epoch, as: .primary)
            return .beginEpoch
        case 11 where role == .standby || role == .fenced:  // force
            guard try reader.varint() == seen else { break }
            begin(nextEpoch(odd: beginsOddEpochs), as: .primary)
            return .beginEpoch
        case 12:  // fence
            let (heard, site) = (try reader.varint(), try reader.identifier())
            seen = max(seen, heard)
            if role == .primary, seen > epoch || (heard == epoch && site != own) {
                (role, switchover) = (.fenced, .zero)
            }
        default: break
        }
        return .nothing
    }

    private func nextEpoch(odd: Bool) -> UInt64 { seen + ((seen % 2 == 1) == odd ? 2 : 1) }

    private mutating func begin(_ new: UInt64, as role: SiteRecord.Role) {
        (self.role, epoch, seen, switchover) = (role, new, max(seen, new), .zero)
    }

    private static func peer(_ reader: inout ByteReader) throws -> Identifier {
        let site = try reader.identifier()
        for _ in 0..<(try reader.count(itemBytes: 1)) { _ = try reader.text() }
        return site
    }
}

extension EarlySite {
    /// Reads the site record of the early release.
    init(early reader: inout ByteReader) throws {
        (role, epoch, seen) = (try reader.role(), try reader.varint(), try reader.varint())
        beginsOddEpochs = try reader.bool()
        _ = try reader.identifier()
        if try reader.bool() { peer = try Self.peer(&reader) }
        if try reader.bool() {
            switchover = try reader.identifier()
            _ = (try reader.varint(), try reader.optional(SiteGrant.self))
        }
        if try reader.bool() { (token, tokenExpires) = (try reader.digest(), try reader.varint()) }
        rewoundIndex = try reader.varint()
        _ = reader.rest()
    }
}

extension EarlySite: Coded {
    static var codedName: String { "site before the upgrade" }

    func encode(into writer: inout ByteWriter) {
        writer.byte(role.rawValue)
        for number in [epoch, seen, tokenExpires, rewoundIndex] { writer.varint(number) }
        writer.bool(beginsOddEpochs)
        writer.identifier(peer)
        writer.identifier(switchover)
        writer.digest(token)
    }

    static func decode(from reader: inout ByteReader) throws(DecodeError) -> EarlySite {
        var site = EarlySite()
        (site.role, site.epoch, site.seen) = (try reader.role(), try reader.varint(), try reader.varint())
        (site.tokenExpires, site.rewoundIndex) = (try reader.varint(), try reader.varint())
        site.beginsOddEpochs = try reader.bool()
        (site.peer, site.switchover, site.token) = (
            try reader.identifier(), try reader.identifier(), try reader.digest()
        )
        return site
    }
}
