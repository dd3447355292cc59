package import ReplicaCore

/// The certificates that a node shows: its own first, and then those that lead from it to authorities.
///
/// ```
/// node ◀─ deputy ◀─ authority 2 ◀─ a deputy ◀─ authority 1          "◀─" is "signed by"
///                   authority 2 of a standby ◀─ a deputy of the primary ◀─ the primary's authority
/// ```
package struct CertificateChain: Sendable {
    package let first: Certificate
    package let others: [Certificate]

    /// 64 for each of two sites.
    package static let countMax = 128

    /// Nil if there are no certificates or too many, or if one cannot be read.
    package init?(_ der: some Collection<[UInt8]>) {
        guard der.count <= Self.countMax else { return nil }
        var all: [Certificate] = []
        var seen: Set<[UInt8]> = []
        // A stranger can repeat a true certificate, and each copy would cost a check.
        for bytes in der where seen.insert(bytes).inserted {
            guard let certificate = Certificate(der: bytes) else { return nil }
            all.append(certificate)
        }
        guard let first = all.first else { return nil }
        self.first = first
        others = Array(all.dropFirst())
    }

    /// The node ID in the first certificate; nil unless that is a node's TLS certificate.
    package var node: UInt64? { if case .node(let node) = first.role { node } else { nil } }

    /// Whether this is a node of the cluster with that authority, or of its other site. Only then may it see a token.
    ///
    /// - Parameter seconds: the time since 1970; nil if dates do not matter. Only the end of a certificate counts,
    ///   so a clock that is behind locks nobody out.
    package func leads(to authority: Digest, at seconds: Int64?) -> Bool {
        node != nil && path(to: authority, at: seconds, mayCross: true) != nil
    }

    /// The certificates from the first one up to the one that the authority has signed; nil if there is no such path
    /// within one site.
    package func path(to authority: Digest, at seconds: Int64? = nil) -> [Certificate]? {
        path(to: authority, at: seconds, mayCross: false)
    }

    /// Goes down from the authority, and checks each signature once at most. A path may go on to the standby of a
    /// later primary, but only with rising epochs. Otherwise it could come back to an earlier authority, which trusts
    /// removed members.
    private func path(to authority: Digest, at seconds: Int64?, mayCross: Bool) -> [Certificate]? {
        guard let root = others.first(where: { $0.key.fingerprint == authority }) else { return nil }
        var unchecked = Dictionary(grouping: [first] + others, by: \.issuer)
        var signers = [(name: authority, key: root.key, path: [Certificate]())]
        while !signers.isEmpty {
            let signer = signers.removeFirst()
            for certificate in unchecked.removeValue(forKey: signer.name) ?? [] {
                let path = [certificate] + signer.path
                let before = signer.path.lazy.compactMap(\.role.epoch).first ?? 0
                guard seconds ?? 0 <= certificate.validity.upperBound,
                    certificate.role.epoch.map({ mayCross && $0 > before }) ?? true
                else { continue }
                // No honest node shows a forged certificate, and each check costs time.
                guard certificate.isSigned(by: signer.key) else { return nil }
                if certificate == first { return path }
                if certificate.role.maySign { signers.append((certificate.subject, certificate.key, path)) }
            }
        }
        return nil
    }
}
