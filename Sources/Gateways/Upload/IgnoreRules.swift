/// The patterns of a `.gitignore`, as gitignore(5) describes them.
///
/// Hub clients leave it to the server to apply them. Without that, `upload_folder` would publish a user's `.env`.
struct IgnoreRules: Sendable {
    private enum Token: Equatable {
        case star
        /// A slash that separates two parts of the pattern. A slash in brackets is an ordinary byte.
        case slash(isEscaped: Bool)
        /// One byte within these ranges, or outside of them.
        case byte([ClosedRange<UInt8>], isNegated: Bool)
    }

    private struct Rule {
        /// One pattern for each part of a path. Nil is `**`.
        var parts: [[Token]?]
        var isNegated: Bool
        var needsFolder: Bool
    }

    /// The classes such as `[:digit:]`, each with the first and the last byte of its ranges.
    private static let classes: [String: String] = [
        "alnum": "09AZaz", "alpha": "AZaz", "blank": "  \t\t", "cntrl": "\0\u{1f}\u{7f}\u{7f}", "digit": "09",
        "graph": "!~", "lower": "az", "print": " ~", "punct": "!/:@[`{~", "space": "  \t\r", "upper": "AZ",
        "xdigit": "09AFaf",
    ]

    private var rules: [Rule] = []
    private var steps = 0

    init(_ text: [UInt8]) throws {
        guard text.count <= Limits.ignoreBytesMax else { throw Self.tooLarge }
        for var line in text.dropFirst(text.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0).split(separator: 10) {
            if line.last == 13 { line.removeLast() }
            while line.last == 32, line.dropLast().last != UInt8(ascii: "\\") { line.removeLast() }
            if line.first == UInt8(ascii: "#") { continue }
            let (isNegated, needsFolder) = (line.first == UInt8(ascii: "!"), line.last == .slash)
            line = line.dropFirst(isNegated ? 1 : 0).dropLast(needsFolder ? 1 : 0)
            var parts = Self.parts(of: Self.tokens(line.dropFirst(line.first == .slash ? 1 : 0)))
            // No path has an empty part.
            guard let last = parts.last, !parts.contains([]) else { continue }
            // `a/**` means what is in the folder, and not the folder itself.
            if last == nil { parts.append([.star]) }
            if !line.contains(.slash) { parts.insert(nil, at: 0) }
            rules.append(Rule(parts: parts, isNegated: isNegated, needsFolder: needsFolder))
        }
    }

    /// Whether the last rule that matches the file, or one of its folders, leaves it out.
    mutating func ignores(_ path: String) throws -> Bool {
        let parts = Array(path.utf8).split(separator: .slash)
        var steps = steps
        defer { self.steps = steps }
        func step() throws {
            steps += 1
            guard steps <= Limits.ignoreStepsMax else { throw Self.tooLarge }
        }
        func fits(_ pattern: [Token]?, _ part: ArraySlice<UInt8>) throws -> Bool {
            try Self.matches(pattern ?? [], part, star: .star, step) { token, byte in
                guard case .byte(let ranges, let isNegated) = token else { return false }
                steps += ranges.count
                return ranges.contains { $0.contains(byte) } != isNegated
            }
        }
        for end in parts.indices {
            let rule = try rules.last { rule in
                try (end < parts.count - 1 || !rule.needsFolder)
                    && Self.matches(rule.parts, parts[...end], star: nil, step, fits)
            }
            if rule?.isNegated == false { return true }
        }
        return false
    }

    /// Matches bytes against `*`, and parts against `**`. After a mismatch, only the last star takes more.
    private static func matches<Pattern: Equatable, Item>(
        _ pattern: [Pattern], _ items: ArraySlice<Item>, star: Pattern, _ step: () throws -> Void,
        _ fits: (Pattern, Item) throws -> Bool
    ) throws -> Bool {
        var (place, item) = (0, items.startIndex)
        var retry: (place: Int, item: Int)?
        while true {
            try step()
            if place < pattern.count, pattern[place] == star {
                place += 1
                retry = (place, item + 1)
            } else if item == items.endIndex {
                return place == pattern.count
            } else if place < pattern.count, try fits(pattern[place], items[item]) {
                (place, item) = (place + 1, item + 1)
            } else {
                guard let again = retry else { return false }
                (place, item, retry) = (again.place, again.item, (again.place, again.item + 1))
            }
        }
    }

    /// Cuts a pattern at its slashes.
    private static func parts(of tokens: [Token]) -> [[Token]?] {
        var (parts, part) = ([[Token]?](), [Token]())
        for token in tokens + [.slash(isEscaped: false)] {
            guard case .slash(let isEscaped) = token else {
                part.append(token)
                continue
            }
            let isAnyDepth = part.count > 1 && part.allSatisfy { $0 == .star }
            // Before an escaped slash, git lets `**` stand for at least one folder.
            if isAnyDepth, isEscaped { parts.append([.star]) }
            parts.append(isAnyDepth ? nil : part)
            part = []
        }
        return parts
    }

    private static func tokens(_ text: ArraySlice<UInt8>) -> [Token] {
        var (rest, tokens) = (text, [Token]())
        func unescaped(_ byte: UInt8) -> UInt8 { byte == UInt8(ascii: "\\") ? rest.popFirst() ?? byte : byte }
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "*"): tokens.append(.star)
            case UInt8(ascii: "?"): tokens.append(.byte([], isNegated: true))
            case UInt8(ascii: "["):
                let isNegated = rest.first == UInt8(ascii: "!") || rest.first == UInt8(ascii: "^")
                if isNegated { rest.removeFirst() }
                var ranges: [ClosedRange<UInt8>] = []
                while ranges.isEmpty || rest.first != UInt8(ascii: "]") {
                    if rest.first == UInt8(ascii: "["),
                        let (name, bounds) = classes.first(where: { rest.starts(with: "[:\($0.key):]".utf8) })
                    {
                        let ends = Array(bounds.utf8)
                        ranges += stride(from: 0, to: ends.count, by: 2).map { ends[$0]...ends[$0 + 1] }
                        rest.removeFirst(name.count + 4)
                        continue
                    }
                    // Without its end, the pattern matches nothing.
                    guard let low = rest.popFirst().map(unescaped) else { return [.byte([], isNegated: false)] }
                    var high = low
                    if rest.first == UInt8(ascii: "-"), let next = rest.dropFirst().first, next != UInt8(ascii: "]") {
                        rest.removeFirst(2)
                        high = max(low, unescaped(next))
                    }
                    ranges.append(low...high)
                }
                rest.removeFirst()
                tokens.append(.byte(ranges, isNegated: isNegated))
            default:
                let plain = unescaped(byte)
                tokens.append(
                    plain == .slash ? .slash(isEscaped: byte != .slash) : .byte([plain...plain], isNegated: false))
            }
        }
        return tokens
    }

    static var tooLarge: Refusal {
        Refusal(.payloadTooLarge, "The .gitignore has too many patterns for these files. Shorten it.")
    }
}
