/// The feed row of one revision, as it travels. Nothing in it is believed until `follows` has said so.
package struct TrailRecord: Sendable, Hashable {
    package var revision: UInt64
    package var row: Bytes

    /// The revision, and the chain hash that the row states.
    package var position: SitePosition {
        SitePosition(revision: revision, hash: Digest(row.dropFirst().prefix(Digest.byteCount)) ?? .zero)
    }

    /// Whether this is the next revision after a position, and has the hash that it states.
    func follows(_ before: SitePosition, _ digest: (UnsafeRawBufferPointer) -> Digest) -> Bool {
        guard revision > before.revision, let record = try? FeedRecord(decoding: Array(row)),
            revision - 1 == before.revision || record.leapsFrom == before.revision
        else { return false }
        var hashed = before.hash.bytes
        hashed.appendLittleEndian(revision)
        hashed.append(contentsOf: row.dropFirst(1 + Digest.byteCount))
        return hashed.withUnsafeBytes(digest) == record.hash
    }

    /// What the record says. Users' keys are those that were put, and the selectors of deletions.
    package func content() throws(DecodeError) -> (
        time: UInt64, provenance: Provenance?, keys: [(isPut: Bool, keys: KeySelector)]
    ) {
        let record = try FeedRecord(decoding: Array(row))
        let keys = record.effects.compactMap { effect -> (Bool, KeySelector)? in
            switch effect {
            case .put(.user, let key): (true, .key(key))
            case .delete(.user, let keys): (false, keys)
            default: nil
            }
        }
        return (record.time, Provenance(inRecord: record.provenance), keys)
    }
}

/// Records in ascending order.
package struct TrailPage: Sendable, Hashable {
    /// The record before the first one; the base of the trail if there is no such record.
    package var before: SitePosition
    package var records: [TrailRecord]
}

/// Revisions that a seed has skipped. Their records are fetched afterwards, from the newest to the oldest, so that each
/// page can be checked against a hash that the site already has.
package struct TrailGap: Sendable, Hashable {
    /// Where the site stood before the seed.
    package var after: SitePosition
    /// The newest revision whose record is still to be checked.
    package var through: SitePosition
}

/// A standby's statement that its history had this hash at this revision.
package struct TrailSignature: Sendable, Hashable {
    package var site: SiteID
    package var epoch: UInt64
    package var position: SitePosition
    /// Milliseconds since 1970, by the standby's clock.
    package var time: UInt64
    /// The public key of the node that led the standby (SPKI), and its ECDSA signature of `message`. Both are DER.
    package var key: Bytes = []
    package var signature: Bytes = []

    /// What is signed. The first words keep it apart from everything else that a node's key signs.
    package var message: [UInt8] {
        var writer = ByteWriter(Array("holdfast audit trail 1\n".utf8))
        encodeStatement(into: &writer)
        return writer.bytes
    }

    fileprivate func encodeStatement(into writer: inout ByteWriter) {
        writer.identifier(site)
        writer.varint(epoch)
        position.encode(into: &writer)
        writer.varint(time)
    }
}

extension TrailPage: Coded {
    package static var codedName: String { "page of the audit trail" }

    package func encode(into writer: inout ByteWriter) {
        before.encode(into: &writer)
        writer.varint(records.count)
        for record in records {
            writer.varint(record.revision)
            writer.string(record.row)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> TrailPage {
        var page = TrailPage(before: try .decode(from: &reader), records: [])
        let count = try reader.count(itemBytes: 2)
        let bytesMax = count > 1 ? 2 * AuditLimits.pageBytesMax : Limits.envelopeBytesMax
        guard count <= AuditLimits.pageRecordsMax, reader.remaining <= bytesMax else { throw .invalid(what: codedName) }
        for _ in 0..<count { page.records.append(TrailRecord(revision: try reader.varint(), row: try reader.string())) }
        return page
    }
}

extension TrailGap: Coded {
    package static var codedName: String { "gap in the audit trail" }

    package func encode(into writer: inout ByteWriter) {
        after.encode(into: &writer)
        through.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> TrailGap {
        TrailGap(after: try .decode(from: &reader), through: try .decode(from: &reader))
    }
}

extension TrailSignature: Coded {
    package static var codedName: String { "signature of the audit trail" }

    package func encode(into writer: inout ByteWriter) {
        encodeStatement(into: &writer)
        writer.string(key)
        writer.string(signature)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> TrailSignature {
        let found = TrailSignature(
            site: try reader.identifier(), epoch: try reader.varint(), position: try .decode(from: &reader),
            time: try reader.varint(), key: try reader.string(), signature: try reader.string())
        guard max(found.key.count, found.signature.count) <= AuditLimits.signatureBytesMax else {
            throw .invalid(what: codedName)
        }
        return found
    }
}
