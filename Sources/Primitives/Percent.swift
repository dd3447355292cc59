// Percent-encoding (RFC 3986).

extension String {
    /// Writes every byte as `%XX`, except letters, digits, `-._~` and the characters in `keeping`.
    package func percentEncoded(keeping: String = "") -> String {
        let (kept, digits) = (Array("~\(keeping)".utf8), Array("0123456789ABCDEF".utf8))
        var bytes: [UInt8] = []
        for byte in utf8 {
            if byte.isNameByte || kept.contains(byte) {
                bytes.append(byte)
            } else {
                bytes += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// Decoding is no initializer of `[UInt8]`, because `map(Array.init)` would choose that.
package enum Percent {
    /// The bytes that a text stands for; nil if a `%` has no two hex digits behind it.
    package static func decode(_ text: some Sequence<UInt8>) -> [UInt8]? {
        var (bytes, rest) = ([UInt8](), Array(text)[...])
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            guard let high = rest.popFirst().flatMap(Hex.value), let low = rest.popFirst().flatMap(Hex.value) else {
                return nil
            }
            bytes.append(high << 4 | low)
        }
        return bytes
    }
}
