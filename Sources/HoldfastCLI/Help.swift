internal import ArgumentParser

/// The help texts, laid out for a screen of 80 columns.
enum Help {
    /// The help of `verb`.
    static func text(of verb: VerbPath) -> String {
        guard !verb.words.isEmpty else { return overview }
        let text = HoldfastCommand.helpMessage(for: verb.command, columns: Screen.usualColumns)
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        while let last = lines.last, last.isEmpty || last.hasPrefix("  See '") { lines.removeLast() }
        let more =
            verb.isGroup
            ? "More about a command: \(verb.text) COMMAND --help"
            : "Options of all commands, such as --endpoint and --json: holdfast --help"
        return (lines.flatMap { $0.hasPrefix("USAGE: ") ? usage($0) : [$0] } + ["", more]).joined(separator: "\n")
    }

    /// With the prompt after it, this fits a screen of 24 lines.
    private static var overview: String {
        let rare = [
            "bucket", "events", "automation", "node", "env", "audit", "snapshot", "plan", "bench", "completion", "pipe",
            "version",
        ]
        let verbs = VerbPath().children.filter { !rare.contains($0.name) }.map { verb in
            "  \(verb.name)\(String(repeating: " ", count: max(1, 12 - verb.name.count)))\(verb.command.configuration.abstract)"
        }
        return """
            \(HoldfastCommand.configuration.abstract)
            \(verbs.joined(separator: "\n"))
            \(Screen.wrapped("  " + rare.joined(separator: ", "), columns: Screen.usualColumns))

              --endpoint HOST:PORT  Use this cluster (or set HOLDFAST_ENDPOINT).
              --token-file FILE     Use the token in this file (or set HOLDFAST_TOKEN).
              --login NAME          Use this saved cluster and token (or HOLDFAST_LOGIN).
              --local DIR           Use this directory, with no server (or HOLDFAST_LOCAL).
              --timeout SECONDS     Wait this long for an answer, even if nodes are down.
              --json  --wide  --log-level LEVEL   Print JSON, all details, or more logs.
            Example: holdfast model push llama ./llama --local ./store
            More about a command: holdfast COMMAND --help
            """
    }

    /// Breaks the line of usage before an option. The parser leaves it as long as it is.
    private static func usage(_ line: String) -> [String] {
        var lines: [String] = []
        for part in line.replacing(" [", with: "\n[").replacing(" --", with: "\n--").split(separator: "\n") {
            if let last = lines.last, last.count + 1 + part.count <= Screen.usualColumns {
                lines[lines.count - 1] += " " + part
            } else {
                lines.append((lines.isEmpty ? "" : "         ") + part)
            }
        }
        return lines
    }
}
