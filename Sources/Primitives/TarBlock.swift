/// The header block of a ustar file (POSIX.1-1988). Backups and the digests of OCI layers depend on every byte of it.
package enum TarBlock {
    package static let bytes = 512
    package static let nameBytesMax = 100
    /// Contents must be smaller than 8 GiB.
    package static let sizeMax: UInt64 = 1 << 33 - 1
    /// The time of everything is 2000-01-01, because some versions of `tar` warn about 1970.
    private static let seconds: UInt64 = 946_684_800

    /// The header of an entry that belongs to root.
    ///
    /// - Parameter kind: `0` for a file, `5` for a folder, `x` for an extended header.
    package static func header(name: [UInt8], kind: String, mode: UInt64, contentBytes: UInt64) -> [UInt8] {
        var block = name + [UInt8](repeating: 0, count: bytes - name.count)
        func write(_ text: String, at offset: Int) {
            block.replaceSubrange(offset..<(offset + text.utf8.count), with: text.utf8)
        }
        func octal(_ number: UInt64, _ digits: Int) -> String { String(number, radix: 8).padded(to: digits) + "\0" }
        write(octal(mode, 7) + octal(0, 7) + octal(0, 7), at: 100)
        write(octal(contentBytes, 11) + octal(seconds, 11), at: 124)
        write(kind, at: 156)
        write("ustar\000", at: 257)
        // The checksum counts its own field as eight spaces.
        write(octal(block.reduce(8 * 0x20) { $0 + UInt64($1) }, 6) + " ", at: 148)
        return block
    }
}
