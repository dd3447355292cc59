internal import FoundationEssentials
internal import NIOHTTP1

extension UInt8 {
    /// Paths are split at this byte, because a slash and a combining mark are one `Character`.
    static let slash = UInt8(ascii: "/")

    /// Whether this is one of `0` to `9`.
    var isDigit: Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self) }

    /// Whether this is a letter or a digit of ASCII.
    var isLetterOrDigit: Bool { isDigit || (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self | 0x20) }
}

extension String {
    /// Decodes `%XX`. Throws a 400 for a bad escape, a zero byte, and bytes that are not UTF-8.
    init(percentEncoded raw: ArraySlice<UInt8>) throws {
        var (bytes, rest) = ([UInt8](), raw)
        func digit() throws -> UInt8 {
            guard let value = rest.popFirst().flatMap({ Character(Unicode.Scalar($0)).hexDigitValue }) else {
                throw Refusal(.badRequest, "The request has a '%' without two hex digits. Write '%' as %25.")
            }
            return UInt8(value)
        }
        while let byte = rest.popFirst() {
            bytes.append(byte == UInt8(ascii: "%") ? try digit() << 4 | digit() : byte)
        }
        guard !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) else {
            throw Refusal(.badRequest, "A name in the request has a zero byte, or is not UTF-8.")
        }
        self = text
    }

    /// Writes every byte as `%XX`, except letters, digits, `-._~` and the characters in `keeping`.
    func percentEncoded(keeping: String = "") -> String {
        let (kept, digits) = (Array("-._~".utf8) + keeping.utf8, Array("0123456789ABCDEF".utf8))
        var bytes: [UInt8] = []
        for byte in utf8 {
            if byte.isLetterOrDigit || kept.contains(byte) {
                bytes.append(byte)
            } else {
                bytes += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// A time since 1970 in the form `2026-12-26T17:00:00.000Z`.
func isoTime(milliseconds: UInt64) -> String {
    let seconds = Date(timeIntervalSince1970: Double(milliseconds / 1_000)).formatted(.iso8601)
    return "\(seconds.dropLast()).\(String(1_000 + milliseconds % 1_000).dropFirst())Z"
}
