internal import Glibc
internal import HoldfastBase

/// The list of members at the end of a zip archive (PKWARE, APPNOTE.TXT, 4.3).
///
/// Readers disagree about odd archives, and attackers hide files in the difference. So this reads only an archive that
/// has one meaning.
enum ZipDirectory {
    /// The file does not end like an archive.
    case absent
    /// The file is an archive, but readers may find different members in it.
    case odd
    case members([Member])

    /// One file in an archive.
    struct Member {
        var name: String
        var isDeflated: Bool
        var packedBytes: UInt64
        var headerOffset: UInt64

        /// Its packed bytes.
        func bytes(in file: FileBytes) throws(HoldfastError) -> FileBytes {
            let header = try file.read(30, at: headerOffset)
            return file.part(packedBytes, at: headerOffset + 30 + header.number(2, at: 26) + header.number(2, at: 28))
        }
    }

    /// The end record, the longest comment, and the records of Zip64 before them.
    private static let tailBytes = 22 + 65_536 + 76
    private static let entryMagic: UInt64 = 0x0201_4B50

    init(of file: FileBytes) throws(HoldfastError) {
        self = .absent
        let start = file.count - min(file.count, UInt64(Self.tailBytes))
        let tail = try file.read(Self.tailBytes, at: start)
        guard var end = Self.lastEndRecord(in: tail) else { return }
        var (size, offset) = (tail.number(4, at: end + 12), tail.number(4, at: end + 16))
        if end >= 76, tail.number(4, at: end - 20) == 0x0706_4B50 {
            self = .odd
            end -= 76
            let wide = (size: tail.number(8, at: end + 40), offset: tail.number(8, at: end + 48))
            guard tail.number(4, at: end) == 0x0606_4B50, tail.number(8, at: end + 64) == start + UInt64(end),
                [wide.size, 0xFFFF_FFFF].contains(size), [wide.offset, 0xFFFF_FFFF].contains(offset)
            else { return }
            (size, offset) = wide
        }
        let place = start + UInt64(end)
        guard size <= place, try file.read(4, at: place - size).number(4, at: 0) == Self.entryMagic else { return }
        self = .odd
        guard offset == place - size, size <= InspectionLimits.wholeBytesMax,
            let members = Self.members(in: try file.read(Int(size), at: offset), before: offset)
        else { return }
        self = .members(members)
    }

    /// Where the last record begins that may end an archive.
    static func lastEndRecord(in tail: [UInt8]) -> Int? {
        tail.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress else { return nil }
            var (from, last) = (0, Int?.none)
            while from + 22 <= bytes.count, let hit = memchr(base + from, 0x50, bytes.count - 21 - from) {
                if hit.loadUnaligned(as: UInt32.self).littleEndian == 0x0605_4B50 { last = base.distance(to: hit) }
                from = base.distance(to: hit) + 1
            }
            return last
        }
    }

    private static func members(in list: [UInt8], before end: UInt64) -> [Member]? {
        var members: [Member] = []
        var place = 0
        while place < list.count {
            let field = { [place] (width: Int, offset: Int) in list.number(width, at: place + offset) }
            let extra = place + 46 + Int(field(2, 28))
            let next = extra + Int(field(2, 30) + field(2, 32))
            let (method, isEncrypted) = (field(2, 10), field(2, 8) & 1 == 1)
            guard field(4, 0) == entryMagic, next <= list.count, method == 0 || method == 8, !isEncrypted else {
                return nil
            }
            // Unpacked size, packed size and offset. Those that do not fit stand in the first extra field.
            var numbers = [field(4, 24), field(4, 20), field(4, 42)]
            var wide = 0
            for index in 0..<3 where numbers[index] == 0xFFFF_FFFF {
                numbers[index] = list.number(8, at: extra + 4 + wide)
                wide += 8
                guard list.number(2, at: extra) == 1, wide <= list.number(2, at: extra + 2), wide + 4 <= field(2, 30),
                    numbers[index] != 0xFFFF_FFFF
                else { return nil }
            }
            guard numbers[2] < end, method == 8 || numbers[0] == numbers[1] else { return nil }
            let name = String(decoding: list[(place + 46)..<extra].prefix { $0 != 0 }, as: UTF8.self)
            members.append(
                Member(name: name, isDeflated: method == 8, packedBytes: numbers[1], headerOffset: numbers[2]))
            place = next
        }
        return members
    }
}
