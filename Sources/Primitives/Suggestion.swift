/// The command that a message suggests. It stands last, after a colon: `List the models with: holdfast model list`.
///
/// Messages of the state machine and of older nodes travel as text alone. So this form, and no wording, marks a command.
package struct Suggestion: Sendable, Equatable {
    /// The message up to and with the colon.
    package let lead: String
    package let command: String

    /// Nil if the message suggests no command. What stands in quotes is the user's text, and no command.
    package init?(in message: String) {
        let (bytes, mark, quote) = (Array(message.utf8), Array(": holdfast ".utf8), UInt8(ascii: "'"))
        var (index, colon) = (0, Int?.none)
        while index < bytes.count {
            if bytes[index...].starts(with: mark) { colon = index }
            // An apostrophe follows a letter or a digit.
            if bytes[index] == quote, index == 0 || !bytes[index - 1].isLetterOrDigit {
                index = bytes[(index + 1)...].firstIndex(of: quote) ?? index
            }
            index += 1
        }
        guard let colon else { return nil }
        lead = String(decoding: bytes[...colon], as: UTF8.self)
        command = String(decoding: bytes[(colon + 2)...], as: UTF8.self)
    }
}
