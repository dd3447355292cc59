internal import Foundation

/// A file that must not exist before, written line by line. It is on the disk once `finish` returns.
struct NewFile: ~Copyable {
    private let path: String
    private let handle: FileHandle

    /// Refuses `-` and whatever is at the path: what goes into such a file must not get lost in a pipe or a device.
    init(_ typed: String) throws(Failure) {
        let path = try TypedPath.read(typed, from: "a new file")
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else {
            throw errno == EEXIST ? .file("'\(path)' exists; name another file") : Self.failed(path)
        }
        self.path = path
        handle = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
    }

    func write(line: String) throws(Failure) {
        let isWritten = Array((line + "\n").utf8).withUnsafeBytes { Descriptor.writeAll(handle.fileDescriptor, $0) }
        guard isWritten else { throw Self.failed(path) }
    }

    /// Makes the file and its name durable.
    consuming func finish() throws(Failure) {
        let directory = open(Self.folder(of: path), O_RDONLY | O_DIRECTORY)
        defer { close(directory) }
        guard fsync(handle.fileDescriptor) == 0, directory >= 0, fsync(directory) == 0 else { throw Self.failed(path) }
    }

    /// Removes a file that was not finished.
    consuming func remove() { unlink(path) }

    /// The directory that holds a file. Foundation's `deletingLastPathComponent` crashes on a name of one character.
    static func folder(of path: String) -> String {
        path.utf8.lastIndex(of: UInt8(ascii: "/")).map { String(decoding: path.utf8[...$0], as: UTF8.self) } ?? "."
    }

    private static func failed(_ path: String) -> Failure {
        .file("'\(path)' cannot be written: \(String(cString: strerror(errno)))")
    }
}
