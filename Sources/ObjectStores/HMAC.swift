package import ReplicaCore
internal import Storage

/// Keyed hashes (RFC 2104).
package enum HMAC {
    /// HMAC-SHA-256 of a message. The key may have any length.
    package static func sha256(key: [UInt8], _ message: [UInt8]) -> Digest {
        Digest(bytes(key: key, message)) ?? .zero
    }

    /// The signature of AWS Signature Version 4. The scope is `DAY/REGION/s3/aws4_request`.
    package static func signatureV4(of text: String, scope: String, secretKey: String) -> [UInt8] {
        let parts = scope.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        return (parts + [text.utf8[...]]).reduce(Array("AWS4\(secretKey)".utf8)) { bytes(key: $0, Array($1)) }
    }

    /// HMAC-SHA-256 as its 32 bytes.
    static func bytes(key: [UInt8], _ message: [UInt8]) -> [UInt8] {
        var inner = [UInt8](repeating: 0x36, count: 64)
        var outer = [UInt8](repeating: 0x5c, count: 64)
        let key = key.count > 64 ? key.sha256 : key
        var index = 0
        while index < key.count {
            inner[index] ^= key[index]
            outer[index] ^= key[index]
            index += 1
        }
        return (outer + (inner + message).sha256).sha256
    }

    /// 32 bytes by HKDF-SHA-256 (RFC 5869).
    static func derive(from secret: [UInt8], salt: [UInt8] = [], purpose: String) -> [UInt8] {
        bytes(key: bytes(key: salt, secret), Array(purpose.utf8) + [1])
    }
}

extension [UInt8] {
    var sha256: [UInt8] { SHA256.digest(of: self).bytes }

    /// Bytes from the kernel's generator, which are good for keys.
    static func random(count: Int) -> [UInt8] {
        let words = (0..<(count + 7) / 8).map { _ in UInt64.random(in: .min ... .max) }
        return words.withUnsafeBytes { Array(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
    }
}
