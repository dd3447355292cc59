/// Parses the YAML front matter of a model card. It reads only top-level strings and lists of strings.
struct FrontMatter {
    private typealias Bytes = ArraySlice<UInt8>

    /// Each field's text, or the items of its list.
    private(set) var fields: [String: [String]] = [:]
    /// False if the second line of `---` is missing.
    private(set) var isClosed = false
    private var anchors: [String: String] = [:]

    /// Limits the number of fields, and the lines or items in each. Evaluation results can be much longer.
    private static let itemsMax = 1_000

    /// Nil unless the card begins with a line of `---`.
    init?(_ card: [UInt8]) {
        var rest = Self.utf8(card).drop { $0 <= 32 }
        guard Self.takeLine(from: &rest).trimmed.elementsEqual("---".utf8) else { return nil }
        var (entries, indent) = ([[Bytes]](), Int.max)
        while !rest.isEmpty, !isClosed {
            let whole = Self.takeLine(from: &rest)
            isClosed = whole.starts(with: "---".utf8)
            let line = whole.withoutComment.trimmed
            guard !isClosed, !line.isEmpty, entries.count < Self.itemsMax else {
                continue
            }
            let depth = line.startIndex - whole.startIndex
            indent = min(indent, depth)
            if entries.isEmpty || depth == indent && !line.begins(withOneOf: "-") && line.contains(UInt8(ascii: ":")) {
                entries.append([line])
            } else if entries[entries.count - 1].count < Self.itemsMax {
                entries[entries.count - 1].append(line)
            }
        }
        if entries.first?.first?.begins(withOneOf: "{") == true {
            entries = Self.flowItems(of: Bytes(entries.joined().joined(separator: [32]))).map { [$0] }
        }
        for lines in entries {
            guard let colon = lines[0].firstIndex(of: UInt8(ascii: ":")), let key = text(lines[0][..<colon]) else {
                continue
            }
            fields[key] = Self.items(of: [lines[0][colon...].dropFirst()] + lines.dropFirst()).compactMap { text($0) }
        }
    }

    private static func items(of lines: [Bytes]) -> [Bytes] {
        let joined = Bytes(lines.joined(separator: [32]))
        let value = joined.withoutIndicators
        if value.begins(withOneOf: "[") { return flowItems(of: value) }
        guard value.starts(with: "- ".utf8) else { return [joined] }
        return lines.reduce(into: []) { items, line in
            if line.prefix(2).trimmed.elementsEqual("-".utf8) {
                items.append(line.dropFirst())
            } else if !items.isEmpty {
                items[items.count - 1] += [32] + line
            }
        }
    }

    /// Splits `[…]` or `{…}` at its top-level commas.
    private static func flowItems(of value: Bytes) -> [Bytes] {
        var (items, start, depth) = ([Bytes](), value.startIndex + 1, 0)
        for index in value.unquotedIndices where items.count < itemsMax {
            let rest = value[index...]
            depth += rest.begins(withOneOf: "[{") ? 1 : rest.begins(withOneOf: "]}") ? -1 : 0
            guard depth == 0 || depth == 1 && rest.begins(withOneOf: ",") else { continue }
            items.append(value[start..<index])
            start = index + 1
            if depth == 0 { break }
        }
        return items
    }

    private mutating func text(_ item: Bytes) -> String? {
        let value = item.withoutIndicators
        let isQuoted = value.begins(withOneOf: "\"'") && value.last == value.first
        let text = String(decoding: isQuoted ? value.dropFirst().dropLast() : value, as: UTF8.self)
        if item.trimmed.begins(withOneOf: "&") {
            anchors["*" + String(decoding: item.trimmed.dropFirst().prefix { $0 > 32 }, as: UTF8.self)] = text
        }
        return ["", "null", "Null", "NULL", "~"].contains(text) ? nil : anchors[text] ?? text
    }

    private static func takeLine(from rest: inout Bytes) -> Bytes {
        let line = rest.prefix { $0 != 10 && $0 != 13 }
        rest = rest.dropFirst(line.count + 1)
        return line
    }

    /// Editors on Windows write a byte order mark, and some write UTF-16.
    private static func utf8(_ card: [UInt8]) -> Bytes {
        guard card.starts(with: [0xff, 0xfe]) || card.starts(with: [0xfe, 0xff]) else {
            return card.trimmingPrefix("\u{FEFF}".utf8)
        }
        let units = stride(from: 2, to: card.count - 1, by: 2).map { index -> UInt16 in
            let unit = UInt16(card[index]) << 8 | UInt16(card[index + 1])
            return card[0] == 0xff ? unit.byteSwapped : unit
        }
        return Bytes(String(decoding: units, as: UTF16.self).utf8)
    }
}

extension ArraySlice<UInt8> {
    fileprivate var trimmed: Self { drop { $0 <= 32 }.dropLast(reversed().prefix { $0 <= 32 }.count) }

    fileprivate func begins(withOneOf marks: String) -> Bool { first.map(marks.utf8.contains) ?? false }

    /// The indices of the bytes outside quotes. An apostrophe inside a word is not a quote.
    fileprivate var unquotedIndices: some Sequence<Int> {
        sequence(state: (rest: indices.makeIterator(), quote: UInt8?.none)) { state -> Int? in
            while let index = state.rest.next() {
                let before = index > startIndex ? self[index - 1] : 32
                if state.quote != nil {
                    if self[index] == state.quote, before != UInt8(ascii: "\\") { state.quote = nil }
                } else if self[index...].begins(withOneOf: "\"'"), " \t,:[{'".utf8.contains(before) {
                    state.quote = self[index]
                } else {
                    return index
                }
            }
            return nil
        }
    }

    fileprivate var withoutComment: Self {
        let mark = UInt8(ascii: "#")
        guard contains(mark) else { return self }
        let start = unquotedIndices.first { self[$0] == mark && ($0 == startIndex || self[$0 - 1] <= 32) }
        return self[..<(start ?? endIndex)]
    }

    /// Strips a leading anchor, tag and block scalar header, such as `&task !!str >-`.
    fileprivate var withoutIndicators: Self {
        var rest = trimmed
        while rest.begins(withOneOf: "&!>|") { rest = rest.drop { $0 > 32 }.trimmed }
        return rest
    }
}
