internal import Foundation
internal import Holdfast

/// Standard input and files as arguments.
enum Input {
    /// The longest value of a key, in bytes; the library checks it too.
    static let valueBytesMax = 512 << 10

    /// Standard input to its end.
    static func standard(limit: Int, what: String) throws(Failure) -> [UInt8] {
        if isatty(STDIN_FILENO) == 1 { StandardError.line("Type \(what), and end it with Ctrl-D.") }
        guard let bytes = Descriptor.readAll(STDIN_FILENO, limit: limit) else {
            throw .usage("Cannot read \(what) from standard input. It may have at most \(limit >> 10) KiB.")
        }
        return bytes
    }

    /// Standard input if it is a file or a pipe; else nil. Under systemd a command has the null device, which nobody has
    /// meant as input. Under cron it has an empty pipe, but so has a script that means an empty value.
    static func redirected(limit: Int, what: String) throws(Failure) -> [UInt8]? {
        var facts = stat()
        guard fstat(STDIN_FILENO, &facts) == 0, [S_IFREG, S_IFIFO, S_IFSOCK].contains(facts.st_mode & S_IFMT) else {
            return nil
        }
        let bytes = try standard(limit: limit, what: what)
        if bytes.isEmpty, facts.st_mode & S_IFMT != S_IFREG {
            StandardError.line(
                "WARNING: Standard input has brought nothing, so \(what) is empty. If you mean that, add '-'.")
        }
        return bytes
    }

    /// A file of text, or standard input for `-`. The result is UTF-8 without a byte-order mark, also if the file is
    /// UTF-16.
    static func file(_ path: String, limit: Int, what: String) throws(Failure) -> [UInt8] {
        SecretText.utf8(try exactFile(path, limit: limit, what: what))
    }

    /// The bytes of a file or a pipe, or of standard input for `-`.
    static func exactFile(_ typed: String, limit: Int, what: String) throws(Failure) -> [UInt8] {
        if typed == "-" { return try standard(limit: limit, what: what) }
        let path = try TypedPath.read(typed, from: what)
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw .usage("'\(path)' cannot be opened: \(String(cString: strerror(errno))). Check the path.")
        }
        defer { close(descriptor) }
        var status = stat()
        if fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFDIR {
            throw .usage("'\(path)' is a directory. Name a file.")
        }
        guard let bytes = Descriptor.readAll(descriptor, limit: limit) else {
            throw .usage("'\(path)' is longer than \(Units.bytes(UInt64(limit))), or cannot be read.")
        }
        return bytes
    }
}

extension Input {
    static var isTerminal: Bool { isatty(STDIN_FILENO) == 1 }

    /// Asks on standard error and reads one line of standard input.
    static func isConfirmed() -> Bool {
        StandardError.write("Type yes to go on: ")
        let answer = readLine(strippingNewline: true)
        if answer == nil { StandardError.write("\n") }
        return answer == "yes"
    }
}
