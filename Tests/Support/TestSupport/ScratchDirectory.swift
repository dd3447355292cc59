internal import Glibc

/// An empty directory in `TMPDIR` or `/tmp`. It is removed, with everything in it, when its last user lets it go.
package final class ScratchDirectory: Sendable {
    /// Where it is.
    package let path: String
    private let isMounted: Bool

    package init() throws {
        path = try Self.make()
        isMounted = false
    }

    /// A file system of its own with room for `bytes`; only root may mount one.
    package init(tmpfsBytes bytes: Int) throws {
        let path = try Self.make()
        guard mount("tmpfs", path, "tmpfs", 0, "size=\(bytes)") == 0 else {
            defer { rmdir(path) }
            throw Unexpected(cannot: "mount a tmpfs at", path)
        }
        self.path = path
        isMounted = true
    }

    deinit {
        if isMounted { umount2(path, Int32(MNT_DETACH)) }
        if !Self.remove(path), errno != ENOENT { print(Unexpected(cannot: "remove", path)) }
    }

    /// Whether this process may mount a tmpfs.
    package static let canMount: Bool = (try? ScratchDirectory(tmpfsBytes: 1 << 16)) != nil

    /// The path of something below it.
    package func callAsFunction(_ name: String) -> String { "\(path)/\(name)" }

    /// Whether something of this name lies below it.
    package func exists(_ name: String) -> Bool { access(self(name), F_OK) == 0 }

    /// Writes a file below it, and returns its path. Makes the directories on the way.
    @discardableResult
    package func write(_ name: String, _ bytes: [UInt8]) throws -> String {
        var parent = path
        for part in name.utf8.split(separator: UInt8(ascii: "/")).dropLast() {
            parent += "/" + String(decoding: part, as: UTF8.self)
            guard mkdir(parent, 0o777) == 0 || errno == EEXIST else { throw Unexpected(cannot: "make", parent) }
        }
        let file = self(name)
        let descriptor = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o666)
        guard descriptor >= 0 else { throw Unexpected(cannot: "make", file) }
        defer { close(descriptor) }
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            guard count > 0 else { throw Unexpected(cannot: "write", file) }
            rest = rest.dropFirst(count)
        }
        return file
    }

    /// The bytes of a file below it.
    package func read(_ name: String) throws -> [UInt8] { try readFile(self(name)) }

    /// Every path below a directory, in order. Does not follow links.
    package static func walk(_ path: String) throws -> [String] {
        try children(of: path).flatMap { try [$0] + (isDirectory($0) ? walk($0) : []) }.sorted()
    }

    /// Whether a path is a directory, and not a link to one.
    package static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    private static func make() throws -> String {
        let chosen = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        let parent = chosen.isEmpty ? "/tmp" : chosen
        // The name is short, because the path of a node's socket has at most 107 bytes.
        var template = Array((parent + (parent.hasSuffix("/") ? "" : "/") + "holdfast-test-XXXXXX").utf8CString)
        guard mkdtemp(&template) != nil else { throw Unexpected(cannot: "make a directory in", parent) }
        return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    private static func children(of path: String) throws -> [String] {
        guard let directory = opendir(path) else { throw Unexpected(cannot: "list", path) }
        defer { closedir(directory) }
        var found: [String] = []
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != ".", name != ".." { found.append("\(path)/\(name)") }
        }
        return found
    }

    private static func remove(_ path: String) -> Bool {
        guard isDirectory(path) else { return unlink(path) == 0 }
        for child in (try? children(of: path)) ?? [] { _ = remove(child) }
        return rmdir(path) == 0
    }
}

/// The bytes of a file. Its length need not be known, as in `/proc`.
func readFile(_ path: String) throws -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw Unexpected(cannot: "open", path) }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    while true {
        let piece = try [UInt8](unsafeUninitializedCapacity: 1 << 16) { buffer, filled in
            let count = read(descriptor, buffer.baseAddress, buffer.count)
            guard count >= 0 else { throw Unexpected(cannot: "read", path) }
            filled = count
        }
        if piece.isEmpty { return bytes }
        bytes += piece
    }
}
