internal import Dialling
internal import NIOSSL
internal import ReplicaCore
internal import Storage

extension Route {
    /// How this process reaches the server of a bucket, or of its credentials. Reads files, so it may block.
    init(to origin: HTTPOrigin, trusting authorityPath: String?, in environment: S3Environment) throws(Refusal) {
        let proxy: HTTPProxy?
        do {
            proxy = try HTTPProxy(for: origin) { environment.first($0)?.value }
        } catch {
            throw Refusal(.invalidArgument, error.message)
        }
        var trust: Authorities?
        if origin.usesTLS {
            let variable = environment.first("AWS_CA_BUNDLE", "SSL_CERT_FILE")
            var certificates: [NIOSSLCertificate] = []
            if let path = authorityPath {
                certificates = try Self.certificates(in: path, namedBy: "ca= or AWS_CA_BUNDLE")
            } else if let variable {
                certificates = try Self.certificates(in: variable.value, namedBy: variable.name)
            }
            do {
                trust = try Authorities(certificates, andSystem: authorityPath == nil)
            } catch {
                let place = authorityPath ?? "the system"
                throw Refusal(.unavailable, "Cannot read the certificates of \(place). Name a PEM file with ca=PATH.")
            }
        }
        self.init(to: origin, trust: trust, proxy: proxy)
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
