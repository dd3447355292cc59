internal import ReplicaCore

/// Recognises source code by its first lines. Text has no magic number, so this can be fooled.
enum SourceText {
    /// What a text is that begins like this; nil if it reads like no code.
    static func mark(of head: [UInt8]) -> FileMark? {
        var rest = head.dropFirst(head.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0)
        guard !rest.prefix(256).contains(0) else { return nil }
        var (isInDocstring, hasStatement) = (false, false)
        while !rest.isEmpty {
            let line = rest.prefix { $0 != 0x0A && $0 != 0x0D }
            rest = rest.dropFirst(line.count + 1)
            let text = line.drop { $0 <= 0x20 }
            if text.isEmpty || !isInDocstring && text.first == UInt8(ascii: "#") { continue }
            let quotes = text.ranges(of: "\"\"\"".utf8).count + text.ranges(of: "'''".utf8).count
            if !isInDocstring {
                if ["{%", "{{", "{#"].contains(where: { text.starts(with: $0.utf8) }) { return .template }
                // Python begins at the margin. The Apache licence does not, and has a line that reads like a call.
                guard hasStatement || line.first != 0x20 else { return nil }
                hasStatement = true
                if isPython(text) { return .python }
                // Prose or a fence comes before the examples in a README.
                guard quotes > 0 || text.count < line.count || mayBePython(text) else { return nil }
            }
            if quotes % 2 == 1 { isInDocstring.toggle() }
        }
        return nil
    }

    /// What a loader takes a file for that it finds by this name. Python imports any text that is called `*.py`.
    static func mark(ofName path: String) -> FileMark? {
        let endings: [(String, FileMark)] = [
            (".py", .python), (".sh", .script), (".jinja", .template), (".json", .notJSON),
        ]
        return endings.first { ModelPath.ends(path, in: [$0.0]) }?.1
    }

    /// Whether the line imports, defines or calls something.
    private static func isPython(_ line: Bytes) -> Bool {
        let (first, rest) = name(in: line)
        let (second, after) = name(in: rest)
        switch first {
        case "": return false
        case "import":
            return !second.isEmpty && (after.first.map(",;#".utf8.contains) ?? true || name(in: after).0 == "as")
        case "from": return name(in: after).0 == "import"
        case "def", "class": return !second.isEmpty && after.first.map("(:".utf8.contains) == true
        default: return line.dropFirst(first.utf8.count).first == UInt8(ascii: "(") && line.last == UInt8(ascii: ")")
        }
    }

    private static func mayBePython(_ line: Bytes) -> Bool {
        let (first, rest) = name(in: line)
        if ["if", "else", "try", "except", "for", "while", "with"].contains(first) { return true }
        return rest.first.map((first.isEmpty ? "@)]}" : "=(").utf8.contains) == true
    }

    /// The dotted name at the beginning, and what follows it and its spaces.
    private static func name(in text: Bytes) -> (String, Bytes) {
        let name = text.prefix { byte in
            (0x61...0x7A).contains(byte | 0x20) || (0x30...0x39).contains(byte) || "._".utf8.contains(byte)
        }
        return (String(decoding: name, as: UTF8.self), text.dropFirst(name.count).drop { $0 <= 0x20 })
    }
}
