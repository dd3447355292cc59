internal import Holdfast
internal import Synchronization

/// Shows on standard error that a verb waits for an answer, and why.
final class WaitingLine: Sendable {
    private let shown = Mutex<(seconds: Int, reason: String?)>((0, nil))
    private let awaited: String

    /// A line that reads "Waiting for" and `awaited`.
    init(for awaited: String = "an answer") { self.awaited = awaited }

    /// Takes a report of `Store.observeWaiting`.
    func update(_ delay: Delay?) {
        if let delay { return update(seconds: delay.milliseconds / 1000, reason: delay.reason) }
        shown.withLock { $0 = (0, nil) }
        StandardError.eraseNotice()
    }

    /// A terminal sees the seconds pass, and a file gets a line every ten seconds.
    func update(seconds: Int, reason: String?) {
        shown.withLock { shown in
            defer { shown.seconds = seconds }
            let text = "Waiting for \(awaited) (\(seconds) s)."
            if !StandardError.isTerminal {
                guard seconds / 10 > shown.seconds / 10 else { return }
                StandardError.line(text + (reason.map { " " + $0 } ?? ""))
            } else if let reason, reason != shown.reason {
                shown.reason = reason
                // A progress bar may stand on this line. It draws itself again below.
                StandardError.write(StandardError.lineEraser)
                StandardError.line(reason)
                StandardError.notice(text)
            } else if seconds > shown.seconds {
                StandardError.notice(text)
            }
        }
    }
}
