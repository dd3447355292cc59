internal import FoundationEssentials
internal import Glibc
internal import Holdfast
internal import NIOCore
internal import NIOPosix

/// Holds a file while it is fetched. It has no name on the disk, so it ends with its last reference, and with the process.
final class FetchSpool: Sendable {
    private let descriptor: Int32
    private let directory: String

    /// Takes the room on the disk at once.
    init(bytes: UInt64, in directory: String) async throws {
        self.directory = directory
        descriptor = try await NIOThreadPool.singleton.runIfActive {
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
            let path = "\(directory)/fetch-\(UInt64.random(in: 0 ... .max))"
            let descriptor = Glibc.open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else { throw Self.failure(errno, in: directory) }
            var disk = statvfs()
            var code = unlink(path) == 0 && fstatvfs(descriptor, &disk) == 0 ? 0 : errno
            if code == 0 {
                let hasRoom = UInt64(disk.f_bavail) * UInt64(disk.f_frsize) >= bytes + Limits.fetchReserveBytes
                code = hasRoom ? posix_fallocate(descriptor, 0, Int(bytes)) : ENOSPC
            }
            guard code == 0 else {
                close(descriptor)
                throw Self.failure(code, in: directory)
            }
            return descriptor
        }
    }

    /// Giving back the blocks of a large file takes time.
    deinit { NIOThreadPool.singleton.submit { [descriptor] _ in close(descriptor) } }

    func write(_ piece: ByteBuffer, at offset: UInt64) async throws {
        try await NIOThreadPool.singleton.runIfActive { [self] in
            var rest = piece
            while rest.readableBytes > 0 {
                let place = Int(offset) + piece.readableBytes - rest.readableBytes
                let count = rest.withUnsafeReadableBytes { pwrite(descriptor, $0.baseAddress, $0.count, place) }
                guard count > 0 || errno == EINTR else { throw Self.failure(errno, in: directory) }
                rest.moveReaderIndex(forwardBy: max(count, 0))
            }
        }
    }

    /// The first bytes of a range that was written.
    func read(_ range: Range<UInt64>) async throws -> ByteBuffer {
        try await NIOThreadPool.singleton.runIfActive { [self] in
            var piece = ByteBuffer()
            let wanted = min(range.count, Limits.upstreamPieceBytes)
            try piece.writeWithUnsafeMutableBytes(minimumWritableBytes: wanted) {
                let count = pread(descriptor, $0.baseAddress, wanted, Int(range.lowerBound))
                guard count > 0 else { throw Self.failure(count == 0 ? EIO : errno, in: directory) }
                return count
            }
            return piece
        }
    }

    private static func failure(_ code: Int32, in directory: String) -> HoldfastError {
        HoldfastError(
            code == ENOSPC || code == EDQUOT ? .resourceExhausted : .unavailable,
            "The gateway cannot hold the file in '\(directory)' while it fetches it: \(String(cString: strerror(code))). "
                + "Make room there, or fetch the model with: holdfast model import hf://NAME")
    }
}
