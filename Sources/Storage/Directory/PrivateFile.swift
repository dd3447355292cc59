internal import Glibc
internal import Synchronization

/// A small file with secrets, outside of any data directory. Several processes may change it at once.
package enum PrivateFile {
    /// Room for thousands of tokens.
    private static let bytesMax = 1 << 20

    /// What pipes have brought, by their paths. A pipe can be read only once.
    private static let piped = Mutex<[String: [UInt8]]>([:])

    /// The bytes of the file or pipe; nil if there is none. Follows symbolic links, as the secrets of Kubernetes are.
    package static func read(_ path: String) throws(FileError) -> [UInt8]? {
        if let known = piped.withLock({ $0[path] }) { return known }
        do throws(FileError) {
            let file = try OpenFile(path, O_RDONLY)
            var (bytes, part) = ([UInt8](), [UInt8](repeating: 0, count: 4_096))
            while bytes.count < bytesMax {
                let count = Glibc.read(file.descriptor, &part, part.count)
                if count == 0 { break }
                guard count > 0 || errno == EINTR else { throw FileError.now("read", path) }
                bytes += part.prefix(max(count, 0))
            }
            if try !file.status().isRegular { piped.withLock { $0[path] = bytes } }
            return bytes
        } catch {
            guard error.lacksDirectory else { throw error }
            return nil
        }
    }

    /// Replaces the file with what `content` returns, unless that is nil. No other process changes it meanwhile. A link
    /// stays, and what root makes in a user's directory belongs to that user.
    package static func replace(_ name: String, with content: () throws -> [UInt8]?) throws {
        let path = resolved(name)
        let parent = FileTree.parent(of: path)
        try makeDirectories(parent)
        let directory = try OpenFile(parent, O_RDONLY | O_DIRECTORY)
        guard try OpenLock.lock(directory) else { throw FileError(action: "lock", path: parent, number: EWOULDBLOCK) }
        if let bytes = try content() {
            try FileTree.replace(path, with: bytes)
            try Ownership.handOver(path, toOwnerOf: parent)
        }
        _ = consume directory
    }

    /// The plain file that a link leads to; else the path itself.
    private static func resolved(_ path: String) -> String {
        guard let real = realpath(path, nil) else { return path }
        defer { free(real) }
        var (link, target) = (stat(), stat())
        // Root must not write wherever another user's link points.
        let isOwn = lstat(path, &link) == 0 && stat(real, &target) == 0 && link.st_uid == target.st_uid
        return isOwn && target.st_mode & S_IFMT == S_IFREG ? String(cString: real) : path
    }

    private static func makeDirectories(_ path: String) throws(FileError) {
        guard !FileTree.isDirectory(path) else { return }
        if FileTree.parent(of: path) != path { try makeDirectories(FileTree.parent(of: path)) }
        try FileTree.makeDirectories(path)
        try Ownership.handOver(path, toOwnerOf: FileTree.parent(of: path))
    }
}
