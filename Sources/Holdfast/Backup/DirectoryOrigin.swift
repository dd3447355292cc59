internal import CHoldfast
internal import Glibc
internal import ReplicaCore
internal import Storage

/// Tells a data directory from a copy of it. One file holds its own inode number, which a copy does not keep.
struct DirectoryOrigin: Sendable {
    let path: String
    /// A file that was written for another owner counts as copied too.
    let owner: Identifier

    /// Makes the file if there is none.
    ///
    /// - Parameter adopting: makes this directory the original.
    func isCopy(adopting: Bool) async throws(HoldfastError) -> Bool {
        try await BackupThreads.normal.run { try compare(adopting: adopting) }
    }

    /// Makes this directory the original. Blocks.
    func adopt() throws { _ = try compare(adopting: true) }

    /// The inode number, or 0 if the file system may change it at each mount.
    static func inode(of file: borrowing OpenFile, at path: String) throws(HoldfastError) -> UInt64 {
        var inode: UInt64 = 0
        guard chf_lasting_inode(file.descriptor, &inode) == 0 else {
            throw HoldfastError(.unavailable, "This node cannot look at \(path). Check its disk.")
        }
        return inode
    }

    private func compare(adopting: Bool) throws -> Bool {
        let file = try OpenFile(path, O_RDWR | O_CREAT)
        let inode = try Self.inode(of: file, at: path)
        let own = Array("\(owner.hex) \(Identifier(0, inode).hex)\n".utf8)
        var found = [UInt8](repeating: 0, count: own.count)
        let count = try found.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        if count == own.count, !adopting { return found != own }
        try file.write(own, at: 0)
        try file.sync()
        return false
    }
}
