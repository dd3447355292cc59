internal import Foundation

/// Writes to a path that the user has named, and that may exist. Only a plain file is ever replaced.
enum Output {
    /// Whether the path is `-`, or another name of standard output, such as `/dev/stdout`.
    static func isStandard(_ path: String) -> Bool {
        var (named, standard) = (stat(), stat())
        // Nobody reads the null device, so what else is printed does no harm there.
        return path == "-"
            || path != "/dev/null" && stat(path, &named) == 0 && fstat(STDOUT_FILENO, &standard) == 0
                && (named.st_dev, named.st_ino) == (standard.st_dev, standard.st_ino)
    }

    /// Writes into a pipe, a character device or a link as a shell would. A plain file is replaced in one step, so that
    /// a failure leaves what was there.
    static func write(_ bytes: UnsafeRawBufferPointer, to typed: String) throws(Failure) {
        if isStandard(typed) { return StandardOutput.raw(bytes) }
        let path = try TypedPath.read(typed, from: "the output")
        var (name, target) = (stat(), stat())
        let exists = lstat(path, &name) == 0
        if stat(path, &target) == 0, target.st_mode & S_IFMT == S_IFBLK {
            throw .file("'\(path)' is a disk. Name a file.")
        }
        let isReplaced = !exists || name.st_mode & S_IFMT == S_IFREG
        // A name of its own, because the file's name may be as long as a name can be.
        let draft = isReplaced ? NewFile.folder(of: path) + "/.holdfast-\(UUID())" : path
        let descriptor = open(draft, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOCTTY | (isReplaced ? O_EXCL : O_TRUNC), 0o666)
        guard descriptor >= 0 else { throw failure(path, errno) }
        if exists, isReplaced {
            // A private file stays private. Only root can keep the owner, and some file systems keep neither.
            _ = fchown(descriptor, name.st_uid, name.st_gid)
            _ = fchmod(descriptor, name.st_mode & 0o777)
        }
        var fault = Descriptor.writeAll(descriptor, bytes) ? 0 : errno
        if close(descriptor) != 0, fault == 0 { fault = errno }
        if isReplaced, fault == 0, rename(draft, path) != 0 { fault = errno }
        guard fault != 0 else { return }
        if isReplaced { unlink(draft) }
        throw failure(path, fault)
    }

    private static func failure(_ path: String, _ number: Int32) -> Failure {
        .file("Cannot write '\(path)': \(String(cString: strerror(number))). Choose another path.")
    }
}
