internal import Foundation

/// Reads the flat part of YAML: lines of the form `name: value`, or one such mapping in braces, as JSON has it. Anything
/// else is refused with its line.
enum SettingsFile {
    /// One name with its value.
    struct Entry {
        var name: String
        var value: String
        /// `FILE:LINE`.
        var place: String
    }

    /// The entries in their order.
    static func entries(in text: String, named fileName: String) throws(Failure) -> [Entry] {
        let text = text.trimmingPrefix("\u{FEFF}").split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
            .joined(separator: "\n")
        var rest = text[...]
        func place() -> String { "\(fileName):\(text[..<rest.startIndex].count(where: \.isNewline) + 1)" }
        /// Goes past comments, empty lines and the marks around a document.
        func skip() { rest = rest.trimmingPrefix(/(?:\s|#[^\n]*|(?:---|\.\.\.)(?!\S))*/) }
        func indent() -> Int { text[..<rest.startIndex].reversed().prefix { !$0.isNewline }.count }
        func malformed() -> Failure {
            .usage("\(place()): This is not one name with one value. Write it like 'data: /var/lib/holdfast'.")
        }
        skip()
        let (hasBraces, firstIndent) = (rest.hasPrefix("{"), indent())
        if hasBraces { rest = rest.dropFirst() }
        var entries: [Entry] = []
        while true {
            skip()
            if rest.isEmpty || hasBraces && rest.hasPrefix("}") { break }
            // Deeper lines would belong to the line above them.
            guard hasBraces || indent() == firstIndent,
                let name = rest.prefixMatch(of: /(["']?)(\w+)(["']?)\h*:(\h*)/), name.1 == name.3
            else { throw malformed() }
            let start = place()
            rest = rest[name.range.upperBound...]
            if hasBraces { skip() }
            guard rest.prefixMatch(of: /(?:null|~)?(?:\h+#|\h*(?:[,}\n]|$))|#/) == nil else {
                throw .usage("\(start): '\(name.2)' has no value. Give it one, or remove it.")
            }
            // In YAML, `name:value` is one word.
            guard !name.4.isEmpty || !name.1.isEmpty else { throw malformed() }
            guard let value = value(&rest, inBraces: hasBraces) else { throw malformed() }
            // The system would cut a path off at this byte, and use another directory.
            guard !value.utf8.contains(0) else { throw .usage("\(start): This line has a zero byte. Remove it.") }
            entries.append(Entry(name: String(name.2), value: value, place: start))
            if hasBraces {
                skip()
                guard rest.hasPrefix(",") || rest.hasPrefix("}") else {
                    throw .usage("\(place()): A comma or the closing brace is missing before this place.")
                }
                rest = rest.trimmingPrefix(",")
            } else if rest.prefixMatch(of: /[ \t]*(?:#|\n|$)/) == nil {
                throw malformed()
            }
        }
        guard hasBraces else { return entries }
        guard rest.popFirst() != nil else { throw .usage("\(place()): The closing brace is missing.") }
        skip()
        guard rest.isEmpty else { throw .usage("\(place()): More text follows the closing brace. Remove it.") }
        return entries
    }

    /// Takes one value from the start of `rest`; nil for a list, a mapping, or anything else that is no value.
    private static func value(_ rest: inout Substring, inBraces: Bool) -> String? {
        if let quoted = rest.prefixMatch(of: /"(?:[^"\\\n]|\\.)*"/) {
            rest = rest[quoted.range.upperBound...]
            return try? JSONDecoder().decode(String.self, from: Data(quoted.0.replacing("\t", with: "\\t").utf8))
        }
        if let quoted = rest.prefixMatch(of: /'((?:[^'\n]|'')*)'/) {
            rest = rest[quoted.range.upperBound...]
            return String(quoted.1.replacing("''", with: "'"))
        }
        var bare = rest.prefix { !$0.isNewline && !(inBraces && ",}".contains($0)) }
        if let comment = bare.firstRange(of: /\s#/) { bare = bare[..<comment.lowerBound] }
        while bare.last?.isWhitespace == true { bare = bare.dropLast() }
        // A bare value begins with no character that means something in YAML, unless it is an IPv6 address.
        guard let first = bare.first,
            !"\"'[{&*!|>#".contains(first) || bare.wholeMatch(of: /\[[0-9a-fA-F:.]+\]:\d+/) != nil
        else { return nil }
        rest = rest[bare.endIndex...]
        return String(bare)
    }
}
