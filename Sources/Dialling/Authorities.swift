internal import Glibc
package import NIOSSL

/// The certificate authorities that this process trusts for a web server. Making them reads files, so it may block.
package struct Authorities: Sendable {
    /// Where NIOSSL looks for the system's authorities on Debian and on Fedora.
    private static let systemFiles = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"]

    let context: NIOSSLContext
    /// Whether the system's authorities are wanted, and it has none.
    let isEmpty: Bool

    package init(_ certificates: [NIOSSLCertificate], andSystem: Bool) throws {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        configuration.certificateVerification = .fullVerification
        configuration.shutdownTimeout = .seconds(1)
        let hasFile = Self.systemFiles.contains { access($0, R_OK) == 0 }
        // NIOSSL makes no context for a system without any of its places.
        if !andSystem || !hasFile && access("/etc/ssl/certs", R_OK) != 0 {
            configuration.trustRoots = .certificates(certificates)
        } else if !certificates.isEmpty {
            configuration.additionalTrustRoots = [.certificates(certificates)]
        }
        isEmpty = andSystem && !hasFile && certificates.isEmpty
        context = try NIOSSLContext(configuration: configuration)
    }

    /// Those of the system, and those of a PEM file.
    package init(adding path: String?) throws {
        try self.init(path.map(NIOSSLCertificate.fromPEMFile) ?? [], andSystem: true)
    }
}
