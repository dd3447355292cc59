internal import CHoldfast

extension [UInt8] {
    /// Base 64 (RFC 4648) with padding.
    var base64: String {
        var text = [UInt8](repeating: 0, count: 4 * ((count + 2) / 3) + 1)
        chf_certificate_text(self, count, &text)
        text.removeLast()
        return String(decoding: text, as: UTF8.self)
    }

    /// Base 64 without padding, as age writes it.
    var bareBase64: String { String(base64.dropLast((3 - count % 3) % 3)) }

    /// Reads base 64 without padding; nil unless it is the one way to write these bytes.
    init?(bareBase64 text: some Sequence<UInt8>) {
        var values: [UInt8] = []
        for character in text {
            switch character {
            case 0x41...0x5a: values.append(character - 0x41)
            case 0x61...0x7a: values.append(character - 0x61 + 26)
            case 0x30...0x39: values.append(character - 0x30 + 52)
            case 0x2b: values.append(62)
            case 0x2f: values.append(63)
            default: return nil
            }
        }
        guard let bytes = values.regrouped(from: 6, to: 8, padding: false) else { return nil }
        self = bytes
    }

    /// The same bits in groups of another width. Without `padding`, the bits that are left over must be few and zero.
    func regrouped(from: Int, to: Int, padding: Bool) -> [UInt8]? {
        var groups: [UInt8] = []
        var (rest, bits) = (0, 0)
        for value in self {
            rest = rest << from | Int(value)
            bits += from
            while bits >= to {
                bits -= to
                groups.append(UInt8(truncatingIfNeeded: rest >> bits))
                rest &= (1 << bits) - 1
            }
        }
        guard padding else { return bits < from && rest == 0 ? groups : nil }
        return bits > 0 ? groups + [UInt8(truncatingIfNeeded: rest << (to - bits))] : groups
    }
}

/// Text with a checksum (BIP 173), in the capital letters of an age identity.
enum Bech32 {
    private static let alphabet = Array("QPZRY9X8GF2TVDW0S3JN54KHCE6MUA7L".utf8)

    static func encode(_ bytes: [UInt8], prefix: String) -> String {
        let values = bytes.regrouped(from: 8, to: 5, padding: true) ?? []
        let sum = checksum(prefix, values + [0, 0, 0, 0, 0, 0]) ^ 1
        let all = values.map(Int.init) + (0..<6).map { sum >> (25 - 5 * $0) & 31 }
        return prefix + "1" + String(decoding: all.map { alphabet[$0] }, as: UTF8.self)
    }

    /// The bytes; nil if the prefix, a character or the checksum is wrong.
    static func decode(_ text: Substring, prefix: String) -> [UInt8]? {
        guard text.utf8.starts(with: (prefix + "1").utf8) else { return nil }
        let characters = text.utf8.dropFirst(prefix.utf8.count + 1)
        let values = characters.compactMap { alphabet.firstIndex(of: $0).map { UInt8($0) } }
        guard values.count == characters.count, checksum(prefix, values) == 1 else { return nil }
        return Array(values.dropLast(6)).regrouped(from: 5, to: 8, padding: false)
    }

    private static func checksum(_ prefix: String, _ values: [UInt8]) -> Int {
        let generator = [0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3]
        let lower = Array(prefix.lowercased().utf8)
        let high: [UInt8] = lower.map { $0 >> 5 }
        let low: [UInt8] = lower.map { $0 & 31 }
        var sum = 1
        for value in high + [0] + low + values {
            let top = sum >> 25
            sum = (sum & 0x1ff_ffff) << 5 ^ Int(value)
            for bit in 0..<5 where top >> bit & 1 == 1 { sum ^= generator[bit] }
        }
        return sum
    }
}
