internal import ArgumentParser
internal import CHoldfast
internal import Foundation
internal import Holdfast
internal import Synchronization

/// `model follow NAME@ALIAS DIR`.
struct ModelFollow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "follow",
        abstract: "Keep a directory in step with an alias.",
        discussion: """
            The follower builds each version beside the old one, checks it, and makes it active with one atomic \
            rename. With the layout plain, DIR/current is the active version. After any failure, that version stays \
            active, and the follower tries again.

            The follower does not take a version that a Hub client has uploaded, because an upload may have more \
            commits. It prints the command that deploys that version.

            The command of --exec runs after each switch, with HOLDFAST_MODEL_NAME, HOLDFAST_MODEL_VERSION, \
            HOLDFAST_MODEL_PATH and HOLDFAST_MODEL_ROOT in its environment. If that command fails, the follower \
            switches back to the old version, runs the command for it, and tries the new version later.

            The command of --check runs every five seconds, with the same variables. After its first pass, one \
            failure undoes a rollout. At other times, the follower only reports three failures in a row.

            Example:
              holdfast model follow llama@prod ./llama
              holdfast model follow llama@prod ./llama --exec ./reload --check ./healthy
              holdfast model follow team/llama@prod ./hub --layout hf --once
            """)

    @Argument(help: ArgumentHelp("The model and its alias, as NAME@ALIAS.", valueName: "model"))
    var model: String
    @Argument(help: "A new or empty directory.", completion: .directory, transform: TypedPath.argument)
    var directory: String
    @Option(
        help: "plain (the default), hf for a Hugging Face cache, or triton for a model repository.",
        transform: { text in
            guard let layout = FollowerLayout(rawValue: text) else {
                throw ValidationError("Use plain, hf or triton.")
            }
            return layout
        })
    var layout: FollowerLayout?
    @Option(help: ArgumentHelp("A shell command to run after each switch.", valueName: "command"))
    var exec: String?
    @Option(
        help: ArgumentHelp("The timeout for the command of --exec (default: 5m).", valueName: "time"),
        transform: Units.durationArgument)
    var execTimeout: Duration?
    @Flag(help: "Also run that command for the version that is active at the start.")
    var execAtStart = false
    @Option(
        help: ArgumentHelp("A shell command that fails if the active version is not healthy.", valueName: "command"))
    var check: String?
    @Option(
        help: ArgumentHelp("The pause between two checks (default: 5s).", valueName: "time"),
        transform: Units.durationArgument)
    var checkEvery: Duration?
    @Option(
        help: ArgumentHelp("Time for the check to pass after a start or switch (default: 30s).", valueName: "time"),
        transform: Units.durationOrZeroArgument)
    var checkGrace: Duration?
    @Option(
        help: ArgumentHelp("The timeout for a check (default: 30s).", valueName: "time"),
        transform: Units.durationArgument)
    var checkTimeout: Duration?
    @Option(help: ArgumentHelp("Followers of one group switch in the same wave of a rollout.", valueName: "name"))
    var group: String?
    @Option(help: "The follower's name in 'model serving' (default: the host name).")
    var name: String?
    @Flag(help: "Exit as soon as a version is active.")
    var once = false
    @Flag(help: "Follow a standby without asking the primary.")
    var stale = false
    @OptionGroup
    var incomplete: IncompleteOption
    @Flag(help: .hidden)
    var untilEndOfInput = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        if exec?.allSatisfy(\.isWhitespace) == true { throw ValidationError("--exec needs a command.") }
        if exec == nil, execTimeout != nil { throw ValidationError("--exec-timeout needs --exec.") }
        if exec == nil, execAtStart { throw ValidationError("--exec-at-start needs --exec.") }
        if check?.allSatisfy(\.isWhitespace) == true { throw ValidationError("--check needs a command.") }
        if check != nil, once { throw ValidationError("--check needs a follower that stays. Leave out --once.") }
        if name?.isEmpty == true { throw ValidationError("--name needs a name.") }
    }

    func run() async throws {
        // A follower is idle most of the time, so it gives the buffers of a fetch back at once.
        chf_keep_freed_memory(128 << 10, 128 << 10)
        let reference = try ModelReference(parsing: model)
        let connection = try await RenewedConnection(global)
        var options = Follower.Options()
        (options.layout, options.name) = (layout ?? .plain, name)
        (options.endsWhenReady, options.allowsStale) = (once, stale)
        options.allowIncomplete = incomplete.isAllowed
        options.renewStore = { try await connection.renewed() }
        (options.group, options.runsOnSwitchAtStart, options.isGuest) = (
            group, execAtStart, untilEndOfInput && exec == nil && check == nil
        )
        options.checkInterval = checkEvery ?? options.checkInterval
        options.checkGrace = checkGrace ?? options.checkGrace
        options.checkTimeout = checkTimeout ?? options.checkTimeout
        if let exec {
            let command = SwitchCommand(text: exec, seconds: execTimeout?.inSeconds ?? 300)
            options.onSwitch = { try await command.run(for: $0) }
        }
        if let check {
            let command = SwitchCommand(
                text: check, seconds: options.checkTimeout.inSeconds, limitHint: " (see --check-timeout)")
            options.check = { try await command.run(for: $0) }
        }
        let follower = Follower(of: reference, in: directory, from: await connection.store, options: options)
        let printer = FollowerPrinter(json: global.json)
        if untilEndOfInput { Self.stopAtEndOfInput() }
        let once = once
        do {
            try await Interrupt.cancelling(within: .seconds(10)) {
                try await follower.run { printer.print($0) }
                // Whoever waits for the model must not take an interruption for success.
                if once, Task.isCancelled { throw ExitCode(ExitStatus.interrupted) }
            }
        } catch {
            await connection.stop()
            throw error
        }
        await connection.stop()
    }

    private static func stopAtEndOfInput() {
        Thread.detachNewThread {
            var byte: UInt8 = 0
            while case let count = read(STDIN_FILENO, &byte, 1), count > 0 || (count < 0 && errno == EINTR) {}
            kill(getpid(), SIGTERM)
        }
    }
}

/// Prints the events of a follower, for people or as JSON lines.
private final class FollowerPrinter: Sendable {
    private struct Line: Encodable {
        var event: String
        var name: String
        var version, root, path, message, code: String?
        var fetchedBytes, wireBytes, doneBytes, totalBytes: UInt64?
    }

    private let json: Bool
    private let bar = Mutex<Progress?>(nil)

    init(json: Bool) { self.json = json }

    func print(_ event: FollowerEvent) {
        if json {
            return StandardOutput.json(
                Line(
                    event: event.kind.rawValue, name: event.name, version: event.version, root: event.root,
                    path: event.path, message: event.message, code: event.code?.rawValue,
                    fetchedBytes: event.fetchedBytes, wireBytes: event.wireBytes, doneBytes: event.progress?.doneBytes,
                    totalBytes: event.progress?.totalBytes))
        }
        let label = ModelReference(name: event.name, version: event.version)
        bar.withLock { bar in
            guard let progress = event.progress else { return bar.take()?.finish() ?? () }
            bar = bar ?? Progress("fetch \(event.name)", style: Progress.style(json: false))
            bar?.update(progress)
        }
        let bytes = event.fetchedBytes ?? 0
        let fetched = "\(Units.bytes(bytes)) fetched" + Units.saving(wireBytes: event.wireBytes ?? bytes, of: bytes)
        let message = event.message ?? ""
        switch event.kind {
        case .ready: StandardOutput.line("ready with \(label) in \(event.path ?? ""): \(fetched)")
        case .switched: StandardOutput.line("switched to \(label) in \(event.path ?? ""): \(fetched)")
        case .prepared: StandardOutput.line("prepared \(label): \(fetched)")
        case .failed: say("\(label) failed. The follower will try it again, except in a rollout. \(message)")
        case .waiting: say("The follower waits, and changes nothing. \(message)")
        case .notice: say(message)
        case .progress: break
        }
    }

    private func say(_ text: String) { StandardError.text(Report.fitted([text], after: CommandLine.arguments)) }
}
