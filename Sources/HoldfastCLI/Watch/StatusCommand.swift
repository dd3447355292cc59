internal import ArgumentParser
internal import Holdfast

/// `holdfast status [--watch]`.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Say whether everything is all right, and what to do if not.",
        discussion: """
            The exit status is 0 if all is well, 1 for a warning, and 2 if something is critical or no node \
            answers. --wide shows all conditions, and what each node has measured.

            Example:
              holdfast status
              holdfast status --watch
            """)

    @Flag(help: "Refresh the status every two seconds, until Ctrl-C.")
    var watch = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    private static let pause = Duration.seconds(2)
    /// An old "OK" must not stay on the screen for the usual timeout.
    private static let watchTimeoutSeconds = 5.0

    func run() async throws {
        SiteNote.forget()
        var options = global
        if watch {
            Interrupt.exitWhenReaderLeaves()
            options.json = true  // The screen shows an outage, so no line about waiting is needed.
            if options.failsFast { options.timeout = Self.watchTimeoutSeconds }
        }
        while true {
            do {
                let level = try await options.withStore { store in try await look(at: store) }
                guard level != .ok else { return }
                throw ExitCode(level == .warning ? 1 : 2)
            } catch {
                guard let failure = Failure(reporting: error), failure.status != ExitStatus.usage else { throw error }
                // Monitors read only standard output.
                var problem = failure.error
                problem.message = Failure.withoutSecrets(problem.message)
                show(Overview(failure: problem))
                guard watch, failure.status != ExitStatus.permission else { throw ExitCode(2) }
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    /// A watch keeps its store, which learns of new members and so outlives the nodes that it was given.
    private func look(at store: Store) async throws -> Overview.Level {
        while true {
            let overview = try await store.overview()
            show(overview)
            guard watch, !StandardOutput.hasNoReader else { return overview.level }
            try await Task.sleep(for: Self.pause)
        }
    }

    private func show(_ overview: Overview) {
        if global.json { return StandardOutput.json(overview) }
        let lines = StatusScreen(overview: overview, arguments: CommandLine.arguments).lines
        // On a terminal, each round replaces the one before.
        let (before, after) = !watch ? ("", "") : StandardOutput.isTerminal ? ("\u{1B}[H\u{1B}[J", "") : ("", "\n")
        StandardOutput.bytes(Array((before + lines.map { Visible.line($0) + "\n" }.joined() + after).utf8))
    }
}
