internal import Primitives
internal import Glibc
internal import FoundationEssentials
internal import NIOCore
internal import NIOPosix

/// Runs file work, hashing or parsing on a thread that may block.
func offThePool<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws -> Value {
    try await NIOThreadPool.singleton.runIfActive(work)
}

/// A scratch file. Without a name, its bytes go when nobody holds it any more, also after a crash. All its calls block.
final class SpoolFile: Sendable {
    private let descriptor: Int32

    /// - Parameter name: opens or makes the file of this name, which stays.
    init(in directory: String, keptAs name: String? = nil) throws {
        do {
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        } catch {
            throw Refusal(.insufficientStorage, "The gateway cannot make its directory: \(systemReason(for: error)).")
        }
        let path = "\(directory)/\(name ?? "upload-" + .randomKey())"
        let opened = open(path, O_RDWR | O_CREAT | O_CLOEXEC | (name == nil ? O_EXCL : O_NOFOLLOW), 0o600)
        guard opened >= 0 else { throw Self.failure(errno) }
        descriptor = opened
        guard name != nil || unlink(path) == 0 else { throw Self.failure(errno) }
    }

    deinit {
        // Freeing many gigabytes takes seconds.
        NIOThreadPool.singleton.submit { [descriptor] _ in close(descriptor) }
    }

    /// Throws unless the disk has `bytes` free, beyond the reserve.
    func require(free bytes: UInt64) throws {
        var disk = statvfs()
        guard fstatvfs(descriptor, &disk) == 0 else { throw Self.failure(errno) }
        let free = UInt64(disk.f_bavail) * UInt64(disk.f_frsize)
        let reserve = min(Limits.spoolReserveBytes, UInt64(disk.f_blocks) * UInt64(disk.f_frsize) / 16)
        guard free < bytes + reserve else { return }
        throw Refusal(
            .insufficientStorage,
            "The upload does not fit. It waits for its commit on a disk with \(ByteSize.roundedDown(free)) free, and uploads "
                + "may take half of that. Commit fewer files at once, or use: holdfast model push NAME PATH")
    }

    func write(_ bytes: ByteBuffer, at offset: UInt64) throws {
        try bytes.withUnsafeReadableBytes { all in
            guard let base = all.baseAddress else { return }
            try Self.repeating(all.count) { pwrite(descriptor, base + $0, all.count - $0, off_t(offset) + off_t($0)) }
        }
    }

    func read(_ count: Int, at offset: UInt64) throws -> ByteBuffer {
        var bytes = ByteBuffer()
        try bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { room in
            guard let base = room.baseAddress else { return 0 }
            try Self.repeating(count) { pread(descriptor, base + $0, count - $0, off_t(offset) + off_t($0)) }
            return count
        }
        return bytes
    }

    func size() throws -> UInt64 {
        var facts = stat()
        guard fstat(descriptor, &facts) == 0 else { throw Self.failure(errno) }
        return UInt64(facts.st_size)
    }

    func truncate(to bytes: UInt64) throws {
        guard ftruncate(descriptor, off_t(bytes)) == 0 else { throw Self.failure(errno) }
    }

    /// Repeats a call that moves some bytes until it has moved `count`.
    private static func repeating(_ count: Int, _ call: (_ done: Int) -> Int) throws {
        var done = 0
        while done < count {
            let moved = call(done)
            if moved < 0, errno == EINTR { continue }
            guard moved > 0 else { throw failure(moved == 0 ? EIO : errno) }
            done += moved
        }
    }

    private static func failure(_ code: Int32) -> Refusal {
        Refusal(
            code == ENOSPC || code == EDQUOT ? .insufficientStorage : .serviceUnavailable,
            "The gateway cannot keep a file on its disk: \(String(cString: strerror(code))).")
    }
}

extension String {
    /// 128 bits that nobody can guess, in hex.
    static func randomKey() -> String { Hex.encode((0..<16).map { _ in UInt8.random(in: 0...255) }) }
}
