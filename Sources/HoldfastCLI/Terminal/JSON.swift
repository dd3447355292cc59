internal import Foundation

/// JSON as the command line writes it: on one line, with keys in alphabetical order. Characters that could control a
/// terminal are written as escapes. Every JSON reader turns these back into the characters.
enum JSON {
    /// The text of a value.
    static func text(_ value: some Encodable) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        do {
            return escaped(String(decoding: try encoder.encode(value), as: UTF8.self))
        } catch {
            // Every type handed in is made of strings, numbers, arrays and objects, which always encode.
            preconditionFailure("a JSON document could not be written: \(error)")
        }
    }

    /// Such characters occur only inside of strings, and each of them fits four hex digits.
    private static func escaped(_ text: String) -> String {
        guard text.unicodeScalars.contains(where: Visible.isActive) else { return text }
        var escaped = String.UnicodeScalarView()
        for scalar in text.unicodeScalars {
            guard Visible.isActive(scalar) else {
                escaped.append(scalar)
                continue
            }
            let digits = String(scalar.value, radix: 16)
            let form = "\\u" + String(repeating: "0", count: max(0, 4 - digits.count)) + digits
            escaped.append(contentsOf: form.unicodeScalars)
        }
        return String(escaped)
    }
}
