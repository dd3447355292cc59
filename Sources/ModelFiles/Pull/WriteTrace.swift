internal import Glibc
internal import HoldfastBase
internal import Synchronization

/// Notices another program that writes to a pull's temporary file. It compares length and `mtime` between the pull's
/// own writes. The pull then needs to read only such files again.
final class WriteTrace: Sendable {
    /// What the pull's last write has left; nil once the file was found to be different.
    private let left = Mutex<FileIdentity?>(nil)

    func begin(_ status: stat) { left.withLock { $0 = FileIdentity(status) } }

    /// The pull has written to the file, which keeps its length.
    func wrote(before: stat, after: stat) {
        left.withLock { $0 = $0 == FileIdentity(before) && after.st_size == before.st_size ? FileIdentity(after) : nil }
    }

    /// Whether nobody else seems to have written to the file.
    func explains(_ status: stat) -> Bool { left.withLock { $0 == FileIdentity(status) } }
}
