internal import Glibc
internal import HoldfastBase
internal import Synchronization

/// Notices another program that writes to a pull's temporary file. It compares length and `mtime` between the pull's
/// own writes. The pull reads such files again, and also those that it has closed before their fsync.
final class WriteTrace: Sendable {
    /// What the pull's last write has left; nil once the file was found to be different.
    private let left = Mutex<FileIdentity?>(nil)
    private let isSynced = Atomic(false)

    func begin(_ status: stat) { left.withLock { $0 = FileIdentity(status) } }

    /// The pull has written to the file, which keeps its length.
    func wrote(before: stat, after: stat) {
        left.withLock { $0 = $0 == FileIdentity(before) && after.st_size == before.st_size ? FileIdentity(after) : nil }
    }

    /// The pull has fsynced the whole file, through the descriptor of its writes.
    func synced() { isSynced.store(true, ordering: .releasing) }

    /// Whether the pull's writes are on the disk, and nobody else seems to have written to the file.
    func explains(_ status: stat) -> Bool {
        isSynced.load(ordering: .acquiring) && left.withLock { $0 == FileIdentity(status) }
    }
}
