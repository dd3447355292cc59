internal import CHoldfast
internal import ReplicaCore

/// A private P-256 key. Printing it shows only the fingerprint of its public key.
package struct PrivateKey: Sendable, CustomStringConvertible {
    /// The secret number, 32 bytes.
    package let secret: [UInt8]
    package let publicKey: PublicKey

    /// A new random key.
    package init() { self.init { _ in (0..<32).map { _ in UInt8.random(in: 0...(.max)) } } }

    /// The key that everybody gets who has this secret.
    package init(derivedFrom secret: [UInt8], for purpose: String) {
        self.init { Self.derive(from: secret, for: "\(purpose) \($0)") }
    }

    /// Nil unless the bytes are the `secret` of a key.
    package init?(secret: [UInt8]) {
        var point = [UInt8](repeating: 0, count: PublicKey.pointBytes)
        guard secret.count == 32, chf_key_point(secret, &point) == 1 else { return nil }
        self.secret = secret
        publicKey = PublicKey(point: point)
    }

    /// One number in four billion is no key, so there are several attempts.
    private init(attempt: (Int) -> [UInt8]) {
        for number in 0..<8 {
            guard let key = PrivateKey(secret: attempt(number)) else { continue }
            self = key
            return
        }
        preconditionFailure("libcrypto cannot make a P-256 key")
    }

    /// 32 bytes from a secret that is not empty (HKDF, RFC 5869). They tell nothing about those for another purpose.
    package static func derive(from secret: [UInt8], for purpose: String) -> [UInt8] {
        var derived = [UInt8](repeating: 0, count: 32)
        let result = chf_key_derive(secret, secret.count, purpose, &derived)
        precondition(result == 1, "libcrypto cannot derive a key")
        return derived
    }

    /// The key as TLS libraries read it (RFC 5915).
    package var der: [UInt8] {
        let curve: [UInt8] = [0xa0, 0x0a] + PublicKey.curve + [0xa1, 0x44, 0x03, 0x42, 0x00]
        return [0x30, 0x77, 0x02, 0x01, 0x01, 0x04, 0x20] + secret + curve + publicKey.point
    }

    /// An ECDSA signature over the SHA-256 of the message. A node's key also signs certificates, so begin the message
    /// with fixed words that say what it is.
    package func sign(_ message: [UInt8]) -> [UInt8] {
        var signature = [UInt8](repeating: 0, count: 72)
        let count = chf_key_sign(secret, Digest(hashing: message).bytes, &signature)
        precondition(count > 0, "libcrypto cannot sign")
        return Array(signature[..<count])
    }

    package var description: String { "the private key of \(publicKey.fingerprint)" }
}
