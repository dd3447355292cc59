internal import Glibc
internal import NIOCore

/// The address of a Unix socket at a path of any length.
///
/// SwiftNIO accepts a socket path of at most 103 bytes. For a longer path, this object opens the directory and uses
/// `/proc/self/fd`. So the address is valid only while this object lives.
final class SocketFile: Sendable {
    private static let pathBytesMax = 103

    private let directory: Int32?
    private let shortPath: String

    init(_ path: String) throws {
        guard path.utf8.count > Self.pathBytesMax, let slash = path.lastIndex(of: "/") else {
            (directory, shortPath) = (nil, path)
            return
        }
        let opened = open(String(path[...slash]), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard opened >= 0 else { throw IOError(errnoCode: errno, reason: "open") }
        (directory, shortPath) = (opened, "/proc/self/fd/\(opened)\(path[slash...])")
    }

    deinit { if let directory { close(directory) } }

    var address: SocketAddress { get throws { try SocketAddress(unixDomainSocketPath: shortPath) } }

    /// Makes a socket here that only this user can reach, in the place of an old one. The caller closes it.
    func bind() throws -> Int32 {
        let address = try address
        var status = stat()
        if lstat(shortPath, &status) == 0, status.st_mode & S_IFMT == S_IFSOCK { unlink(shortPath) }
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        // The file gets the mode of the socket, so it is never open to others.
        guard fchmod(descriptor, 0o600) == 0, address.withSockAddr({ Glibc.bind(descriptor, $0, socklen_t($1)) }) == 0
        else {
            let error = IOError(errnoCode: errno, reason: "bind")
            close(descriptor)
            throw error
        }
        return descriptor
    }
}
