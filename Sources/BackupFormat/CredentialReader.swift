internal import Glibc
internal import NIOCore
internal import Primitives
internal import ReplicaCore
internal import Storage

/// Gets a short text from a file or a command, within a time. It blocks its thread.
struct CredentialReader {
    /// A session token has a few kilobytes.
    private static let bytesMax = 64 << 10
    private static let secondsMax: Int64 = 60

    /// What messages call the file or the command. They never show a command, because it may hold a secret.
    let source: String
    private let deadline = NIODeadline.now() + .seconds(secondsMax)

    init(source: String) { self.source = source }

    func contents(of path: String) throws(Refusal) -> [UInt8] {
        let descriptor: Int32
        do throws(FileError) {
            descriptor = try OpenFile(path, O_RDONLY | O_NONBLOCK | O_NOCTTY).release()
        } catch {
            throw failure("cannot be read", error.number)
        }
        defer { close(descriptor) }
        return try drain(descriptor)
    }

    /// The token in a file.
    func token(in path: String) throws(Refusal) -> String { try token(contents(of: path)) }

    /// One line of ASCII, without the white space around it.
    func token(_ bytes: [UInt8]) throws(Refusal) -> String {
        var line = SavedText.utf8(bytes).drop { $0 <= 0x20 }
        while let last = line.last, last <= 0x20 { line.removeLast() }
        guard !line.isEmpty, line.allSatisfy({ $0 >= 0x20 && $0 < 0x7f }) else {
            throw Refusal(.permissionDenied, "\(source) must be one line of ASCII, and not be empty.")
        }
        return String(decoding: line, as: UTF8.self)
    }

    /// Runs a line with `sh`. It gets no input, and its errors go where those of this process go.
    func output(of command: String) throws(Refusal) -> [UInt8] {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw failure("cannot start", errno) }
        defer { close(ends[0]) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        var child = pid_t()
        let number = Self.spawn(command, writingTo: ends[1], &child)
        close(ends[1])
        guard number == 0 else { throw failure("cannot start", number) }
        var status: Int32 = 0
        let bytes: [UInt8]
        do throws(Refusal) {
            bytes = try drain(ends[0])
            while waitpid(child, &status, WNOHANG) == 0 {
                guard NIODeadline.now() < deadline else { throw tooSlow }
                usleep(2_000)
            }
        } catch {
            kill(-child, SIGKILL)
            while waitpid(child, &status, 0) < 0, errno == EINTR {}
            throw error
        }
        guard status == 0 else {
            let how = status & 0x7f == 0 ? "status \(status >> 8)" : "signal \(status & 0x7f)"
            throw Refusal(
                .permissionDenied,
                "\(source) has ended with \(how). Its messages are on the standard error of the node or command that ran it."
            )
        }
        return bytes
    }

    /// Starts the command in a process group of its own, so that all its parts can be ended. Returns 0 or an error number.
    private static func spawn(_ command: String, writingTo output: Int32, _ child: inout pid_t) -> Int32 {
        var (actions, attributes) = (posix_spawn_file_actions_t(), posix_spawnattr_t())
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        let words: [UnsafeMutablePointer<CChar>?] = [strdup("sh"), strdup("-c"), strdup(command), nil]
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
            for word in words { free(word) }
        }
        posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        // The command must not inherit the signals that this program blocks or ignores.
        var (none, all) = (sigset_t(), sigset_t())
        sigemptyset(&none)
        sigfillset(&all)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setsigdefault(&attributes, &all)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        return posix_spawn(&child, "/bin/sh", &actions, &attributes, words, environ)
    }

    private func drain(_ descriptor: Int32) throws(Refusal) -> [UInt8] {
        var (bytes, part) = ([UInt8](), [UInt8](repeating: 0, count: 4_096))
        while bytes.count <= Self.bytesMax {
            var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            let ready = poll(&wanted, 1, Int32(clamping: max((deadline - .now()).nanoseconds / 1_000_000, 0)))
            guard ready != 0 else { throw tooSlow }
            let count = ready < 0 ? -1 : read(descriptor, &part, 4_096)
            if count == 0 { return bytes }
            guard count > 0 || errno == EINTR || errno == EAGAIN else { throw failure("cannot be read", errno) }
            bytes += part.prefix(max(count, 0))
        }
        throw Refusal(.permissionDenied, "\(source) gives more than \(Self.bytesMax) bytes, so it has no credentials.")
    }

    private var tooSlow: Refusal {
        Refusal(.unavailable, "\(source) has not ended after \(Self.secondsMax) seconds. It must not ask for input.")
    }

    private func failure(_ what: String, _ number: Int32) -> Refusal {
        Refusal(.permissionDenied, "\(source) \(what): \(String(cString: strerror(number))).")
    }
}
