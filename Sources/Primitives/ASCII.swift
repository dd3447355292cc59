extension UInt8 {
    /// Whether this is one of `0` to `9`.
    package var isDigit: Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self) }

    /// Whether this is a letter of ASCII.
    package var isLetter: Bool { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self | 0x20) }

    /// Whether this is a letter or a digit of ASCII.
    package var isLetterOrDigit: Bool { isDigit || isLetter }

    /// Whether this is a letter or a digit of ASCII, `.`, `_` or `-`.
    package var isNameByte: Bool {
        isLetterOrDigit || self == UInt8(ascii: ".") || self == UInt8(ascii: "_") || self == UInt8(ascii: "-")
    }
}

extension String {
    /// The text with zeros in front, so that it has at least this many characters.
    package func padded(to digits: Int) -> String {
        String(repeating: "0", count: Swift.max(digits - utf8.count, 0)) + self
    }
}
