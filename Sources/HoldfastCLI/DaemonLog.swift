internal import Foundation
internal import Logging
internal import Synchronization

/// Writes the daemon's log to standard error. Code that logs only puts a line into a queue. A thread of its own writes
/// the lines, so that the node goes on even if nobody reads standard error.
///
/// Invariant: at most `bytesMax` bytes wait in the queue. Further lines are dropped and counted. The log says how many
/// were dropped once there is room again.
final class DaemonLog: Sendable {
    private struct State {
        var waiting: [UInt8] = []
        var dropped = 0
        var repeated = RepeatedLines()
        var isClosed = false
    }

    /// How many bytes may wait: some ten thousand lines.
    static let bytesMax = 1 << 20
    /// How long `close` waits for somebody to read the last lines, in seconds.
    private static let patience = 1.0
    /// How often the thread checks whether lines were left out, in seconds.
    private static let lookPause = 1.0

    private let descriptor: Int32
    private let state = Mutex(State())
    private let hasMore = DispatchSemaphore(value: 0)
    private let isDone = DispatchSemaphore(value: 0)

    /// Starts the thread that writes to `descriptor`.
    init(to descriptor: Int32 = STDERR_FILENO) {
        self.descriptor = descriptor
        let thread = Thread { self.write() }
        thread.name = "hf-log"
        thread.start()
    }

    /// A handler for `LoggingSystem.bootstrap`.
    func handler(label: String) -> any LogHandler {
        Handler(log: self, lines: StreamLogHandler(label: label, stream: Lines(log: self)))
    }

    /// Waits a moment until the last lines are written, and ends the thread.
    func close() {
        state.withLock { $0.isClosed = true }
        hasMore.signal()
        _ = isDone.wait(timeout: .now() + Self.patience)
    }

    /// Whether to write a line with this message.
    fileprivate func takes(_ message: String) -> Bool {
        state.withLock { $0.repeated.takes(message, now: Clock.nanoseconds()) }
    }

    fileprivate func append(_ line: String) {
        let wakes = state.withLock { state in
            guard state.waiting.count + line.utf8.count <= Self.bytesMax else {
                state.dropped += 1
                return false
            }
            defer { state.waiting.append(contentsOf: line.utf8) }
            return state.waiting.isEmpty
        }
        if wakes { hasMore.signal() }
    }

    // MARK: On its thread

    private func write() {
        while true {
            _ = hasMore.wait(timeout: .now() + Self.lookPause)
            tellWhatIsMissing()
            let (bytes, isClosed) = state.withLock { state in
                defer { state.waiting = [] }
                return (state.waiting, state.isClosed)
            }
            // If standard error fails, there is no other place to report it.
            _ = bytes.withUnsafeBytes { Descriptor.writeAll(descriptor, $0) }
            if isClosed {
                isDone.signal()
                return
            }
        }
    }

    /// Logs how many lines were dropped or left out.
    private func tellWhatIsMissing() {
        let (dropped, repeated) = state.withLock { state in
            defer { state.dropped = 0 }
            return (state.dropped, state.repeated.ended(now: Clock.nanoseconds()))
        }
        let lines = StreamLogHandler(label: "holdfast", stream: Lines(log: self))
        func tell(_ message: Logger.Message, _ metadata: Logger.Metadata) {
            lines.log(
                event: LogEvent(
                    level: .warning, message: message, metadata: metadata, source: "HoldfastCLI", file: #fileID,
                    function: #function, line: #line))
        }
        if dropped > 0 { tell("log lines were dropped, because nobody read standard error", ["lines": "\(dropped)"]) }
        for (message, lines) in repeated {
            tell("more lines like this one were left out", ["lines": "\(lines)", "like": "\(message)"])
        }
    }

    /// Puts the lines of swift-log into the queue. They may contain text from peers and clients, so control characters
    /// are written out: see `Visible`.
    private struct Lines: TextOutputStream, Sendable {
        let log: DaemonLog

        mutating func write(_ line: String) {
            log.append(Visible.line(line.hasSuffix("\n") ? String(line.dropLast()) : line) + "\n")
        }
    }

    /// Leaves out messages that repeat too often.
    private struct Handler: LogHandler {
        let log: DaemonLog
        var lines: StreamLogHandler

        var logLevel: Logger.Level {
            get { lines.logLevel }
            set { lines.logLevel = newValue }
        }
        var metadata: Logger.Metadata {
            get { lines.metadata }
            set { lines.metadata = newValue }
        }
        var metadataProvider: Logger.MetadataProvider? {
            get { lines.metadataProvider }
            set { lines.metadataProvider = newValue }
        }

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { lines[metadataKey: key] }
            set { lines[metadataKey: key] = newValue }
        }

        func log(event: LogEvent) {
            if log.takes("\(event.message)") { lines.log(event: event) }
        }
    }
}
