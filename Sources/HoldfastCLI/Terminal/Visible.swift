internal import Primitives

/// Makes text from others safe to print. Characters that a terminal would obey, or that hide text, are written out,
/// such as `\x1b` for an escape.
///
/// Names of files, keys, values, addresses and messages may contain anything. A control character in them can move the
/// cursor, change the lines above, or type for the reader. A direction mark can show words in another order. Everything
/// that is printed for people passes through here (`StandardOutput`, `StandardError`, the log), so no command has to
/// think of it. `--json` prints the exact text.
enum Visible {
    /// Text for one line: newlines are written out as well.
    static func line(_ text: String) -> String { shown(text, keeping: []) }

    /// Text of several lines: newlines and tabs stay.
    static func text(_ text: String) -> String { shown(text, keeping: ["\n", "\t"]) }

    /// Bytes that may be text. Bytes that are not valid UTF-8 are written out.
    static func text(_ bytes: [UInt8]) -> String {
        if let whole = String(validating: bytes, as: UTF8.self) { return text(whole) }
        var shown = ""
        var rest = bytes[...]
        while !rest.isEmpty {
            // A character has at most four bytes in UTF-8.
            let length = (1...4).first { $0 <= rest.count && String(validating: rest.prefix($0), as: UTF8.self) != nil }
            if let length {
                shown += text(String(decoding: rest.prefix(length), as: UTF8.self))
                rest = rest.dropFirst(length)
            } else {
                shown += "\\x" + Hex.encode([rest.removeFirst()])
            }
        }
        return shown
    }

    /// Whether a terminal obeys a character, or uses it to change the order of the text beside it.
    static func isActive(_ scalar: Unicode.Scalar) -> Bool {
        if scalar.isASCII { return scalar.value < 0x20 || scalar.value == 0x7F }
        switch scalar.properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator: return true
        default: return scalar.properties.isBidiControl
        }
    }

    private static func shown(_ text: String, keeping kept: Set<Unicode.Scalar>) -> String {
        guard text.unicodeScalars.contains(where: isActive) else { return text }
        var shown = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            if kept.contains(scalar) || !isActive(scalar) {
                shown.append(scalar)
            } else {
                shown.append(contentsOf: form(of: scalar).unicodeScalars)
            }
        }
        return String(shown)
    }

    private static func form(of scalar: Unicode.Scalar) -> String {
        switch scalar {
        case "\n": "\\n"
        case "\r": "\\r"
        case "\t": "\\t"
        default:
            scalar.value < 0x100
                ? "\\x" + Hex.encode([UInt8(scalar.value)]) : "\\u{" + String(scalar.value, radix: 16) + "}"
        }
    }
}
