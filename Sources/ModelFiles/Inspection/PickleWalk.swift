internal import HoldfastBase

/// Tells whether Python would read a file as a pickle (CPython, Lib/pickletools.py).
///
/// A pickle needs no magic number and no proper end, and it may be a valid file of another format too. So this follows
/// the opcodes from the first byte. It accepts more than Python does, and never asks what a pickle calls.
struct PickleWalk {
    private var cursor: FileCursor
    /// No more values than this are on Python's stack.
    private var values = 0
    private var hasMark = false
    private var hasImport = false

    /// Python reads a frame into memory whole.
    private static let frameBytesMax: UInt64 = 1 << 40
    /// PyTorch's longest name of a storage has 20 bytes.
    private static let storageNameBytesMax = 64

    /// Whether the file states a protocol, has a frame, calls something, or is a pickle to its last byte.
    static func isPickle(_ file: FileBytes) throws(HoldfastError) -> Bool {
        var walk = PickleWalk(cursor: FileCursor(file))
        let head = try file.read(3, at: 0)
        // A safetensors file with a header of 640 bytes begins with 80 02 00.
        if head.count == 3, head[0] == 0x80, (2...5).contains(head[1]), (0x28...0x98).contains(head[2]) { return true }
        while let opcode = try walk.cursor.next() {
            switch Unicode.Scalar(opcode) {
            case "i": return walk.hasMark ? try walk.passName() : false
            case "R", "b", "\u{81}", "\u{92}": if walk.hasImport { return walk.values >= 2 }
            case "o": return walk.hasImport && walk.hasMark
            case "\u{95}":
                // Python may drop the last bytes of a frame, so nobody can tell which opcodes follow it.
                let length = try walk.number(8)
                if length > 0, length <= min(walk.cursor.remaining, frameBytesMax) { return true }
            case ".":
                // PyTorch's older files are several pickles in a row.
                if walk.values == 0 || walk.hasImport || walk.cursor.remaining == 0 { return walk.values > 0 }
            default: guard try walk.pass(opcode) else { return false }
            }
        }
        return false
    }

    /// Passes an opcode that calls nothing; false if Python stops here.
    private mutating func pass(_ opcode: UInt8) throws(HoldfastError) -> Bool {
        switch Unicode.Scalar(opcode) {
        case "(":
            hasMark = true
            return true
        case "\u{80}": return try cursor.next().map { $0 <= 5 } ?? false
        case "0": return values > 0 || hasMark
        case "1", "e", "u", "\u{90}": return hasMark
        case "Q", "\u{85}", "\u{94}", "\u{98}": return values > 0
        case "a", "s", "\u{86}", "\u{87}": return values > 1
        case "q": return values > 0 && cursor.skip(1)
        case "r": return values > 0 && cursor.skip(4)
        case "p": return values > 0 ? try passNumber() : false
        case "\u{93}":
            hasImport = true
            return values > 1
        default:
            defer { values += 1 }
            return try passValue(opcode)
        }
    }

    private mutating func passValue(_ opcode: UInt8) throws(HoldfastError) -> Bool {
        switch Unicode.Scalar(opcode) {
        case "N", ")", "]", "}", "\u{88}", "\u{89}", "\u{8f}", "\u{97}": return true
        case "t", "l", "d", "\u{91}": return hasMark
        case "2": return values > 0
        case "K", "h": return cursor.skip(1)
        case "M": return cursor.skip(2)
        case "J", "j": return cursor.skip(4)
        case "G": return cursor.skip(8)
        case "U", "C", "\u{8a}", "\u{8c}": return try passCounted(1)
        case "T", "X", "B", "\u{8b}": return try passCounted(4)
        case "\u{8d}", "\u{8e}", "\u{96}": return try passCounted(8)
        case "I", "L", "F", "g": return try passNumber()
        case "S", "V", "P": return try passLine { _ in true }
        case "c":
            hasImport = true
            return try passName()
        case "\u{82}", "\u{83}", "\u{84}":
            hasImport = true
            return cursor.skip(1 << UInt64(opcode - 0x82))
        default: return false
        }
    }

    private mutating func passCounted(_ width: Int) throws(HoldfastError) -> Bool {
        let length = try number(width)
        return cursor.skip(length)
    }

    private mutating func number(_ width: Int) throws(HoldfastError) -> UInt64 {
        var number: UInt64 = 0
        for place in 0..<width { number |= UInt64(try cursor.next() ?? 0xFF) << (8 * place) }
        return number
    }

    /// No number has a quotation mark, but Python does not look behind a zero byte.
    private mutating func passNumber() throws(HoldfastError) -> Bool {
        var isOver = false
        return try passLine { byte in
            isOver = isOver || byte == 0
            return isOver || byte != UInt8(ascii: "\"")
        }
    }

    /// Passes a module and a name in it. PyTorch does not look at the module of a name like `FloatStorage`.
    private mutating func passName() throws(HoldfastError) -> Bool {
        let storage = "Storage".utf8
        var (isModule, end) = (true, [UInt8]())
        let hasModule = try passLine { byte in
            isModule = isModule && byte >= UInt8(ascii: "-")
            return true
        }
        guard hasModule else { return false }
        if isModule { return try passLine { _ in true } }
        let hasName = try passLine { byte in
            end.append(byte)
            return end.count <= Self.storageNameBytesMax
        }
        return hasName && end.suffix(storage.count).elementsEqual(storage)
    }

    private mutating func passLine(allowing isAllowed: (UInt8) -> Bool) throws(HoldfastError) -> Bool {
        while let byte = try cursor.next() {
            if byte == 0x0A { return true }
            guard isAllowed(byte) else { return false }
        }
        return false
    }
}
