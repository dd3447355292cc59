internal import CHoldfast
package import ReplicaCore

/// A public P-256 key.
package struct PublicKey: Sendable, Hashable {
    let point: [UInt8]

    static let pointBytes = 65
    /// The object identifier of P-256, as DER.
    static let curve: [UInt8] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07]
    private static let header: [UInt8] =
        [0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01] + curve + [0x03, 0x42, 0x00]

    init(point: [UInt8]) { self.point = point }

    /// Nil unless the bytes are the `der` of a key.
    package init?(der: [UInt8]) {
        point = Array(der.dropFirst(Self.header.count))
        guard der.starts(with: Self.header), point.count == Self.pointBytes, chf_key_is_point(point) == 1 else {
            return nil
        }
    }

    /// The key as a SubjectPublicKeyInfo (RFC 5480), 91 bytes.
    package var der: [UInt8] { Self.header + point }

    /// The SHA-256 of `der`. A token names its authority by it.
    package var fingerprint: Digest { Digest(hashing: der) }

    /// Whether `PrivateKey.sign` made this signature of the message.
    package func verifies(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        chf_key_verify(point, Digest(hashing: message).bytes, signature, signature.count) == 1
    }
}

extension Digest {
    init(hashing bytes: [UInt8]) {
        var digest = [UInt8](repeating: 0, count: Digest.byteCount)
        chf_sha256(bytes, bytes.count, &digest)
        self = Digest(digest) ?? .zero
    }
}
