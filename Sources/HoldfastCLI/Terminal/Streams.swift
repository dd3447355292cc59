internal import Foundation
internal import Synchronization

/// Standard output, without a buffer: what was written is seen at once, also through a pipe.
enum StandardOutput {
    private static let isClosed = Atomic<Bool>(false)
    private static let error = Atomic<Int32>(0)

    /// Why some of the output was not written, for example because the disk is full; nil if nothing went wrong.
    static var fault: String? {
        let code = error.load(ordering: .relaxed)
        return code == 0 ? nil : String(cString: strerror(code))
    }

    /// Whether whoever read our output has gone: nothing more can be said.
    static var hasNoReader: Bool { isClosed.load(ordering: .relaxed) }

    /// Whether a person sees standard output.
    static var isTerminal: Bool { isatty(STDOUT_FILENO) == 1 }

    /// Writes one line for people. Control characters are written out (`Visible`), and it fits a terminal (`Screen`).
    static func line(_ text: String) { self.text(Visible.line(text)) }

    /// Writes several lines for people, each as `line` does.
    static func text(_ text: String) {
        bytes(Array((Screen.fitted(Visible.text(text), to: STDOUT_FILENO) + "\n").utf8))
    }

    /// Writes one line of data, such as a row of a table, and never breaks it. Control characters are written out.
    static func unbroken(_ text: String) { bytes(Array((Visible.line(text) + "\n").utf8)) }

    /// Writes exactly these bytes.
    static func bytes(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { raw($0) }
    }

    /// Writes exactly these bytes. If the reader has closed the pipe, the rest is dropped silently. Any other failure
    /// is a `fault`.
    static func raw(_ buffer: UnsafeRawBufferPointer) {
        StandardError.eraseNotice()
        guard !hasNoReader, !Descriptor.writeAll(STDOUT_FILENO, buffer) else { return }
        // If the program was started without standard output, nobody wants the output.
        if errno != EPIPE, errno != EBADF { error.store(errno, ordering: .relaxed) }
        isClosed.store(true, ordering: .relaxed)
    }

    /// Writes a value as one line of JSON.
    static func json(_ value: some Encodable) { bytes(Array((JSON.text(value) + "\n").utf8)) }
}

/// Standard error: messages for people and the progress bar.
enum StandardError {
    /// Whether a person sees standard error.
    static var isTerminal: Bool { isatty(STDERR_FILENO) == 1 }

    /// The width of the terminal in columns, or 80 where it does not say.
    static var columns: Int { Screen.columns(of: STDERR_FILENO) ?? Screen.usualColumns }

    /// Writes one line for people. Control characters are written out (`Visible`), and it fits a terminal (`Screen`).
    static func line(_ text: String) { self.text(Visible.line(text)) }

    /// Writes several lines for people, each as `line` does.
    static func text(_ text: String) { write(Screen.fitted(Visible.text(text), to: STDERR_FILENO) + "\n") }

    private static let gaveUpWaiting = Atomic<Bool>(false)

    /// If this is true, a write waits until somebody reads the output. If it is false, the write gives up after a second.
    static var waitsForReader: Bool {
        get { !gaveUpWaiting.load(ordering: .relaxed) }
        set { gaveUpWaiting.store(!newValue, ordering: .relaxed) }
    }

    /// Makes a terminal empty the line of its cursor.
    static let lineEraser = "\r\u{1B}[K"
    private static let showsNotice = Atomic<Bool>(false)
    private static let isInsideLine = Atomic<Bool>(false)

    /// Shows `text` on a terminal until anything else is written. A progress bar or a question on that line stays instead.
    static func notice(_ text: String) {
        guard !isInsideLine.load(ordering: .relaxed) else { return }
        send(lineEraser + text.prefix(columns - 1))
        showsNotice.store(true, ordering: .relaxed)
    }

    /// Takes a notice away, if one is shown.
    static func eraseNotice() {
        if showsNotice.exchange(false, ordering: .relaxed) { send(lineEraser) }
    }

    /// Writes `text` as it is.
    static func write(_ text: String) {
        eraseNotice()
        isInsideLine.store(text.last?.isNewline == false, ordering: .relaxed)
        send(text)
    }

    private static func send(_ text: String) {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            var ready = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
            guard waitsForReader || poll(&ready, 1, 1_000) > 0 else { return }
            // A pipe that is ready accepts this many bytes without waiting.
            let part = rest.prefix(waitsForReader ? rest.count : Int(PIPE_BUF))
            // If standard error fails, there is no other place to report it.
            guard part.withUnsafeBytes({ Descriptor.writeAll(STDERR_FILENO, $0) }) else { return }
            rest = rest.dropFirst(part.count)
        }
    }
}

/// Writes that do not stop half-way.
enum Descriptor {
    /// Writes the whole buffer, whatever the system takes at a time; false where the descriptor takes no more.
    static func writeAll(_ descriptor: Int32, _ buffer: UnsafeRawBufferPointer) -> Bool {
        var rest = buffer[...]
        while !rest.isEmpty {
            let count = write(descriptor, UnsafeRawBufferPointer(rebasing: rest).baseAddress, rest.count)
            if count < 0 {
                if errno == EINTR { continue }
                return false
            }
            rest = rest.dropFirst(count)
        }
        return true
    }

    /// Everything up to the end of a descriptor, at most `limit` bytes; nil where there is more or the read fails.
    static func readAll(_ descriptor: Int32, limit: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = read(descriptor, &chunk, chunk.count)
            if count < 0 {
                if errno == EINTR { continue }
                return nil
            }
            if count == 0 { return bytes }
            bytes.append(contentsOf: chunk[..<count])
            if bytes.count > limit { return nil }
        }
    }
}
