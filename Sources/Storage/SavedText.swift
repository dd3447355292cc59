/// Text as editors and shells save it. Notepad begins UTF-8 with a byte-order mark, and PowerShell's `>` writes UTF-16.
package enum SavedText {
    /// Converts the text to UTF-8 without a byte-order mark. Bytes in an unknown encoding stay as they are.
    package static func utf8(_ bytes: [UInt8]) -> [UInt8] {
        var rest = (wide(bytes).map { Array($0.utf8) } ?? bytes)[...]
        // A program that takes the mark for text saves a second one before it.
        while rest.starts(with: [0xEF, 0xBB, 0xBF]) { rest = rest.dropFirst(3) }
        return Array(rest)
    }

    /// Without a mark, the zeros of the first character tell the encoding: all our files begin with ASCII.
    private static func wide(_ bytes: [UInt8]) -> String? {
        guard bytes.count >= 2 else { return nil }
        let isLittleEndian = bytes.starts(with: [0xFF, 0xFE]) || bytes[0] != 0 && bytes[1] == 0
        guard isLittleEndian || bytes[0] == 0 || bytes.starts(with: [0xFE, 0xFF]) else { return nil }
        let width = bytes.dropFirst(isLittleEndian ? 2 : 0).starts(with: [0, 0]) ? 4 : 2
        guard bytes.count.isMultiple(of: width) else { return nil }
        let units: [UInt32] = stride(from: 0, to: bytes.count, by: width).map { start in
            let unit = Array(bytes[start..<start + width])
            return (isLittleEndian ? unit.reversed() : unit).reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        }
        if width == 4 { return String(validating: units, as: UTF32.self) }
        return String(validating: units.map { UInt16($0) }, as: UTF16.self)
    }
}
