internal import CHoldfast
internal import Glibc
internal import ReplicaCore

/// A private key that signs certificates. It writes every name itself, and takes only the public key from who asks.
package struct Signer: Sendable {
    private let key: PrivateKey
    private let name: Digest

    /// From 1970 to the date that means "no end" (RFC 5280, 4.1.2.5), so that no clock matters.
    package static let always: ClosedRange<Int64> = 0...253_402_300_799
    /// A node has up to six of its own, and 16 from its operator.
    private static let hostsMax = 22

    /// Signs as an authority.
    package init(authority key: PrivateKey) {
        self.key = key
        name = key.publicKey.fingerprint
    }

    /// Signs as the owner of a certificate.
    package init(_ key: PrivateKey, as certificate: Certificate) {
        self.key = key
        name = certificate.subject
    }

    /// Makes a certificate.
    ///
    /// - Parameter hosts: names and IP addresses for HTTPS clients. What is neither is left out.
    package func certify(
        _ subject: PublicKey, as role: Certificate.Role, hosts: [String] = [], validity: ClosedRange<Int64> = always
    ) throws(CertificateError) -> Certificate {
        // A deputy has another name under each authority. Otherwise a removed member could reach the new authority
        // through what that deputy signed under the old one.
        let isAuthority = role == .authority || role.epoch != nil
        let subjectName = isAuthority ? subject.fingerprint : Digest(hashing: subject.der + name.bytes)
        let names = ["URI:" + role.uri] + hosts.compactMap(Self.alternativeName).prefix(Self.hostsMax)
        var der = [UInt8](repeating: 0, count: Certificate.bytesMax)
        let count = chf_certificate_make(
            subject.point, subjectName.hex, name.hex, names.joined(separator: ","), role.maySign ? 1 : 0,
            validity.lowerBound, validity.upperBound, key.secret, &der, Certificate.bytesMax)
        guard let certificate = Certificate(der: Array(der[..<count])) else { throw CertificateError() }
        return certificate
    }

    /// How a certificate has a host; nil if it is neither an IP address nor a name, which may begin with `*.`.
    package static func alternativeName(_ host: String) -> String? {
        let rest = host.trimmingPrefix("*.")
        guard !rest.isEmpty, host.utf8.count <= 253,
            rest.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || ".-_:".contains($0)) })
        else { return nil }
        var address = in6_addr()
        if inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1 { return "IP:" + host }
        return host.contains(":") ? nil : "DNS:" + host
    }
}

/// libcrypto could not make a certificate.
package struct CertificateError: Error, CustomStringConvertible {
    package var description: String { "libcrypto could not make a certificate. Check this machine's OpenSSL settings." }
}
