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
        /// Each level by itself, so that a flood of small things hides no error.
        var repeated: [Logger.Level: RepeatedLines] = [:]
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
    var handler: LineLog { LineLog { if self.takes($0) { self.append($0.text()) } } }

    /// Waits a moment until the last lines are written, and ends the thread.
    func close() {
        state.withLock { $0.isClosed = true }
        hasMore.signal()
        _ = isDone.wait(timeout: .now() + Self.patience)
    }

    /// Whether to write this line.
    private func takes(_ line: LogLine) -> Bool {
        let fields = line.level >= .warning ? line.fields : nil
        return state.withLock {
            $0.repeated[line.level, default: RepeatedLines()].takes(line.sentence, fields, now: Clock.nanoseconds())
        }
    }

    private func append(_ line: String) {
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
            let isClosed = state.withLock { $0.isClosed }
            tellWhatIsMissing(now: isClosed ? .max : Clock.nanoseconds())
            let bytes = state.withLock { state in
                defer { state.waiting = [] }
                return state.waiting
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
    private func tellWhatIsMissing(now: UInt64) {
        let lines = state.withLock { state in
            var lines: [LogLine] = []
            if state.dropped > 0 {
                let sentence = "Some log lines were dropped, because nobody read standard error."
                lines.append(LogLine(.warning, sentence, ["lines": "\(state.dropped)"]))
                state.dropped = 0
            }
            for level in Logger.Level.allCases {
                for (message, count) in state.repeated[level]?.ended(now: now) ?? [] {
                    let times = count == 1 ? "once more" : "\(count) more times"
                    let sentence =
                        message.isEmpty
                        ? "The log left out \(count) other lines." : "This happened \(times): \(message)"
                    lines.append(LogLine(level, sentence))
                }
            }
            return lines
        }
        for line in lines { append(line.text()) }
    }
}
