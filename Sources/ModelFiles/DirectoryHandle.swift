internal import Primitives
internal import CHoldfast
package import Glibc
package import HoldfastBase

/// An open directory below which files are named by relative paths, through no symbolic link unless the caller asks.
package final class DirectoryHandle: Sendable {
    /// The path as the user gave it, for messages.
    package let path: String
    /// Borrowed for calls while the value lives.
    let descriptor: Int32

    private init(owning descriptor: Int32, path: String) {
        self.descriptor = descriptor
        self.path = path
    }

    // A directory opened for reading has nothing to lose at its close.
    deinit { _ = close(descriptor) }

    /// Opens the user's own directory: here symbolic links are followed.
    package convenience init(path: String) throws(HoldfastError) {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw fileError("open directory", path, errno) }
        self.init(owning: descriptor, path: path)
    }

    /// Whether `path` still leads to this directory. Somebody may have moved or replaced it.
    func isAtItsPath() throws(HoldfastError) -> Bool {
        var (opened, named) = (stat(), stat())
        guard fstat(descriptor, &opened) == 0, stat(path, &named) == 0 else {
            if errno == ENOENT || errno == ENOTDIR { return false }
            throw fileError("look at", path, errno)
        }
        return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino
    }

    /// Opens the user's own directory, making it and its parents where they are absent.
    package static func create(path: String) throws(HoldfastError) -> DirectoryHandle {
        var made = path.utf8.first == UInt8(ascii: "/") ? "/" : ""
        for part in path.split(separator: "/", omittingEmptySubsequences: true) {
            made += made.isEmpty || made.hasSuffix("/") ? String(part) : "/\(part)"
            if mkdir(made, 0o777) == 0 {
                do throws(HoldfastError) {
                    // A parent that may be written but not read cannot be opened, and so not fsynced.
                    try (try? DirectoryHandle(path: made + "/.."))?.sync()
                } catch {
                    _ = rmdir(made)  // Otherwise the next attempt would skip the fsync.
                    throw error
                }
            } else if errno != EEXIST {
                let number = errno
                // A parent that exists may refuse with another number (a read-only root).
                var status = stat()
                if stat(made, &status) != 0 { throw fileError("make directory", made, number) }
            }
        }
        return try DirectoryHandle(path: path)
    }

    /// The directory `name` in this one; made first where it is absent if `creating`.
    package func directory(_ name: String, creating: Bool = false) throws(HoldfastError) -> DirectoryHandle {
        let below = "\(path)/\(name)"
        if creating, mkdirat(descriptor, name, 0o777) != 0, errno != EEXIST {
            throw fileError("make directory", below, errno)
        }
        let opened = openat(descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard opened >= 0 else {
            // Linux answers ENOTDIR for a link here, so what stands there is looked at once more.
            let number = errno
            if try status(name).map(DirectoryHandle.isLink) == true { throw Self.linkRefused(below) }
            throw fileError("open directory", below, number)
        }
        return DirectoryHandle(owning: opened, path: below)
    }

    /// Opens `name` in this directory with `flags`; a symbolic link is refused unless `following`.
    package func file(_ name: String, flags: Int32, following: Bool = false) throws(HoldfastError) -> OpenModelFile {
        let below = "\(path)/\(name)"
        let opened = openat(descriptor, name, flags | (following ? 0 : O_NOFOLLOW) | O_CLOEXEC | O_NONBLOCK, 0o666)
        guard opened >= 0 else {
            if errno == ELOOP { throw Self.linkRefused(below) }
            throw fileError("open", below, errno)
        }
        return OpenModelFile(owning: opened, path: below)
    }

    /// What stands at `name`, or with `following` at the end of a link; nil where nothing does.
    package func status(_ name: String, following: Bool = false) throws(HoldfastError) -> stat? {
        var status = stat()
        if fstatat(descriptor, name, &status, following ? 0 : AT_SYMLINK_NOFOLLOW) == 0 { return status }
        if errno == ENOENT { return nil }
        throw fileError("look at", "\(path)/\(name)", errno)
    }

    /// Moves a file to `name` in `target`: fails with `alreadyExists` if that is taken and `replacing` is false.
    package func move(
        _ from: String, to name: String, in target: DirectoryHandle, replacing: Bool
    ) throws(HoldfastError) {
        let place = "\(target.path)/\(name)"
        if !replacing {
            // link(2) never replaces, and needs no flag that older file systems lack.
            if linkat(descriptor, from, target.descriptor, name, 0) == 0 {
                try unlink(from)
                return
            }
            // File systems without hard links answer in many ways. If the cause is another one, the rename fails too.
            if try target.status(name) != nil { throw fileError("write", place, EEXIST) }
        }
        guard renameat(descriptor, from, target.descriptor, name) == 0 else {
            throw fileError("write", place, errno)
        }
    }

    /// Keeps other pulls of this machine out until `unlock()` or the end of the process; false if one is in.
    func lock() -> Bool { Self.lock(descriptor) }

    /// Locks an open file if the file system can; false only if somebody else has the lock.
    static func lock(_ descriptor: Int32) -> Bool { chf_lock_exclusive(descriptor) != EWOULDBLOCK }

    /// Lets other pulls in again.
    func unlock() { chf_unlock(descriptor) }

    /// Removes a directory unless something is in it.
    package func removeIfEmpty(_ name: String) throws(HoldfastError) {
        guard unlinkat(descriptor, name, AT_REMOVEDIR) == 0 || errno == ENOTEMPTY || errno == EEXIST else {
            throw fileError("remove", "\(path)/\(name)", errno)
        }
    }

    /// Removes a file; one that is absent is no error.
    package func unlink(_ name: String) throws(HoldfastError) {
        guard unlinkat(descriptor, name, 0) == 0 || errno == ENOENT else {
            throw fileError("remove", "\(path)/\(name)", errno)
        }
    }

    /// The names in this directory in the order of their bytes, without `.` and `..`. A name that is not UTF-8 is an
    /// error, unless it is `skippingMalformed`.
    package func names(skippingMalformed: Bool = false) throws(HoldfastError) -> [String] {
        let copy = openat(descriptor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard copy >= 0 else { throw fileError("open directory", path, errno) }
        guard let stream = fdopendir(copy) else {
            let number = errno
            _ = close(copy)
            throw fileError("read directory", path, number)
        }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else { break }
            let bytes = withUnsafeBytes(of: &entry.pointee.d_name) { Array($0.prefix { $0 != 0 }) }
            guard let name = String(validating: bytes, as: UTF8.self) else {
                if skippingMalformed { continue }
                let shown = bytes.map { byte -> String in
                    (0x20..<0x7F).contains(byte)
                        ? String(Unicode.Scalar(byte)) : "\\x" + Hex.encode([byte])
                }
                throw HoldfastError(
                    .invalidArgument, "The file name '\(path)/\(shown.joined())' is not UTF-8. Rename that file.")
            }
            if name != ".", name != ".." { names.append(name) }
        }
        guard errno == 0 else { throw fileError("read directory", path, errno) }
        return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    /// Opens the directory that holds the last part of `relative`, and returns that part's name.
    package func parent(of relative: String, creating: Bool = false) throws(HoldfastError) -> (DirectoryHandle, String)
    {
        var directory = self
        let parts = ModelPath.parts(of: relative)
        for part in parts.dropLast() { directory = try directory.directory(part, creating: creating) }
        return (directory, parts.last ?? "")
    }

    /// Whether a status is that of a symbolic link.
    package static func isLink(_ status: stat) -> Bool { status.st_mode & S_IFMT == S_IFLNK }
    /// Whether a status is that of a regular file.
    package static func isFile(_ status: stat) -> Bool { status.st_mode & S_IFMT == S_IFREG }
    /// Whether a status is that of a directory.
    package static func isDirectory(_ status: stat) -> Bool { status.st_mode & S_IFMT == S_IFDIR }

    /// The refusal of a symbolic link.
    package static func linkRefused(_ path: String) -> HoldfastError {
        HoldfastError(
            .invalidArgument, "'\(path)' is a symbolic link, and Holdfast does not follow it here. Remove the link.",
            details: ["file": path])
    }
}
