internal import Primitives
internal import NIOCore
internal import ReplicaCore
internal import Storage

/// The one form of a ustar file (POSIX.1-1988) that Holdfast writes and reads.
///
/// A header depends only on a name and a size, so a reader can check every byte that is not content.
enum TarFormat {
    /// Where the content of an object lies in the file.
    struct Extent: Sendable {
        var offset: Int
        var bytes: Int
    }

    static let blockBytes = TarBlock.bytes
    static let nameBytesMax = TarBlock.nameBytesMax
    /// Two blocks of zeros end the file.
    static let end = [UInt8](repeating: 0, count: 2 * blockBytes)

    /// The number of zeros that follow content of this size.
    static func padding(after bytes: Int) -> Int { -bytes & (blockBytes - 1) }

    /// The header of a plain file. The name has at most `nameBytesMax` bytes, and the size is below 8 GiB.
    static func header(name: String, bytes: Int) -> [UInt8] {
        TarBlock.header(name: Array(name.utf8), kind: "0", mode: 0o600, contentBytes: UInt64(bytes))
    }

    /// Finds all objects in a file of `size` bytes. Throws `corrupted` unless Holdfast would write the same file.
    static func index(_ file: borrowing OpenFile, size: Int) throws -> [String: Extent] {
        let path = file.path
        func read(_ offset: Int, _ count: Int) throws -> [UInt8] {
            try file.buffer(at: offset, count: count).withUnsafeReadableBytes { Array($0) }
        }
        let first = try read(0, end.count + 1)
        if first.starts(with: "HOFLSNA".utf8) {
            throw Refusal(
                .corrupted, "\(path) has another format than this program reads. Use the program that saved it.")
        }
        guard first == end || first.dropFirst(257).starts(with: "ustar".utf8) else { throw foreign(path) }

        var extents: [String: Extent] = [:]
        var offset = 0
        while offset < size - end.count {
            let block = try read(offset, blockBytes)
            guard block.count == blockBytes, extents.count < StoreLimits.listedNamesMax else { throw damaged(path) }
            let name = String(decoding: block[..<nameBytesMax].prefix { $0 != 0 }, as: UTF8.self)
            guard ObjectName.isValid(name), extents[name] == nil,
                let bytes = Int(String(decoding: block[124..<135], as: UTF8.self), radix: 8), bytes >= 0,
                block == header(name: name, bytes: bytes)
            else { throw damaged(path) }
            extents[name] = Extent(offset: offset + blockBytes, bytes: bytes)
            let zeros = [UInt8](repeating: 0, count: padding(after: bytes))
            guard try read(offset + blockBytes + bytes, zeros.count) == zeros else { throw damaged(path) }
            offset += blockBytes + bytes + zeros.count
        }
        guard try read(offset, end.count + 1) == end else { throw damaged(path) }
        return extents
    }

    static func damaged(_ path: String) -> Refusal {
        Refusal(.corrupted, "\(path) is damaged or cut off. Use another backup.")
    }

    static func foreign(_ path: String) -> Refusal {
        Refusal(.corrupted, "\(path) is not a backup made by Holdfast. Check the name.")
    }
}
