internal import ArgumentParser
internal import CHoldfast
internal import Holdfast

/// The root of the command line: `holdfast VERB …`.
struct HoldfastCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfast",
        abstract: "Holdfast is a replicated store for AI models and for keys.",
        subcommands: [
            StatusCommand.self,
            ModelCommand.self, TensorCommand.self, KeyCommand.self, ServeCommand.self, GatewayCommand.self,
            LoginCommand.self,
            EnvCommand.self, AccessCommand.self, AuditVerb.self, ClusterCommand.self, NodeCommand.self,
            SiteCommand.self, EventsCommand.self, AutomationCommand.self,
            BackupCommand.self, BucketCommand.self, SnapshotCommand.self, PlanCommand.self, BenchCommand.self,
            CompletionCommand.self,
            PipeCommand.self, VersionCommand.self,
        ]
    )

    /// Parsed here so that the global options may stand before the verb as well as after it.
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    /// Parses and runs `arguments` (without the program's name), reports what failed, and returns the exit status.
    static func perform(_ arguments: [String]) async -> Int32 {
        let arguments = asksForVersion(arguments) ? ["version"] + arguments.filter { $0 == "--json" } : arguments
        do {
            try Invocation.requireUTF8()
            if let failure = Misspelling.unknownVerb(in: arguments) { throw failure }
            var command = try parseAsRoot(arguments)
            // Every chunk of a push or a pull has a buffer of its own, and the kernel would clear new pages for each.
            if !(command is ServeCommand) { chf_keep_freed_memory(16 << 20, 64 << 20) }
            if command is ServeCommand { TransferThreads.preferPuts() }
            // Otherwise each thread's heap keeps such buffers, and the memory grows with the length of a transfer.
            let transfer = (command as? ModelPush)?.global ?? (command as? ModelPull)?.global
            if transfer != nil { chf_share_heaps(1) }
            let foreign = ForeignDirectory.all(in: arguments)
            try await Screen.$isWide.withValue(arguments.prefix { $0 != "--" }.contains("--wide")) {
                if var asynchronous = command as? any AsyncParsableCommand {
                    guard let transfer else { return try await asynchronous.run() }
                    try await TransferTurn.taking(isSilent: transfer.json) { try await asynchronous.run() }
                } else {
                    try command.run()
                }
            }
            for directory in foreign { directory.warnIfTaken() }
            if let fault = StandardOutput.fault {
                throw Failure.file("Some of the output could not be written to standard output: \(fault).")
            }
            return ExitStatus.ok
        } catch {
            return report(error, after: arguments)
        }
    }

    /// Whether the line asks for the version of the program. After a verb about models, `--version` names a model's.
    static func asksForVersion(_ arguments: [String]) -> Bool {
        if ["--version", "-v"].contains(arguments.first) { return true }
        let words = arguments.prefix { $0 != "--" }
        // With a value it is a mistake, and a script must not take the answer for the verb's.
        guard let place = words.firstIndex(of: "--version"), words[(place + 1)...].first?.hasPrefix("-") != false else {
            return false
        }
        let verb = VerbPath.find(in: arguments).verb
        return !verb.command.helpMessage(includeHidden: true).contains("--version <")
    }

    /// Prints `error` where it belongs and returns the exit status that it means.
    private static func report(_ error: any Error, after arguments: [String]) -> Int32 {
        if let failure = Failure(reporting: error) {
            if arguments.prefix(while: { $0 != "--" }).contains("--json") {
                StandardError.write(failure.json + "\n")
            } else {
                StandardError.text(failure.text(after: arguments))
            }
            return failure.status
        }
        let code = exitCode(for: error)
        let message = message(for: error)
        // The verb has said what it had to say; the status is its answer.
        guard !message.isEmpty else { return code.rawValue }
        switch code {
        case .success:
            let verb = VerbPath.find(in: arguments.filter { !["help", "--help", "-h"].contains($0) }).verb
            StandardOutput.text(message.hasPrefix("OVERVIEW:") ? Help.text(of: verb) : message)
            return ExitStatus.ok
        case .validationFailure: return report(Misspelling.wrongArguments(message, in: arguments), after: arguments)
        default: return report(Failure.file(message), after: arguments)
        }
    }
}

/// The entry point of the program.
@main
enum Main {
    static func main() async {
        Interrupt.ignoreBrokenPipes()
        Interrupt.leaveSignalsToParent()
        Invocation.tidyVariables()
        let status = await HoldfastCommand.perform(Array(CommandLine.arguments.dropFirst()))
        SiteNote.print(status: status, json: CommandLine.arguments.prefix { $0 != "--" }.contains("--json"))
        Interrupt.exit(status)
    }
}
