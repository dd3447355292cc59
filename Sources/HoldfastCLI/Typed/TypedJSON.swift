/// Checks JSON that a person has written. Foundation's decoder names no line, and takes the first of two equal names.
///
/// As in that decoder, a comma may follow the last element.
struct TypedJSON {
    /// What is wrong, and where.
    struct Mistake: Error {
        var line: Int
        var column: Int
        var sentence: String
    }

    /// Our documents are three levels deep.
    private static let depthMax = 32

    private let bytes: [UInt8]
    private var rest: ArraySlice<UInt8>

    /// Throws unless `bytes` are one JSON value in UTF-8, in which no object has a name twice.
    static func check(_ bytes: [UInt8]) throws(Mistake) {
        var text = TypedJSON(bytes: bytes, rest: bytes[...])
        try text.value(depth: 0)
        text.skipSpace()
        guard text.rest.isEmpty else { throw text.mistake("more text follows the end") }
    }

    private mutating func value(depth: Int) throws(Mistake) {
        guard depth < Self.depthMax else { throw mistake("the brackets are nested too deeply") }
        if take("{") {
            var names: Set<[UInt16]> = []
            while !take("}") {
                let start = rest
                guard take("\"") else { throw expected("a name in double quotes") }
                let name = try string()
                guard names.insert(name).inserted else {
                    rest = start
                    throw mistake("'\(String(decoding: name, as: UTF16.self))' is there twice")
                }
                guard take(":") else { throw expected("a colon") }
                try value(depth: depth + 1)
                guard take(",") || rest.first == UInt8(ascii: "}") else { throw expected("a comma or }") }
            }
        } else if take("[") {
            while !take("]") {
                try value(depth: depth + 1)
                guard take(",") || rest.first == UInt8(ascii: "]") else { throw expected("a comma or ]") }
            }
        } else if take("\"") {
            _ = try string()
        } else {
            let word = String(decoding: rest.prefix { $0 > 0x20 && !",]}".utf8.contains($0) }, as: UTF8.self)
            guard word.wholeMatch(of: /true|false|null|-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?/) != nil
            else { throw expected("a value") }
            rest = rest.dropFirst(word.utf8.count)
        }
    }

    /// Reads from behind the opening quote. The result is in UTF-16, because escapes are.
    private mutating func string() throws(Mistake) -> [UInt16] {
        var units: [UInt16] = []
        while true {
            let plain = rest.prefix { $0 >= 0x20 && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }
            guard let text = String(validating: plain, as: UTF8.self) else {
                throw mistake("this text is not UTF-8, so save the file as UTF-8")
            }
            units += text.utf16
            rest = rest.dropFirst(plain.count)
            guard let mark = rest.first, mark >= 0x20 else {
                throw mistake(#"the closing quote is missing, or a tab or a line end must be written \t or \n"#)
            }
            rest = rest.dropFirst()
            if mark == UInt8(ascii: "\"") { return units }
            let digits = String(decoding: rest.dropFirst().prefix(4), as: UTF8.self)
            if let escape = zip(#""\/bfnrt"#.utf8, "\"\\/\u{8}\u{C}\n\r\t".utf16).first(where: { $0.0 == rest.first }) {
                units.append(escape.1)
                rest = rest.dropFirst()
            } else if rest.first == UInt8(ascii: "u"), digits.count == 4, let unit = UInt16(digits, radix: 16) {
                units.append(unit)
                rest = rest.dropFirst(5)
            } else {
                throw mistake(#"this is no escape, and a backslash is written \\"#)
            }
        }
    }

    /// Goes past white space, and past `mark` if that comes next.
    private mutating func take(_ mark: Unicode.Scalar) -> Bool {
        skipSpace()
        guard rest.first == UInt8(ascii: mark) else { return false }
        rest = rest.dropFirst()
        return true
    }

    private mutating func skipSpace() { rest = rest.drop { $0 == 0x20 || $0 == 0x09 || $0 == 0x0A || $0 == 0x0D } }

    private func expected(_ what: String) -> Mistake {
        guard let found = String(decoding: rest.prefix(4), as: UTF8.self).unicodeScalars.first else {
            return mistake("the text ends where \(what) must come")
        }
        let code = found.isASCII ? "" : " (U+\(String(found.value, radix: 16, uppercase: true)))"
        return mistake("\(what) must come before '\(found)'\(code)")
    }

    private func mistake(_ sentence: String) -> Mistake {
        let lines = String(decoding: bytes[..<rest.startIndex], as: UTF8.self)
            .split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
        return Mistake(line: lines.count, column: (lines.last?.count ?? 0) + 1, sentence: sentence)
    }
}
