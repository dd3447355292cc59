/// Decides which log lines are left out because the same message comes again and again: a pure value.
///
/// A stranger who can connect can cause a line each time. So at most `linesMax` lines of one message are written within
/// `period`, and a warning with the same fields only once. Afterwards the log says how many were left out.
struct RepeatedLines: Sendable {
    private struct Seen {
        var since: UInt64
        var lines = 0
        var leftOut = 0
        /// Hashes of the fields of the warnings that were written.
        var fields: Set<Int> = []
    }

    /// How many lines of one message are written within a period.
    static let linesMax = 20
    /// The length of a period, in nanoseconds: ten seconds.
    static let period: UInt64 = 10_000_000_000
    /// How many different messages are counted separately. Most messages have a fixed text; some contain names.
    static let messagesMax = 1_024

    /// How many characters of a message count when messages are compared.
    static let beginningMax = 300

    private var seen: [String: Seen] = [:]

    /// Whether to write a line with this message. `now` is in nanoseconds of a clock that never goes back.
    ///
    /// - Parameter fields: of a warning; nil for a line that may be written again with the same fields.
    mutating func takes(_ message: String, _ fields: String? = nil, now: UInt64) -> Bool {
        let beginning = String(message.prefix(Self.beginningMax))
        let key = seen[beginning] != nil || seen.count < Self.messagesMax ? beginning : ""
        var known = seen[key] ?? Seen(since: now)
        let isTaken =
            known.lines < Self.linesMax
            && fields.map { known.fields.insert((message + $0).hashValue).inserted } != false
        if isTaken { known.lines += 1 } else { known.leftOut += 1 }
        seen[key] = known
        return isTaken
    }

    /// Ends the periods that are over. Returns the messages of which lines were left out, and how many.
    mutating func ended(now: UInt64) -> [(message: String, lines: Int)] {
        let over = seen.filter { now >= $0.value.since + Self.period }
        for message in over.keys { seen[message] = nil }
        return over.filter { $0.value.leftOut > 0 }.map { ($0.key, $0.value.leftOut) }
            .sorted { $0.0 < $1.0 }
    }
}
