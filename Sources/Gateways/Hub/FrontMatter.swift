/// The YAML between the two lines of `---` at the top of a model card.
struct FrontMatter: Sendable {
    /// False if the second line of `---` is missing. The YAML then ends before the card's last line, which may be cut.
    private(set) var isClosed = false
    private let text: ArraySlice<UInt8>

    /// Nil unless the card begins with a line of `---`.
    init?(_ card: [UInt8]) {
        var rest = Self.utf8(card).drop { $0 <= 32 }
        guard Self.isRule(Self.takeLine(from: &rest)) else { return nil }
        let whole = rest
        var end = rest.startIndex
        while !rest.isEmpty, !isClosed {
            let line = Self.takeLine(from: &rest)
            isClosed = Self.isRule(line)
            if !isClosed, !rest.isEmpty { end = line.endIndex }
        }
        text = whole[..<end]
    }

    /// Parses the YAML, which may take a second.
    func fields() throws(YAMLDocument.Fault) -> YAMLDocument {
        do {
            return try YAMLDocument(text, firstLine: 2)
        } catch {
            let joined = Self.joiningSurrogates(text)
            guard joined.count < text.count else { throw error }
            return try YAMLDocument(joined[...], firstLine: 2)
        }
    }

    /// JSON escapes an emoji as two surrogates. PyYAML reads that, but libyaml needs one escape with `\U`.
    private static func joiningSurrogates(_ text: ArraySlice<UInt8>) -> [UInt8] {
        func unit(at start: ArraySlice<UInt8>) -> UInt32? {
            guard start.starts(with: "\\u".utf8) else { return nil }
            return UInt32(String(decoding: start.dropFirst(2).prefix(4), as: UTF8.self), radix: 16)
        }
        var (joined, rest) = ([UInt8](), text)
        while let byte = rest.first {
            if let high = unit(at: rest), high >> 10 == 0x36, let low = unit(at: rest.dropFirst(6)), low >> 10 == 0x37 {
                let digits = String(0x10000 + ((high & 0x3FF) << 10 | low & 0x3FF), radix: 16)
                joined += "\\U\(String(repeating: "0", count: 8 - digits.count))\(digits)".utf8
                rest = rest.dropFirst(12)
            } else {
                joined.append(byte)
                rest = rest.dropFirst()
            }
        }
        return joined
    }

    private static func isRule(_ line: ArraySlice<UInt8>) -> Bool {
        line.starts(with: "---".utf8) && line.dropFirst(3).allSatisfy { $0 <= 32 }
    }

    private static func takeLine(from rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let line = rest.prefix { $0 != 10 && $0 != 13 }
        rest = rest.dropFirst(line.count)
        rest = rest.dropFirst(rest.starts(with: [13, 10]) ? 2 : 1)
        return line
    }

    /// Editors on Windows write a byte order mark, and some write UTF-16.
    private static func utf8(_ card: [UInt8]) -> ArraySlice<UInt8> {
        guard card.starts(with: [0xff, 0xfe]) || card.starts(with: [0xfe, 0xff]) else {
            return card.trimmingPrefix("\u{FEFF}".utf8)
        }
        let units = stride(from: 2, to: card.count - 1, by: 2).map { index -> UInt16 in
            let unit = UInt16(card[index]) << 8 | UInt16(card[index + 1])
            return card[0] == 0xff ? unit.byteSwapped : unit
        }
        return ArraySlice(String(decoding: units, as: UTF16.self).utf8)
    }
}
