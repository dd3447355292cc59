internal import Glibc
internal import HoldfastBase

/// Makes the pulls into one directory take turns, as far as the file system has locks.
///
/// It locks the directory, which also works if that is read-only, but holds only on one machine. And it locks a file that
/// is open for writing, which NFS passes on to its server. A pull is safe without both (`Staging`).
struct PullLock {
    private static let name = "lock"

    private let root: DirectoryHandle
    private var held: (staging: DirectoryHandle, file: OpenModelFile)?

    /// Waits until no other pull has the directory. Calls `waits` once if it must wait.
    init(_ root: DirectoryHandle, waits: () -> Void) async throws {
        self.root = root
        var hasWaited = false
        while !take() {
            if !hasWaited { waits() }
            hasWaited = true
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    /// Lets the next pull in, and removes the staging directory if it is empty.
    mutating func release() {
        // What cannot be removed does no harm, and the next pull removes it.
        try? held?.staging.unlink(Self.name)
        // NFS keeps a removed file under another name until it is closed.
        held = nil
        try? root.removeIfEmpty(ModelPath.stagingName)
        root.unlock()
    }

    /// False if another pull has the directory.
    private mutating func take() -> Bool {
        guard root.lock() else { return false }
        // A directory that is up to date may be read-only or full. In any other, the first write reports the obstacle.
        guard let staging = try? root.directory(ModelPath.stagingName, creating: true),
            let file = try? staging.file(Self.name, flags: O_RDWR | O_CREAT)
        else { return true }
        // The pull before this one may have removed the file since it was opened.
        guard DirectoryHandle.lock(file.descriptor), (try? staging.status(Self.name)) != nil else {
            root.unlock()
            return false
        }
        held = (staging, file)
        return true
    }
}
