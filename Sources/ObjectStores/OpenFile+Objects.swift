internal import Glibc
internal import NIOCore
internal import Storage

extension OpenFile {
    /// Up to `count` bytes from `offset`; fewer only at the end of the file.
    func buffer(at offset: Int, count: Int) throws -> ByteBuffer {
        var buffer = ByteBufferAllocator().buffer(capacity: count)
        try buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: count) {
            try read(into: UnsafeMutableRawBufferPointer(rebasing: $0[..<count]), at: offset)
        }
        return buffer
    }

    /// Writes the bytes, and lets the disk start on each mebibyte while the next one is copied.
    func writeOut(_ buffer: ByteBuffer, at offset: Int) throws {
        try buffer.withUnsafeReadableBytes { bytes in
            for start in stride(from: 0, to: bytes.count, by: 1 << 20) {
                let part = UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(1 << 20))
                try write(part, at: offset + start)
                startWriteout(at: offset + start, count: part.count)
            }
        }
    }

    /// What a directory knows about a name, without following a link; nil if there is no such name.
    func entry(_ name: String) throws(FileError) -> stat? {
        var status = stat()
        if fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 { return status }
        if errno == ENOENT || errno == ESTALE { return nil }
        throw FileError.now("examine", path + "/" + name)
    }

    /// Whether a name in this directory leads to the open file.
    func holds(_ file: borrowing OpenFile, as name: String) throws(FileError) -> Bool {
        var status = stat()
        guard fstat(file.descriptor, &status) == 0 else { throw FileError.now("examine", file.path) }
        guard let entry = try entry(name) else { return false }
        return entry.st_ino == status.st_ino && entry.st_dev == status.st_dev
    }

    /// Renames a file in this directory unless the new name is taken: false then.
    ///
    /// It makes a link, because NFS cannot rename on a condition. File systems without links can.
    func renameExclusive(_ draft: String, to name: String) throws(FileError) -> Bool {
        if linkat(descriptor, draft, descriptor, name, 0) != 0 {
            let error = FileError.now("write", path + "/" + name)
            if [EPERM, EOPNOTSUPP, ENOSYS, EINVAL, EMLINK, EXDEV].contains(error.number) {
                return try FileTree.renameExclusive(path + "/" + draft, to: path + "/" + name)
            }
            // NFS repeats a request whose answer was lost, and then reports our own link as an error (open(2)).
            let own = try entry(draft)
            guard let own, own.st_nlink > 1, try entry(name)?.st_ino == own.st_ino else {
                if error.number == EEXIST { return false }
                throw error
            }
        }
        _ = unlinkat(descriptor, draft, 0)
        return true
    }

    /// Calls `visit` with each name in this directory, except for `.` and `..`.
    func forEachName(_ visit: (String) throws -> Void) throws {
        let copy = try OpenFile(".", in: self, O_RDONLY | O_DIRECTORY).release()
        guard let directory = fdopendir(copy) else {
            defer { _ = Glibc.close(copy) }
            throw FileError.now("list", path)
        }
        defer { closedir(directory) }
        let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
        while true {
            errno = 0
            guard let entry = readdir(directory) else { break }
            let name = String(cString: (UnsafeRawPointer(entry) + nameOffset).assumingMemoryBound(to: CChar.self))
            if name != "." && name != ".." { try visit(name) }
        }
        if errno != 0 { throw FileError.now("list", path) }
    }
}

extension FileError {
    /// There is no plain file or folder at the path: nothing at all, or a link, or a socket.
    var findsNothing: Bool { [ENOENT, ENOTDIR, ELOOP, ENXIO].contains(number) }
}
