internal import ArgumentParser
internal import Holdfast

/// `model serving [NAME]`.
struct ModelServing: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serving",
        abstract: "Show which machine serves which version, and since when.",
        discussion: """
            Each follower reports every 10 seconds. It counts as silent after 25 seconds without a report, and leaves \
            the list after an hour. It counts as behind if it does not serve the version that its alias names. \
            After a Hub client's upload, the version from before counts until somebody sets the alias.

            Example:
              holdfast model serving all-minilm
            """)

    @Argument(help: "Only the followers of this model, or of NAME@ALIAS.")
    var name: String?
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let reference = try name.map { try ModelReference(parsing: $0) }
        let status = try await global.withStore { store in
            var status = try await store.serving(reference?.name, consistency: read.consistency)
            if let model = reference?.name, status.followers.isEmpty,
                try await store.models(named: model, consistency: read.consistency).isEmpty
            {
                throw Failure.noModel(model)
            }
            if let alias = reference?.version { status.followers.removeAll { $0.alias != alias } }
            return status
        }
        if global.json { return StandardOutput.json(status) }
        if status.followers.isEmpty {
            StandardError.line("No follower is known.")
        } else {
            Self.print(status.followers)
        }
        for gap in status.gaps { StandardError.line(gap.text) }
    }

    private static func print(_ followers: [ServingStatus.Entry]) {
        var table = Table(
            [
                ("FOLLOWER", .left), ("FOLLOWS", .left), ("VERSION", .left), ("STATE", .left), ("SINCE", .right),
                ("DIRECTORY", .left), ("ADDRESS", .left), ("NODE", .left),
            ],
            wideOnly: Set(followers.map(\.name)).count < followers.count
                ? ["ADDRESS", "NODE"] : ["DIRECTORY", "ADDRESS", "NODE"])
        for follower in followers {
            table.add([
                follower.name, "\(follower.model)@\(follower.alias)", follower.version ?? "-",
                follower.isSilent
                    ? "silent" : follower.isBehind ? "behind" : follower.isAhead == true ? "ahead" : "current",
                follower.sinceMilliseconds.map { Units.time(milliseconds: $0) } ?? "-", follower.directory,
                follower.address, "\(follower.node)" + (follower.isOfOtherSite ? " (other site)" : ""),
            ])
        }
        table.print()
        for follower in followers {
            let who = "\(follower.name) (\(follower.directory))"
            if follower.isSilent {
                StandardOutput.line(
                    "\(who) has not reported for \(Units.age(seconds: Double(follower.ageMilliseconds / 1000))).")
            }
            if let error = follower.error { StandardOutput.line("\(who) reports: \(error)") }
        }
    }
}

/// The options of `model alias set` that make it wait for the followers.
struct TogetherArguments: ParsableArguments {
    @Flag(help: "Move the alias only when all its followers have the version.")
    var together = false
    @Option(help: ArgumentHelp("With --together: wait for at least N followers.", valueName: "n"))
    var expect: UInt32?
    @Flag(help: "With --together: do not wait for silent followers.")
    var skipSilent = false

    /// Moves the alias, and shows what it waits for.
    func set(
        _ alias: String, of name: String, to version: String, if condition: ModelAlias.Condition?,
        _ incomplete: IncompleteOption, in store: Store,
        _ global: GlobalOptions
    ) async throws -> ModelEvent {
        var options = TogetherOptions()
        (options.expected, options.condition, options.skipsSilent) = (Int(expect ?? 0), condition, skipSilent)
        options.allowIncomplete = incomplete.isAllowed
        if !global.failsFast { options.timeout = .milliseconds(try global.timeoutMilliseconds()) }
        let (line, began) = (global.json ? nil : WaitingLine(for: "the followers"), ContinuousClock.now)
        defer { line?.update(nil) }
        do throws(HoldfastError) {
            let result = try await store.setAliasTogether(alias, of: name, to: version, options: options) { reason in
                let seconds = Int(began.duration(to: .now).inSeconds)
                if seconds > 0 { line?.update(seconds: seconds, reason: reason) }
            }
            if !global.json, result.event.previous != result.event.version {
                StandardError.line(
                    result.prepared == 0
                        ? "No follower of \(name)@\(alias) is known, so there was none to wait for."
                        : "The version was prepared by \(Report.count(result.prepared, "follower")).")
            }
            return result.event
        } catch {
            guard error.code == .deadlineExceeded, let reason = error.details["reason"] else { throw error }
            var error = error
            error.message +=
                (reason == "silent"
                    ? " If a silent follower is gone for good, add --skip-silent."
                    : " Run the command again, or wait longer with --timeout.")
                + " See the followers with: holdfast model serving \(name)"
            throw error
        }
    }
}
