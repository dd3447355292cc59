internal import Primitives
internal import Holdfast

/// What the verbs for sites, backups and repairs tell people.
enum Report {
    /// Writes lines to standard output. Like a table, they fit 80 columns also in a file.
    static func print(_ lines: [String]) { StandardOutput.text(fitted(lines, after: CommandLine.arguments)) }

    /// The lines as one text that fits the screen. A suggested command gets a line of its own, and names the cluster
    /// that `arguments` name.
    static func fitted(_ lines: [String], after arguments: [String] = []) -> String {
        let parts = lines.flatMap { line -> [String] in
            guard let found = Suggestion(in: line) else { return [line] }
            return [found.lead, "   " + Failure.suggestion(found.command, after: arguments)]
        }
        let text = parts.map(Visible.line).joined(separator: "\n")
        return Screen.isWide ? text : Screen.wrapped(text, columns: Screen.usualColumns)
    }

    /// `1 key`, `2 keys`.
    static func count(_ number: some BinaryInteger, _ noun: String) -> String {
        "\(number) \(noun)\(number == 1 ? "" : "s")"
    }

    /// A recovery point, rounded up: it must never look better than it is.
    static func loss(_ seconds: Double) -> String {
        let stepsPerSecond: Double = seconds < 1 ? 1_000 : seconds < 10 ? 10 : seconds < 3_600 ? 1 : 1 / 60
        let rounded = (seconds * stepsPerSecond).rounded(.up) / stepsPerSecond
        return Units.seconds(rounded)
    }

    /// What a promotion by force may lose, as a sentence.
    static func lossSentence(_ seconds: Double?) -> String {
        seconds.map { "A promotion now loses at most the writes of the last \(loss($0))." }
            ?? "Nobody knows how much a promotion would lose."
    }
}

extension GlobalOptions {
    /// As `withStore`, for work that may take long: it shows that `title` is still at work.
    func withStore<Result>(showing title: String, _ body: (Store, Progress) async throws -> Result) async throws
        -> Result
    {
        try await withStore { store in
            try await Progress.showing(title, json: json) { progress in try await body(store, progress) }
        }
    }
}
