internal import Glibc

/// How many bytes of a file the kernel has in memory. The kernel may drop them at any time.
package func cachedBytes(of path: String) throws -> Int {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw Unexpected(cannot: "open", path) }
    defer { close(descriptor) }
    let (count, page) = (Int(lseek(descriptor, 0, SEEK_END)), Int(sysconf(Int32(_SC_PAGESIZE))))
    let mapped = mmap(nil, count, PROT_READ, MAP_SHARED, descriptor, 0)
    guard mapped != MAP_FAILED else { throw Unexpected(cannot: "map", path) }
    defer { munmap(mapped, count) }
    var pages = [UInt8](repeating: 0, count: (count + page - 1) / page)
    guard mincore(mapped, count, &pages) == 0 else { throw Unexpected(cannot: "look at the pages of", path) }
    return page * pages.count { $0 & 1 == 1 }
}

extension ScratchDirectory {
    /// Whether these directories lie on a disk, so that the kernel can drop a file's bytes from its memory.
    package static let bypassesCache: Bool = {
        guard let scratch = try? ScratchDirectory(), let path = try? scratch.write("probe", [1]) else { return false }
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { withExtendedLifetime(scratch) { _ = close(descriptor) } }
        return fsync(descriptor) == 0 && posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED) == 0
            && (try? cachedBytes(of: path)) == 0
    }()
}
