/// What a site keeps about other sites besides the keys of its peer: who has signed for it, and whom it has replaced.
package struct SiteTrust: Sendable, Hashable {
    /// What the peer signed when it last was the primary.
    package internal(set) var voucher: SiteVoucher?
    /// The certificates that earlier primaries signed, newest first. The tokens of those sites outlive them.
    package internal(set) var inherited: [[UInt8]] = []
    /// The sites that an operator has replaced, newest first. Such a site may still take writes, so it must be able to
    /// learn that it was replaced.
    package internal(set) var replaced: [SitePeer] = []
    /// The log index at which a node of another site last lost this site's trust; 0 for never. That node has a voucher,
    /// so later tokens need a newer authority.
    package internal(set) var withdrawnIndex: UInt64 = 0

    /// What the nodes of this site send behind their own certificates, as DER.
    package var certificates: [[UInt8]] {
        Array(((voucher?.certificates ?? []) + inherited).prefix(Limits.siteCertificatesMax))
    }

    /// The command at a log index has changed the peer.
    mutating func peerChanged(from old: SitePeer, to new: SitePeer, at index: UInt64) {
        if old.site != new.site {
            inherited = certificates
            voucher = nil
            replaced = Array(([old] + replaced).filter { $0.site != new.site }.prefix(Limits.sitesReplacedMax))
        }
        if !old.keys.members.allSatisfy(new.keys.members.contains) { withdrawnIndex = index }
    }
}

/// The primary's signature on the standby's authority. A client that has only a token of the primary recognises the
/// nodes of the standby by it. It gives these nodes no right at the primary.
package struct SiteVoucher: Sendable, Hashable {
    /// The authority of the standby that was signed.
    package var subject: Digest
    /// The newest authority of the primary that the certificates lead to.
    package var issuer: Digest
    /// As DER.
    package var certificates: [[UInt8]]

    package init(subject: Digest, issuer: Digest, certificates: [[UInt8]]) {
        self.subject = subject
        self.issuer = issuer
        self.certificates = certificates
    }

    /// Why no node could send these certificates, if so.
    var refusal: Refusal? {
        let fits =
            certificates.count <= Limits.siteCertificatesMax
            && certificates.allSatisfy { $0.count <= Limits.siteCertificateBytesMax }
        return fits ? nil : Refusal(.invalidArgument, "The primary sent too many certificates, or too long ones.")
    }
}

extension SiteTrust: Coded {
    package static var codedName: String { "trust of a site" }

    package func encode(into writer: inout ByteWriter) {
        writer.optional(voucher)
        writer.certificateList(inherited)
        replaced.encode(into: &writer)
        writer.varint(withdrawnIndex)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> SiteTrust {
        SiteTrust(
            voucher: try reader.optional(SiteVoucher.self), inherited: try reader.certificateList(),
            replaced: try .decode(from: &reader), withdrawnIndex: try reader.varint())
    }
}

extension SiteVoucher: Coded {
    package static var codedName: String { "voucher" }

    package func encode(into writer: inout ByteWriter) {
        writer.digest(subject)
        writer.digest(issuer)
        writer.certificateList(certificates)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> SiteVoucher {
        SiteVoucher(
            subject: try reader.digest(), issuer: try reader.digest(), certificates: try reader.certificateList())
    }
}

extension ByteWriter {
    mutating func certificateList(_ certificates: [[UInt8]]) {
        varint(certificates.count)
        for certificate in certificates { string(certificate[...]) }
    }
}

extension ByteReader {
    mutating func certificateList() throws(DecodeError) -> [[UInt8]] {
        var certificates: [[UInt8]] = []
        for _ in 0..<(try count(itemBytes: 1)) { certificates.append(Array(try string())) }
        return certificates
    }
}
