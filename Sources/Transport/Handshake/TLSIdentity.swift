internal import NIOCore
internal import NIOSSL
internal import Synchronization

/// The certificates and the key that this process shows when it listens and when it dials. A client has none.
///
/// The transport only proves that each end has the key of its first certificate. `Greeting` and `Admit` decide whom to
/// believe.
package final class TLSIdentity: Sendable {
    /// The name by which both ends agree on frames during the TLS handshake (ALPN).
    static let protocolName = "holdfast/1"

    private let contexts = Mutex<(listening: NIOSSLContext?, dialling: NIOSSLContext?)>((nil, nil))
    private let shown = Mutex<[UInt8]>([])

    package init() {}

    /// The first certificate, as DER; empty while there is none.
    package var certificate: [UInt8] { shown.withLock { $0 } }

    /// Shows `chain` on all later connections; open ones stay open. Everything is DER, and the first certificate belongs
    /// to `key`. May be called from any thread.
    ///
    /// - Parameter dialled: the certificate chain for outgoing connections. The default is `chain`.
    ///   The process sends at most `TransportLimits.diallerChainBytesMax` bytes of it.
    package func replace(chain: [[UInt8]], dialled: [[UInt8]]? = nil, key: [UInt8]) throws(TransportError) {
        var bytes = 0
        let fitting = (dialled ?? chain).prefix {
            bytes += $0.count
            return bytes <= TransportLimits.diallerChainBytesMax
        }
        do {
            var configuration = Self.configuration
            configuration.certificateChain = try fitting.map { .certificate(try .init(bytes: $0, format: .der)) }
            configuration.privateKey = .privateKey(try NIOSSLPrivateKey(bytes: key, format: .der))
            let dialling = try NIOSSLContext(configuration: configuration)
            configuration.certificateChain = try chain.map { .certificate(try .init(bytes: $0, format: .der)) }
            configuration.certificateVerification = .optionalVerification
            configuration.applicationProtocols.append("http/1.1")
            let listening = try NIOSSLContext(configuration: configuration)
            contexts.withLock { $0 = (listening, dialling) }
            shown.withLock { $0 = chain.first ?? [] }
        } catch {
            throw .unusableCertificate(TransportError.reason(error))
        }
    }

    /// What a listener needs; nil while there is no certificate.
    var listening: NIOSSLContext? { contexts.withLock { $0.listening } }

    /// What a dialler needs.
    func dialling() throws -> NIOSSLContext {
        try contexts.withLock {
            let context = try $0.dialling ?? NIOSSLContext(configuration: Self.configuration)
            $0.dialling = context
            return context
        }
    }

    private static var configuration: TLSConfiguration {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv13
        configuration.certificateVerification = .noHostnameVerification
        configuration.trustRoots = .certificates([])
        // A stranger must not choose a kind of key that is slow to check.
        configuration.verifySignatureAlgorithms = [.ecdsaSecp256R1Sha256]
        configuration.curves = [.x25519, .secp256r1]
        configuration.applicationProtocols = [protocolName]
        // Frames and pages carry their length, so nobody needs to wait for the other end's goodbye.
        configuration.shutdownTimeout = .zero
        return configuration
    }
}
