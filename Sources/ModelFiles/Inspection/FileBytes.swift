internal import HoldfastBase

/// The bytes of a file, or of a member of an archive. Reading blocks.
struct FileBytes {
    /// What a read throws if looking further would cost too much.
    static let tooMuch = HoldfastError(
        .resourceExhausted, "The model needs too much work to check. Split it into several models.")

    /// The `count` of unpacked bytes whose end was not reached.
    static let endless: UInt64 = 1 << 62

    let count: UInt64
    /// Gives bytes that lie within `count`.
    let source: GGUFHeader.Source

    /// Reads bytes; fewer where the file ends.
    func read(_ wanted: Int, at offset: UInt64) throws(HoldfastError) -> [UInt8] {
        offset < count ? try source(Int(min(UInt64(wanted), count - offset)), offset) : []
    }

    /// A part of the file; shorter where the file ends.
    func part(_ length: UInt64, at start: UInt64) -> FileBytes {
        FileBytes(count: min(length, count - min(start, count))) { (wanted, offset) throws(HoldfastError) in
            try source(wanted, start + offset)
        }
    }
}

extension FileBytes {
    /// Bytes in memory. If they are only a beginning, reading past them throws `tooMuch`.
    init(_ bytes: [UInt8], isWhole: Bool = true) {
        self.init(count: isWhole ? UInt64(bytes.count) : Self.endless) { (wanted, offset) throws(HoldfastError) in
            guard Int(offset) + wanted <= bytes.count else { throw Self.tooMuch }
            return Array(bytes[Int(offset)..<Int(offset) + wanted])
        }
    }
}

/// Reads a file from front to back through a small window.
struct FileCursor {
    private let file: FileBytes
    private var window: [UInt8] = []
    private var start: UInt64 = 0
    private var index = 0

    init(_ file: FileBytes) { self.file = file }

    /// How many bytes are left.
    var remaining: UInt64 { file.count - start - UInt64(index) }

    /// The next byte; nil at the end.
    mutating func next() throws(HoldfastError) -> UInt8? {
        if index == window.count {
            (start, index) = (start + UInt64(index), 0)
            window = try file.read(4_096, at: start)
            if window.isEmpty { return nil }
        }
        index += 1
        return window[index - 1]
    }

    /// Passes bytes without reading them; false if the file has fewer.
    mutating func skip(_ count: UInt64) -> Bool {
        guard count <= remaining else { return false }
        if count <= window.count - index {
            index += Int(count)
        } else {
            (start, index, window) = (start + UInt64(index) + count, 0, [])
        }
        return true
    }
}

extension [UInt8] {
    /// The little-endian number of so many bytes. Bytes beyond the end count as zero.
    func number(_ width: Int, at offset: Int) -> UInt64 {
        dropFirst(offset).prefix(width).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
