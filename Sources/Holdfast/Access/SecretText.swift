internal import Storage

/// The text around tokens, keys and other secrets.
package enum SecretText {
    /// The bytes of a saved file as UTF-8 without a byte-order mark; see `SavedText`.
    package static func utf8(_ bytes: [UInt8]) -> [UInt8] { SavedText.utf8(bytes) }

    /// Whether a character is white space, a byte-order mark, or the space without width that web pages add.
    static func isBlank(_ character: Character) -> Bool {
        character.isWhitespace || character == "\u{FEFF}" || character == "\u{200B}"
    }

    /// Whether a character may stand around a token. Docker's files of variables and Windows' `echo` keep quotes.
    static func surroundsToken(_ character: Character) -> Bool { isBlank(character) || "\"'".contains(character) }
}
