internal import Primitives
internal import Glibc
internal import Logging

/// One line of the log: time, level, the sentence, and then the fields.
///
/// ```
/// 2026-01-05T03:12:09.481Z info     Node 2 is the leader.  term=7
/// ```
struct LogLine: Sendable {
    let level: Logger.Level
    let sentence: String
    /// `name=value`, ordered by name. A value with spaces stands in quotes.
    let fields: String

    init(_ level: Logger.Level, _ sentence: String, _ metadata: Logger.Metadata = [:]) {
        self.level = level
        self.sentence = sentence
        fields = metadata.sorted { $0.key < $1.key }.map { "\($0.key)=\(Self.quoted("\($0.value)"))" }
            .joined(separator: " ")
    }

    /// The line with its line break. It may contain text from peers and clients, so control characters are written
    /// out: see `Visible`.
    func text(at time: timespec = now) -> String {
        let name = level.rawValue + String(repeating: " ", count: 9 - level.rawValue.count)
        return "\(Self.stamp(time)) \(name)\(Visible.line(fields.isEmpty ? sentence : "\(sentence)  \(fields)"))\n"
    }

    private static var now: timespec {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return time
    }

    private static func stamp(_ time: timespec) -> String {
        UTCTime(milliseconds: time.tv_sec * 1_000 + time.tv_nsec / 1_000_000).rfc3339
    }

    private static func quoted(_ value: String) -> String {
        guard value.isEmpty || value.utf8.contains(where: " \"".utf8.contains) else { return value }
        return "\"" + value.unicodeScalars.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : "\($0)" }.joined() + "\""
    }
}

/// Makes a `LogLine` of every event.
struct LineLog: LogHandler {
    var logLevel = Logger.Level.info
    var metadata: Logger.Metadata = [:]
    let write: @Sendable (LogLine) -> Void

    /// Writes at once. If standard error fails, there is no other place to report it.
    static let standardError = LineLog { line in
        _ = Array(line.text().utf8).withUnsafeBytes { Descriptor.writeAll(STDERR_FILENO, $0) }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        write(LogLine(event.level, "\(event.message)", metadata.merging(event.metadata ?? [:]) { $1 }))
    }
}
