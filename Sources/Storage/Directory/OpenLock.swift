internal import CHoldfast
internal import Glibc

/// The lock of a data directory, held by this process.
///
/// A server first locks a second file: its claim. While the claim stands nobody else takes the lock, and a local node
/// that has the lock gives it up. The system ends both when a process dies.
final class OpenLock: Sendable {
    /// How long a server waits for the lock: 2,000 pauses of 10 ms.
    private static let pausesMax = 2_000
    private static let pauseMicroseconds: UInt32 = 10_000

    let closing = Closing()
    private let file: OpenFile
    private let claim: OpenFile

    init(_ layout: DataLayout, asServer: Bool = false) throws(DirectoryError) {
        let isTaken: Bool
        let holder: Int32?
        do throws(FileError) {
            file = try OpenFile(layout.lock, O_RDWR | O_CREAT)
            claim = try OpenFile(layout.claim, O_RDWR | O_CREAT)
            let mayLock = asServer ? try Self.take(claim: claim) : !Self.isClaimed(claim)
            if mayLock { isTaken = try Self.lock(file, pauses: asServer ? Self.pausesMax : 0) } else { isTaken = false }
            holder = isTaken ? nil : try Self.holder(file)
        } catch {
            throw DirectoryError(error, doing: "lock the data directory")
        }
        guard isTaken else {
            let name = holder.map { "process \($0)" } ?? "another process"
            throw DirectoryError(.locked(holder), "\(layout.root) is in use by \(name). Stop that process first.")
        }
        // Only a hint for whoever finds it locked: neither synced, nor removed, nor worth failing on a full disk.
        _ = ftruncate(file.descriptor, 0)
        _ = try? file.write(Array("\(getpid())\n".utf8), at: 0)
    }

    deinit {
        // Here, since the files are closed only after this.
        chf_unlock(file.descriptor)
        _ = Self.control(claim, Self.setLock, F_UNLCK)
        closing.done()
    }

    /// Whether a server has the directory, or waits for it.
    static func isClaimed(_ claim: borrowing OpenFile) -> Bool { control(claim, getLock, F_RDLCK) == F_WRLCK }

    /// Locks a file or a directory; false if another process still has it after so many pauses.
    static func lock(_ file: borrowing OpenFile, pauses: Int = pausesMax) throws(FileError) -> Bool {
        for pause in 0...pauses {
            if pause > 0 { usleep(pauseMicroseconds) }
            let number = chf_lock_exclusive(file.descriptor)
            if number == 0 { return true }
            guard number == EWOULDBLOCK else { throw FileError(action: "lock", path: file.path, number: number) }
        }
        return false
    }

    private static func take(claim: borrowing OpenFile) throws(FileError) -> Bool {
        if control(claim, setLock, F_WRLCK) != nil { return true }
        guard errno == EAGAIN || errno == EACCES else { throw FileError.now("lock", claim.path) }
        return false
    }

    /// F_OFD_GETLK and F_OFD_SETLK of fcntl(2). Unlike flock(2), such a lock can be seen without taking it.
    private static let getLock: Int32 = 36
    private static let setLock: Int32 = 37

    /// Returns the type of lock that the system answers with; nil if the call fails.
    private static func control(_ file: borrowing OpenFile, _ command: Int32, _ type: Int32) -> Int32? {
        var whole = flock()
        whole.l_type = Int16(type)
        return fcntl(file.descriptor, command, &whole) == 0 ? Int32(whole.l_type) : nil
    }

    private static func holder(_ file: borrowing OpenFile) throws(FileError) -> Int32? {
        Int32(String(decoding: try file.read(count: 16).prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self))
    }
}
