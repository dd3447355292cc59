internal import Glibc
package import ReplicaCore

// What a cache needs. The time of a file's last change stands for that of its last use, because a scrub would change
// the time of the last access.
extension ChunkStore {
    /// The length of a chunk's file, and its last use in nanoseconds since 1970; nil if the chunk is not here.
    package func use(of id: ChunkID) throws(ChunkError) -> (bytes: Int, time: Int)? {
        var status = stat()
        for isPacked in Self.looks {
            let path = path(of: id, isPacked: isPacked)
            guard lstat(path, &status) == 0 else {
                if errno == ENOENT || errno == ENOTDIR { continue }
                throw ChunkError(FileError.now("examine", path), doing: "look for a chunk")
            }
            guard status.st_mode & S_IFMT == S_IFREG else { continue }
            return (Int(status.st_size), status.st_mtim.tv_sec &* 1_000_000_000 &+ status.st_mtim.tv_nsec)
        }
        return nil
    }

    /// Notes that a chunk is used now. A failure only lets the chunk leave the cache sooner.
    package func noteUse(of id: ChunkID) { Self.noteUse(of: id, in: path) }

    fileprivate static func noteUse(of id: ChunkID, in chunks: String) {
        _ = [false, true].contains {
            utimensat(AT_FDCWD, path(of: id, isPacked: $0, in: chunks), nil, AT_SYMLINK_NOFOLLOW) == 0
        }
    }

    /// Removes a chunk unless a process maps it. Whoever maps a file takes a shared lock, which lasts as long as the
    /// mapping. Returns whether the chunk was removed.
    package func removeUnlessMapped(_ id: ChunkID) throws(ChunkError) -> Bool {
        let file: OpenFile
        do {
            file = try OpenFile(path(of: id), O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
        } catch {
            guard error.isMissing else { throw ChunkError(error, doing: "open a chunk") }
            return try remove(id)
        }
        let isMapped = flock(file.descriptor, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
        let isRemoved = isMapped ? false : try remove(id)
        _ = consume file
        return isRemoved
    }

    /// Whether a process maps the chunk now. Only `removeUnlessMapped` knows for certain.
    package func seemsMapped(_ id: ChunkID) -> Bool {
        guard let file = try? OpenFile(path(of: id), O_RDONLY | O_NOFOLLOW | O_NONBLOCK) else { return false }
        let isMapped = flock(file.descriptor, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
        _ = consume file
        return isMapped
    }
}

extension DataLayout {
    /// For a reader that opens a chunk's file without asking the node. Without a bucket, the file stays as it is.
    package func noteUse(of id: ChunkID) {
        if access(bucketOrigin, F_OK) == 0 { ChunkStore.noteUse(of: id, in: chunks) }
    }
}
