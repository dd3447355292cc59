internal import Foundation

/// How much room the output has, and how sentences are broken to fit it.
enum Screen {
    /// The width that help texts keep to, and tables if no terminal says its own.
    static let usualColumns = 80

    /// Whether `--wide` was given: tables show all their columns, and nothing is shortened.
    @TaskLocal static var isWide = false

    /// The width of the terminal behind `descriptor`; nil for a file or a pipe.
    static func columns(of descriptor: Int32) -> Int? {
        guard isatty(descriptor) == 1 else { return nil }
        var size = winsize()
        guard ioctl(descriptor, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 else { return usualColumns }
        return Int(size.ws_col)
    }

    /// `text` for `descriptor`. Only a terminal gets more line breaks: in a file or a pipe, `grep` finds whole sentences.
    static func fitted(_ text: String, to descriptor: Int32) -> String {
        columns(of: descriptor).map { wrapped(text, columns: $0) } ?? text
    }

    /// Breaks long lines between words. A command stays on one line, however long it is, so that it can be copied.
    static func wrapped(_ text: String, columns: Int) -> String {
        text.split(separator: "\n", omittingEmptySubsequences: false)
            .flatMap { $0.count <= columns ? [String($0)] : broken($0, columns: columns) }.joined(separator: "\n")
    }

    private static func broken(_ line: Substring, columns: Int) -> [String] {
        // After a label and a gap, as in "state   all is well", further lines begin under the text.
        let gap = line.prefix(columns / 3).ranges(of: "  ").last?.upperBound ?? line.startIndex
        var rest = line[gap...].drop { $0 == " " }
        var current = String(line[..<rest.startIndex])
        let indent = String(repeating: " ", count: current.count)
        var lines: [String] = []
        while !rest.isEmpty {
            let spaces = rest.prefix { $0 == " " }
            let word = unbreakable(rest[spaces.endIndex...])
            rest = rest[word.endIndex...]
            if spaces.isEmpty || current.count + spaces.count + word.count <= columns {
                current += spaces + word
            } else if !word.isEmpty {
                lines.append(current)
                current = indent + word
            }
        }
        return lines + [current]
    }

    /// The word or the command that `text` begins with. A command ends with its closing quote, or with the line.
    private static func unbreakable(_ text: Substring) -> Substring {
        if text.hasPrefix("holdfast ") { return text }
        var end = text.startIndex
        if let quote = text.first, "'`\"".contains(quote), text.dropFirst().hasPrefix("holdfast ") {
            end = text.dropFirst().firstIndex(of: quote) ?? text.endIndex
        }
        return text[..<(text[end...].firstIndex(of: " ") ?? text.endIndex)]
    }
}
