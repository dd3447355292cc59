internal import Glibc

/// A preallocated file that gives a node the little room that it needs to start on a full disk.
///
/// A running node gives up its `SpaceReserve` when the disk fills, and another program may then take that room too.
/// This file shrinks only during a start, and a slice at a time, so it lasts for many starts.
package struct StartRoom: Sendable {
    /// Enough for the files that RocksDB writes when it opens.
    package static let sliceBytes = 64 << 10
    private static let bytes = 16 * sliceBytes

    private let path: String

    package init(_ layout: DataLayout) { path = layout.startRoom }

    /// Gives a slice back to the disk; false if none is left. Blocks on the disk.
    package func spend() throws(DirectoryError) -> Bool {
        do throws(FileError) {
            guard let size = try FileTree.size(path), size > 0 else { return false }
            guard truncate(path, off_t(max(size - Self.sliceBytes, 0))) == 0 else {
                throw FileError.now("shorten", path)
            }
            // Some file systems let others use the blocks only after this.
            try OpenFile(path, O_WRONLY).sync()
            return true
        } catch {
            throw DirectoryError(error, doing: "make room for the start")
        }
    }

    /// Takes the room again, if the disk has `freeBytes` to spare. Blocks on the disk.
    package func refill(freeBytes: UInt64) throws(DirectoryError) {
        do throws(FileError) {
            guard freeBytes >= 4 * Self.bytes, try FileTree.size(path) ?? 0 < Self.bytes else { return }
            try SpaceReserve.allocate(Self.bytes, at: path)
        } catch {
            throw DirectoryError(error, doing: "set room aside for the next start")
        }
    }
}
