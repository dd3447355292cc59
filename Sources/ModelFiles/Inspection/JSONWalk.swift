internal import HoldfastBase
internal import ReplicaCore

/// Reads a JSON file of any size to its last byte, and looks for settings that make a loader run code.
///
/// It accepts what Python's reader accepts, such as `NaN` and half of a surrogate pair. A stricter reader, like
/// `JSONScanner`, would stop before a setting that the loader sees.
struct JSONWalk {
    private var cursor: FileCursor
    private var byte: UInt8?
    /// The brackets that must still close.
    private var open: [UInt8] = []
    private var mark = FileMark.json

    /// What the file is; nil if it is not JSON.
    static func mark(of file: FileBytes) throws(HoldfastError) -> FileMark? {
        let hasByteOrderMark = try file.read(3, at: 0) == [0xEF, 0xBB, 0xBF]
        var walk = JSONWalk(cursor: FileCursor(file.part(.max, at: hasByteOrderMark ? 3 : 0)))
        if try walk.passDocument() { return walk.mark }
        return walk.mark.isCode ? walk.mark.worse(.notJSON) : nil
    }

    private mutating func passDocument() throws(HoldfastError) -> Bool {
        try advance()
        while true {
            var key = ""
            if open.last == UInt8(ascii: "}") {
                guard let name = try string(), byte == UInt8(ascii: ":") else { return false }
                key = name
                try advance()
            }
            if let bracket = byte, bracket == UInt8(ascii: "{") || bracket == UInt8(ascii: "[") {
                guard open.count < InspectionLimits.jsonDepthMax else { throw FileBytes.tooMuch }
                open.append(bracket + 2)
                try advance()
                if byte != open.last {
                    note(key, nil)
                    continue
                }
            } else if byte == UInt8(ascii: "\"") {
                guard let text = try string() else { return false }
                note(key, text)
            } else {
                guard let word = try word() else { return false }
                // In a vocabulary, any word may be the key of a number.
                if key == "trust_remote_code", !["false", "null", "0"].contains(word) { note(key, word) }
            }
            while !open.isEmpty, byte == open.last {
                open.removeLast()
                try advance()
            }
            if open.isEmpty { return byte == nil }
            guard byte == UInt8(ascii: ",") else { return false }
            try advance()
        }
    }

    /// Looks at one setting; `text` is nil for a list or an object.
    private mutating func note(_ key: String, _ text: String?) {
        switch key {
        case "": break
        case "auto_map", "custom_pipelines", "trust_remote_code", CodeSettings.target: mark = mark.worse(.remoteCode)
        case "attn_implementation", "_attn_implementation", "_attn_implementation_internal":
            // With a slash, it names a repository from which Transformers loads a kernel.
            if text?.utf8.contains(UInt8(ascii: "/")) != false { mark = mark.worse(.remoteCode) }
        case "chat_template": mark = mark.worse(.template)
        case "class_name" where text == "Lambda" || text == "__lambda__": mark = mark.worse(.keras)
        default: break
        }
    }

    /// Goes to the next byte that is no white space.
    private mutating func advance() throws(HoldfastError) {
        repeat { byte = try cursor.next() } while isAtSpace
    }

    private var isAtSpace: Bool {
        guard let byte else { return false }
        return byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09
    }

    /// Passes a string. Returns its first 32 characters if they are ASCII, and a slash if a later one is a slash.
    private mutating func string() throws(HoldfastError) -> String? {
        guard byte == UInt8(ascii: "\"") else { return nil }
        var kept: [UInt8] = []
        while var next = try cursor.next(), next >= 0x20 {
            if next == UInt8(ascii: "\"") {
                try advance()
                return String(decoding: kept, as: UTF8.self)
            }
            if next == UInt8(ascii: "\\") {
                guard let meant = try escaped() else { return nil }
                next = meant
            }
            if kept.count < (next == UInt8(ascii: "/") ? 33 : 32) { kept.append(min(next, 0x7F)) }
        }
        return nil
    }

    private mutating func escaped() throws(HoldfastError) -> UInt8? {
        guard let letter = try cursor.next() else { return nil }
        if "\"\\/".utf8.contains(letter) { return letter }
        guard letter == UInt8(ascii: "u") else { return "bfnrt".utf8.contains(letter) ? 0x20 : nil }
        var code = 0
        for _ in 0..<4 {
            guard let digit = Character(Unicode.Scalar(try cursor.next() ?? 0)).hexDigitValue else { return nil }
            code = code << 4 | digit
        }
        return UInt8(clamping: code)
    }

    /// Passes a number or a word such as `true`. Of a row of digits, only the first two are returned.
    private mutating func word() throws(HoldfastError) -> String? {
        var kept: [UInt8] = []
        var digits = 0
        while let next = byte, next > 0x20, next != UInt8(ascii: ","), next != open.last {
            digits = next >= 0x30 && next <= 0x39 ? digits + 1 : 0
            if digits <= 2 { kept.append(next) }
            guard kept.count <= 12 else { return nil }
            byte = try cursor.next()
        }
        if isAtSpace { try advance() }
        let word = String(decoding: kept, as: UTF8.self)
        var scanner = JSONScanner(kept)
        let isStandard = (try? scanner.skipValue()) != nil && scanner.next == nil
        return isStandard || ["NaN", "Infinity", "-Infinity"].contains(word) ? word : nil
    }
}
