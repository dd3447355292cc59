import Glibc
import TestSupport

extension ScratchDirectory {
    /// Every path below, files with their bytes, in byte order.
    func tree() throws -> [String] {
        try ScratchDirectory.walk(path).map { path in
            ScratchDirectory.isDirectory(path) ? path : "\(path) \(try bytes(of: path))"
        }
    }
}

/// The bytes of a file.
func bytes(of path: String) throws -> [UInt8] {
    let descriptor = open(path, O_RDONLY)
    guard descriptor >= 0 else { throw Unexpected("cannot open \(path)") }
    defer { close(descriptor) }
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { throw Unexpected("cannot examine \(path)") }
    var bytes = [UInt8](repeating: 0, count: Int(status.st_size))
    let count = bytes.count
    guard read(descriptor, &bytes, count) == count else { throw Unexpected("cannot read \(path)") }
    return bytes
}

/// Makes or overwrites a file, whatever its permissions.
func put(_ bytes: [UInt8], at path: String) throws {
    chmod(path, 0o600)
    let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
    guard descriptor >= 0 else { throw Unexpected("cannot make \(path)") }
    defer { close(descriptor) }
    guard write(descriptor, bytes, bytes.count) == bytes.count else {
        throw Unexpected("cannot write \(path)")
    }
}
