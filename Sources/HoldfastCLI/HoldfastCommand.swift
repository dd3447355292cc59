internal import ArgumentParser

/// The root of the command line: `holdfast VERB …`.
struct HoldfastCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfast",
        abstract: "A replicated store for keys and for the weights of models.",
        discussion: """
            Say where to work with --endpoint HOST:PORT (a running cluster) or --local DIR (a directory, no daemon);
            HOLDFAST_ENDPOINT and HOLDFAST_LOCAL stand in for them.

            Example:
              holdfast --endpoint 127.0.0.1:7001 model pull all-minilm ./model
              holdfast key put greeting hello --local ./data
            """,
        subcommands: [
            NodeCommand.self, ServeCommand.self, KeyCommand.self, ModelCommand.self, TensorCommand.self,
            ClusterCommand.self, SiteCommand.self, SnapshotCommand.self, BenchCommand.self, VersionCommand.self,
        ]
    )

    /// Parsed here so that the global options may stand before the verb as well as after it.
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    /// Parses and runs `arguments` (without the program's name), reports what failed, and returns the exit status.
    static func perform(_ arguments: [String]) async -> Int32 {
        let arguments = asksForVersion(arguments) ? ["version"] + arguments.dropFirst() : arguments
        do {
            var command = try parseAsRoot(arguments)
            try await Screen.$isWide.withValue(arguments.prefix { $0 != "--" }.contains("--wide")) {
                if var asynchronous = command as? any AsyncParsableCommand {
                    try await asynchronous.run()
                } else {
                    try command.run()
                }
            }
            if let fault = StandardOutput.fault {
                throw Failure.file("some of the output could not be written to standard output: \(fault)")
            }
            return ExitStatus.ok
        } catch {
            return report(error, json: arguments.prefix { $0 != "--" }.contains("--json"))
        }
    }

    /// Whether the first word asks for the version of the program. After a verb, `--version` names that of a model.
    static func asksForVersion(_ arguments: [String]) -> Bool { ["--version", "-v"].contains(arguments.first) }

    /// Prints `error` where it belongs and returns the exit status that it means.
    private static func report(_ error: any Error, json: Bool) -> Int32 {
        if let failure = Failure(reporting: error) {
            if json { StandardError.write(failure.json + "\n") } else { StandardError.text(failure.text) }
            return failure.status
        }
        let code = exitCode(for: error)
        let message = fullMessage(for: error)
        if code == .success {
            StandardOutput.text(message)
        } else if message.isEmpty {
            // The verb has said what it had to say; the status is its answer.
            return code.rawValue
        } else if json {
            StandardError.write(Failure.usage(Self.message(for: error)).json + "\n")
        } else {
            StandardError.text(message)
        }
        return code.rawValue
    }
}

/// The entry point of the program.
@main
enum Main {
    static func main() async {
        Interrupt.ignoreBrokenPipes()
        let status = await HoldfastCommand.perform(Array(CommandLine.arguments.dropFirst()))
        SiteNote.print(status: status, json: CommandLine.arguments.prefix { $0 != "--" }.contains("--json"))
        Interrupt.exit(status)
    }
}
