internal import Glibc

/// A small file with secrets, outside of any data directory. Several processes may change it at once.
package enum PrivateFile {
    /// Room for thousands of tokens.
    private static let bytesMax = 1 << 20

    /// The bytes of the file; nil if there is none. Follows symbolic links, as the secrets of Kubernetes are.
    package static func read(_ path: String) throws(FileError) -> [UInt8]? {
        do throws(FileError) {
            let file = try OpenFile(path, O_RDONLY)
            return try file.read(count: min(try file.size(), bytesMax))
        } catch {
            guard error.lacksDirectory else { throw error }
            return nil
        }
    }

    /// Replaces the file with what `content` returns, unless that is nil. No other process changes it meanwhile.
    package static func replace(_ path: String, with content: () throws -> [UInt8]?) throws {
        let parent = FileTree.parent(of: path)
        try FileTree.makeDirectories(parent)
        let directory = try OpenFile(parent, O_RDONLY | O_DIRECTORY)
        guard try OpenLock.lock(directory) else { throw FileError(action: "lock", path: parent, number: EWOULDBLOCK) }
        if let bytes = try content() { try FileTree.replace(path, with: bytes) }
        _ = consume directory
    }
}
