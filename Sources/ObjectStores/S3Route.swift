internal import Glibc
internal import NIOSSL
internal import ReplicaCore
internal import Storage

/// How this process reaches the server of a bucket: whom it trusts, and which proxy it asks.
struct S3Route: Sendable {
    /// Where NIOSSL looks for the system's authorities on Debian and on Fedora.
    private static let systemFiles = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"]

    /// Nil for `http://`.
    let tls: NIOSSLContext?
    let proxy: HTTPProxy?
    /// Whether the system's authorities are wanted, and it has none.
    let lacksAuthorities: Bool

    /// Reads files, so it may block.
    init(to address: S3Address, in environment: S3Environment) throws(Refusal) {
        proxy = try HTTPProxy(for: address.origin, in: environment)
        guard address.origin.usesTLS else {
            (tls, lacksAuthorities) = (nil, false)
            return
        }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        configuration.certificateVerification = .fullVerification
        configuration.shutdownTimeout = .seconds(1)
        if let path = address.authorityPath {
            configuration.trustRoots = try .certificates(Self.certificates(in: path, namedBy: "ca= or AWS_CA_BUNDLE"))
            lacksAuthorities = false
        } else {
            var added: [NIOSSLCertificate] = []
            if let variable = environment.first("AWS_CA_BUNDLE", "SSL_CERT_FILE") {
                added = try Self.certificates(in: variable.value, namedBy: variable.name)
                configuration.additionalTrustRoots = [.certificates(added)]
            }
            let hasFile = Self.systemFiles.contains { access($0, R_OK) == 0 }
            // NIOSSL makes no context for a system without any of its places.
            if !hasFile, access("/etc/ssl/certs", R_OK) != 0 { configuration.trustRoots = .certificates([]) }
            lacksAuthorities = !hasFile && added.isEmpty
        }
        do {
            tls = try NIOSSLContext(configuration: configuration)
        } catch {
            let place = address.authorityPath ?? "the system"
            throw Refusal(.unavailable, "Cannot read the certificates of \(place). Name a PEM file with ca=PATH.")
        }
    }

    private static func certificates(in path: String, namedBy source: String) throws(Refusal) -> [NIOSSLCertificate] {
        guard let bytes = try? PrivateFile.read(path),
            let found = try? NIOSSLCertificate.fromPEMBytes(SavedText.utf8(bytes))
        else {
            throw Refusal(
                .unavailable,
                "Cannot read the certificates of \(path). \(source) must name a PEM file, which every node can read.")
        }
        return found
    }
}
