internal import CHoldfast
package import ReplicaCore

/// An X.509 certificate of a cluster. Reading one checks no signature: see `CertificateChain`.
package struct Certificate: Sendable, Hashable {
    /// What the key is for. It stands in the certificate as a URI, such as `holdfast:node:3`.
    package enum Role: Sendable, Hashable {
        /// The key that tokens name. It signs deputies.
        case authority
        /// A member's own key. It signs the member's TLS keys, new members, and the next authority.
        case deputy(UInt64)
        /// The key that a member uses for TLS. It signs no certificates.
        case node(UInt64)
        /// The authority of the other site, as the primary of an epoch has signed it.
        case otherSite(epoch: UInt64)
    }

    package let der: [UInt8]
    package let key: PublicKey
    package let role: Role
    /// The name that stands as `issuer` in what this key signs.
    package let subject: Digest
    package let issuer: Digest
    /// In seconds since 1970.
    package let validity: ClosedRange<Int64>
    private let digest: [UInt8]
    private let signature: [UInt8]

    /// Room for eight long host names.
    static let bytesMax = 4_096

    /// Nil for anything but a certificate in the form that `Signer` makes.
    package init?(der: [UInt8]) {
        func text(_ field: UnsafeRawBufferPointer) -> String {
            String(decoding: field.prefix { $0 != 0 }, as: UTF8.self)
        }
        var read = chf_certificate()
        guard der.count <= Self.bytesMax, chf_certificate_read(der, der.count, &read) == 1, read.from <= read.until,
            let role = Role(uri: withUnsafeBytes(of: read.uri, text)),
            let subject = Digest(hex: withUnsafeBytes(of: read.subject, text)),
            let issuer = Digest(hex: withUnsafeBytes(of: read.issuer, text))
        else { return nil }
        self.der = der
        self.role = role
        self.subject = subject
        self.issuer = issuer
        key = PublicKey(point: withUnsafeBytes(of: read.point) { Array($0) })
        validity = read.from...read.until
        digest = withUnsafeBytes(of: read.digest) { Array($0) }
        signature = withUnsafeBytes(of: read.signature) { Array($0.prefix(read.signature_count)) }
    }

    /// Whether the owner of that key has signed the certificate.
    package func isSigned(by key: PublicKey) -> Bool {
        chf_key_verify(key.point, digest, signature, signature.count) == 1
    }

    /// The certificate as other programs read it (RFC 7468).
    package var pem: String {
        let count = (der.count + 2) / 3 * 4
        var text = [UInt8](repeating: 0, count: count + 1)
        chf_certificate_text(der, der.count, &text)
        let lines = stride(from: 0, to: count, by: 64).map {
            String(decoding: text[$0..<min($0 + 64, count)], as: UTF8.self)
        }
        return "-----BEGIN CERTIFICATE-----\n\(lines.joined(separator: "\n"))\n-----END CERTIFICATE-----\n"
    }
}

extension Certificate.Role {
    var maySign: Bool { if case .node = self { false } else { true } }

    /// Nil unless the certificate leads to another site.
    var epoch: UInt64? { if case .otherSite(let epoch) = self { epoch } else { nil } }

    var uri: String {
        switch self {
        case .authority: "holdfast:authority"
        case .deputy(let node): "holdfast:deputy:\(node)"
        case .node(let node): "holdfast:node:\(node)"
        case .otherSite(let epoch): "holdfast:other-site:\(epoch)"
        }
    }

    fileprivate init?(uri: String) {
        let number = uri.split(separator: ":").last.flatMap { UInt64($0) } ?? 0
        let roles: [Self] = [.authority, .deputy(number), .node(number), .otherSite(epoch: number)]
        guard let role = roles.first(where: { $0.uri == uri }) else { return nil }
        self = role
    }
}
