/// Hexadecimal text.
package enum Hex {
    private static let digits = Array("0123456789abcdef".utf8)

    /// Lower-case digits, two for each byte.
    package static func encode(_ bytes: some Sequence<UInt8>) -> String {
        var text: [UInt8] = []
        for byte in Array(bytes) {
            text.append(digits[Int(byte >> 4)])
            text.append(digits[Int(byte & 15)])
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// A number as 16 lower-case digits.
    package static func encode(word: UInt64) -> String { String(word, radix: 16).padded(to: 16) }

    /// The bytes of an even number of digits of either case; nil for anything else.
    package static func decode(_ text: some StringProtocol) -> [UInt8]? {
        var bytes: [UInt8] = []
        var high: UInt8?
        for character in Array(text.utf8) {
            guard let value = value(of: character) else { return nil }
            if let first = high.take() { bytes.append(first << 4 | value) } else { high = value }
        }
        return high == nil ? bytes : nil
    }

    /// Whether the text has only lower-case digits, and so many if `count` is given.
    package static func isDigits(_ text: String, count: Int? = nil) -> Bool {
        text.utf8.count == count ?? text.utf8.count && text.utf8.allSatisfy(digits.contains)
    }

    static func value(of character: UInt8) -> UInt8? {
        if character.isDigit { return character - UInt8(ascii: "0") }
        let small = character | 0x20
        return (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(small) ? small - UInt8(ascii: "a") + 10 : nil
    }
}
