internal import HoldfastBase

/// The length of a file of `torch.save` from before its zip archives (torch/serialization.py, `_legacy_save`).
///
/// Five pickles come first. The fourth names each storage by a tuple: `'storage'`, its type, its key, its device and its
/// number of elements. The storages follow, each behind eight bytes. This follows the opcodes, and runs nothing.
struct OldTorchFile {
    /// What matters of a value on the stack of a pickle.
    private enum Value {
        case text([UInt8])
        case number(UInt64)
        /// A type of storage, by the bytes of an element.
        case storage(UInt64)
        case other
    }

    private var cursor: FileCursor
    /// The last values that were pushed.
    private var recent: [Value] = []
    private var memo: [UInt64: Value] = [:]
    private var storages: [[UInt8]: UInt64] = [:]
    private var hasEnded = false

    private static let magic: [UInt8] = [0x8A, 0x0A, 0x6C, 0xFC, 0x9C, 0x46, 0xF9, 0x20, 0x6A, 0xA8, 0x50, 0x19]
    /// Bounds the two tables to some tens of MB.
    private static let entriesMax = 200_000
    private static let elementBytes: [String: UInt64] = [
        "Double": 8, "Float": 4, "Half": 2, "BFloat16": 2, "Long": 8, "Int": 4, "Short": 2, "Char": 1, "Byte": 1,
        "Bool": 1, "ComplexFloat": 8, "ComplexDouble": 16,
    ]

    static func begins(_ head: [UInt8]) -> Bool { head.first == 0x80 && head.prefix(32).contains(magic) }

    /// The fewest bytes that the file must have; nil if it has something that this does not know.
    static func length(of file: FileBytes) throws(HoldfastError) -> UInt64? {
        var walk = OldTorchFile(cursor: FileCursor(file))
        var pickles = 0
        while pickles < 5 {
            let opcode = try walk.number(1)
            guard !walk.hasEnded else { return .max }
            if opcode == UInt8(ascii: ".") {
                (pickles, walk.memo) = (pickles + 1, [:])
            } else {
                guard try walk.pass(UInt8(opcode)), max(walk.memo.count, walk.storages.count) <= entriesMax else {
                    return nil
                }
            }
        }
        return walk.storages.values.reduce(file.count - walk.cursor.remaining) { min($0 + 8 + $1, 1 << 60) }
    }

    /// Passes an opcode of protocol 2 (CPython, Lib/pickletools.py); false for any other.
    private mutating func pass(_ opcode: UInt8) throws(HoldfastError) -> Bool {
        switch Unicode.Scalar(opcode) {
        case "\u{80}": _ = try number(1)
        case "(", "e", "u", "a", "s", "b": break
        case "t", "R", ")", "]", "}", "N", "\u{81}", "\u{85}", "\u{86}", "\u{87}", "\u{88}", "\u{89}": push(.other)
        case "K": push(.number(try number(1)))
        case "M": push(.number(try number(2)))
        case "J": push(.number(try number(4)))
        case "G": push(try text(8))
        case "\u{8a}":
            let width = try number(1)
            push(width <= 7 ? .number(try number(Int(width))) : try text(width))
        case "X", "T": push(try text(try number(4)))
        case "U": push(try text(try number(1)))
        case "c":
            let (_, name) = (try line(), try line())
            // An unknown type has elements of at least one byte.
            push(name.hasSuffix("Storage") ? .storage(Self.elementBytes[String(name.dropLast(7))] ?? 1) : .other)
        case "q", "r":
            let place = try number(opcode == UInt8(ascii: "q") ? 1 : 4)
            if case .other = recent.last { memo[place] = nil } else { memo[place] = recent.last }
        case "h", "j":
            let place = try number(opcode == UInt8(ascii: "h") ? 1 : 4)
            push(memo[place] ?? .other)
        case "Q":
            // The tuple ends with `None`, unless the storage is a view.
            if recent.count == 6, case .storage(let width) = recent[0], case .text(let key) = recent[1],
                case .number(let count) = recent[3]
            {
                storages[key] = width * count
            }
        default: return false
        }
        return true
    }

    private mutating func push(_ value: Value) { recent = recent.suffix(5) + [value] }

    private mutating func number(_ width: Int) throws(HoldfastError) -> UInt64 {
        var number: UInt64 = 0
        for place in 0..<width {
            guard let byte = try cursor.next() else {
                hasEnded = true
                return 0
            }
            number |= UInt64(byte) << (8 * place)
        }
        return number
    }

    /// The key of a storage is an address in decimal digits.
    private mutating func text(_ length: UInt64) throws(HoldfastError) -> Value {
        guard length <= 20 else {
            if !cursor.skip(length) { hasEnded = true }
            return .other
        }
        var bytes: [UInt8] = []
        for _ in 0..<length { bytes.append(UInt8(try number(1))) }
        return .text(bytes)
    }

    private mutating func line() throws(HoldfastError) -> String {
        var bytes: [UInt8] = []
        while let byte = try cursor.next(), byte != 0x0A {
            if bytes.count < 64 { bytes.append(byte) }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
