internal import ArgumentParser
internal import Holdfast
internal import Synchronization

/// `model rollout start|status|abort`.
struct ModelRollout: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollout",
        abstract: "Move an alias in waves, and undo that if a follower fails.",
        discussion: "Example:\n  holdfast model rollout start llama prod 8",
        subcommands: [Start.self, Status.self, Abort.self])

    /// The two arguments of all three verbs.
    struct Subject: ParsableArguments {
        @Argument(help: "The model.")
        var name: String
        @Argument(help: "The alias, such as prod.")
        var alias: String
    }

    /// `model rollout start NAME ALIAS VERSION`.
    struct Start: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "start",
            abstract: "Give a version to one follower, then to waves, and move the alias last.",
            discussion: """
                A failed --exec, a failed --check or a missed deadline undoes the rollout everywhere. The command \
                waits, and ends with 0 only if the alias has moved. If you interrupt it, the rollout goes on.

                Example:
                  holdfast model rollout start team/llama prod 8 --at-once 25% --soak 5m
                """)

        @OptionGroup
        var subject: Subject
        @Argument(help: "The new version.")
        var version: String
        @Option(
            help: ArgumentHelp("The size of a wave, such as 3 or 10% (default: 25%).", valueName: "n"),
            transform: { text in
                guard let count = Int(text.hasSuffix("%") ? text.dropLast() : text[...]), count > 0 else {
                    throw ValidationError("Write a whole number above 0, such as 3, or a share, such as 25%.")
                }
                return text.hasSuffix("%") ? .percent(count) : .followers(count)
            })
        var atOnce: RolloutOptions.Wave?
        @Option(
            help: ArgumentHelp("How long each wave must stay healthy (default: 1m).", valueName: "time"),
            transform: Units.durationOrZeroArgument)
        var soak: Duration?
        @Option(
            help: ArgumentHelp(
                "The limit for the fetch, and for each wave besides its soak (default: 10m).", valueName: "time"),
            transform: Units.durationArgument)
        var deadline: Duration?
        @Flag(help: "Start although some followers are silent.")
        var skipSilent = false
        @Flag(help: "Return as soon as the rollout has started.")
        var noWait = false
        @OptionGroup
        var incomplete: IncompleteOption
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            var options = RolloutOptions()
            (options.atOnce, options.soak) = (atOnce ?? options.atOnce, soak ?? options.soak)
            (options.deadline, options.skipsSilent) = (deadline ?? options.deadline, skipSilent)
            options.allowIncomplete = incomplete.isAllowed
            let status = try await global.withStore { store in
                let started = try await store.startRollout(
                    subject.alias, of: subject.name, to: version, options: options)
                return noWait ? started : try await wait(for: started, in: store, global)
            }
            try finish(status, global)
        }
    }

    /// `model rollout status NAME ALIAS`.
    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show the last rollout of an alias, and its followers.",
            discussion: "Example:\n  holdfast model rollout status team/llama prod 8 --wait")

        @OptionGroup
        var subject: Subject
        @Argument(help: "Fail unless the last rollout is of this version.")
        var version: String?
        @Flag(help: "Wait for its end, and fail unless the alias has moved.")
        var wait = false
        @OptionGroup
        var read: ReadOptions
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let status = try await global.withStore { store in
                let all = try await store.rollouts(of: subject.name, consistency: read.consistency)
                guard let last = all.first(where: { $0.alias == subject.alias }) else {
                    throw HoldfastError(.notFound, "\(subject.name)@\(subject.alias) has had no rollout.")
                }
                let label = "\(subject.name)@\(subject.alias)"
                if let version, version != last.version {
                    throw HoldfastError(
                        .notFound, "The last rollout of \(label) is of version \(last.version), not \(version).")
                }
                // A script must not take an old success for the one that it waits for.
                if wait, last.state == .done,
                    try await store.resolve(ModelReference(parsing: label), consistency: read.consistency).version
                        != last.version
                {
                    let text = "The rollout of version \(last.version) was done, but \(label) has moved since."
                    throw Failure(HoldfastError(.preconditionFailed, text), status: ExitStatus.failed)
                }
                return wait ? try await ModelRollout.wait(for: last, in: store, global) : last
            }
            if wait { try finish(status, global) } else { show(status, global) }
        }
    }

    /// `model rollout abort NAME ALIAS`.
    struct Abort: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "abort",
            abstract: "Undo a rollout, or end the warning about one that has failed.",
            discussion: """
                The followers go back wave by wave. A second abort takes all back at once.

                Example:
                  holdfast model rollout abort team/llama prod
                """)

        @OptionGroup
        var subject: Subject
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let status = try await global.withStore { store in
                try await wait(for: try await store.abortRollout(subject.alias, of: subject.name), in: store, global)
            }
            show(status, global)
        }
    }

    /// Prints a line for each change, and at most one a second within a wave.
    private static func wait(for rollout: RolloutStatus, in store: Store, _ global: GlobalOptions) async throws
        -> RolloutStatus
    {
        guard !global.json else { return try await store.waitForRollout(rollout) }
        let shown = Mutex((line: "", step: UInt64(0), time: ContinuousClock.now))
        return try await store.waitForRollout(rollout) { status in
            let counts = Dictionary(grouping: status.followers, by: \.state).map { "\($1.count) \($0)" }
            let words = counts.sorted { $0.drop(while: \.isNumber) < $1.drop(while: \.isNumber) }
            let fleet = words.isEmpty ? "no follower reports" : words.joined(separator: ", ")
            let line = (["\(status.state.rawValue): \(fleet)."] + status.gaps).joined(
                separator: " ")
            shown.withLock { shown in
                guard line != shown.line, status.changedMilliseconds != shown.step || .now - shown.time >= .seconds(1)
                else { return }
                shown = (line, status.changedMilliseconds, .now)
                StandardError.line(line)
            }
        }
    }

    private static func finish(_ status: RolloutStatus, _ global: GlobalOptions) throws {
        guard !status.isActive, status.state != .done else { return show(status, global) }
        let details = ["state": status.state.rawValue, "version": status.version, "previous": status.previous]
        throw Failure(HoldfastError(.preconditionFailed, sentence(status), details: details), status: ExitStatus.failed)
    }

    private static func show(_ status: RolloutStatus, _ global: GlobalOptions) {
        if global.json { return StandardOutput.json(status) }
        StandardOutput.line(sentence(status))
        guard !status.followers.isEmpty else { return }
        var table = Table([
            ("FOLLOWER", .left), ("GROUP", .left), ("VERSION", .left), ("STATE", .left), ("DIRECTORY", .left),
        ])
        for each in status.followers {
            table.add([each.name, each.group ?? "-", each.version ?? "-", each.state, each.directory])
        }
        table.print()
        for each in status.followers {
            if let error = each.error { StandardOutput.line("\(each.name) reports: \(error)") }
        }
        for gap in status.gaps { StandardError.line(gap) }
    }

    private static func sentence(_ status: RolloutStatus) -> String {
        let reach = status.admitted == 0 ? "" : " It has reached \(Report.count(status.admitted, "follower"))."
        return "The rollout of version \(status.version) to \(status.name)@\(status.alias) is \(status.state.rawValue)."
            + reach + (status.state == .undone ? " It has not moved the alias." : "")
            + (status.reason.map { " " + $0 } ?? "")
    }
}
