internal import CHoldfast
internal import Glibc
internal import Synchronization

/// A preallocated file whose space can be given back when the disk is full, so that the log has room until the node has
/// refused new work. Who decides that it is full is not here.
///
/// The file begins small and grows with the store, because a small store needs little room to delete things.
final class SpaceReserve: Sendable {
    /// Enough for a small segment of the log and for the files that RocksDB writes when it opens.
    private static let firstBytes = 2 << 20

    private let path: String
    private let bytesMax: Int
    /// The size of the file; 0 if its space is not held.
    private let held: Mutex<Int>

    /// Looks at what is there; allocates nothing.
    init(path: String, bytes: Int) throws(FileError) {
        self.path = path
        bytesMax = bytes
        let size = try FileTree.size(path) ?? 0
        held = Mutex(bytes > 0 && size >= min(bytes, Self.firstBytes) ? size : 0)
    }

    var isHeld: Bool { held.withLock { $0 > 0 } }

    /// Takes the first space again. A full disk is an error, and then nothing is held.
    func restore() throws(FileError) {
        try held.withLock { (held) throws(FileError) in
            guard held == 0, bytesMax > 0 else { return }
            try extend(&held, to: min(bytesMax, Self.firstBytes))
        }
    }

    /// Grows a reserve that is held, so that `storedBytes` can be written twice more. Takes at most `spareBytes`.
    func grow(for storedBytes: Int, spareBytes: Int) throws(FileError) {
        try held.withLock { (held) throws(FileError) in
            let wanted = min(Self.firstBytes + 2 * min(storedBytes, bytesMax), held + min(spareBytes, bytesMax))
            // Whole mebibytes, so that the file seldom changes.
            let bytes = min((wanted >> 20) << 20, bytesMax)
            if held > 0, bytes > held { try extend(&held, to: bytes) }
        }
    }

    /// Gives the space back: false if it was given back before.
    func release() throws(FileError) -> Bool {
        try held.withLock { (held) throws(FileError) in
            guard held > 0 else { return false }
            try FileTree.remove(path)
            held = 0
            return true
        }
    }

    private func extend(_ held: inout Int, to bytes: Int) throws(FileError) {
        do {
            try Self.allocate(bytes, at: path)
            held = bytes
        } catch {
            _ = held == 0 ? unlink(path) : truncate(path, off_t(held))
            throw error
        }
    }

    /// Makes a file take so many bytes of the disk, durably.
    static func allocate(_ bytes: Int, at path: String) throws(FileError) {
        let file = try OpenFile(path, O_WRONLY | O_CREAT)
        let number = chf_fallocate(file.descriptor, 0, off_t(bytes))
        if number == EOPNOTSUPP {
            try fill(file, bytes)
        } else if number != 0 {
            throw FileError(action: "allocate \(bytes) bytes for", path: path, number: number)
        }
        try file.sync()
        try FileTree.syncDirectory(FileTree.parent(of: path))
    }

    /// File systems without fallocate(2) get written zeros.
    private static func fill(_ file: borrowing OpenFile, _ bytes: Int) throws(FileError) {
        let zeros = [UInt8](repeating: 0, count: 1 << 20)
        for offset in stride(from: 0, to: bytes, by: zeros.count) {
            try file.write(Array(zeros.prefix(bytes - offset)), at: offset)
        }
    }
}
