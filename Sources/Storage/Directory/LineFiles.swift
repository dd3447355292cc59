internal import Glibc

/// Lines in a bounded number of files. The oldest file goes first. Use it from one thread at a time.
///
/// A file is named by the time at which it was begun, in milliseconds since 1970, and takes lines for a day at most.
package struct LineFiles: Sendable {
    private static let dayMilliseconds: UInt64 = 24 * 3_600_000

    private let directory: String
    private let fileBytesMax: Int
    private let bytesMax: Int

    package init(in directory: String, fileBytesMax: Int, bytesMax: Int) {
        self.directory = directory
        self.fileBytesMax = fileBytesMax
        self.bytesMax = bytesMax
    }

    /// Appends whole lines, of at most `fileBytesMax` together. They survive the end of the process, but are not synced.
    package func append(_ lines: [UInt8], now: UInt64) throws(FileError) {
        try FileTree.makeDirectories(directory)
        let last = try numbers().last ?? 0
        let size = try FileTree.size(path(last)) ?? fileBytesMax
        let goesOn = size + lines.count <= fileBytesMax && now < last + Self.dayMilliseconds
        let file = try OpenFile(path(goesOn ? last : max(now, last + 1)), O_WRONLY | O_CREAT)
        try file.write(lines, at: goesOn ? size : 0)
        if !goesOn { try remove(before: 0) }
    }

    /// Removes the files that have no line since a time, and those that are too many.
    package func remove(before time: UInt64) throws(FileError) {
        var bytes = 0
        for number in try numbers().reversed() {
            bytes += try FileTree.size(path(number)) ?? 0
            if bytes > bytesMax || number + Self.dayMilliseconds < time { try FileTree.remove(path(number)) }
        }
    }

    /// The newest file with a number below this one.
    package func file(below end: UInt64) throws(FileError) -> (number: UInt64, bytes: [UInt8])? {
        guard let number = try numbers().last(where: { $0 < end }) else { return nil }
        return (number, try FileTree.read(path(number), bytesMax: fileBytesMax) ?? [])
    }

    private func path(_ number: UInt64) -> String { "\(directory)/\(number)" }

    private func numbers() throws(FileError) -> [UInt64] {
        guard FileTree.isDirectory(directory) else { return [] }
        return try FileTree.names(in: directory).compactMap { UInt64($0) }.filter { $0 < 1 << 62 }.sorted()
    }
}
