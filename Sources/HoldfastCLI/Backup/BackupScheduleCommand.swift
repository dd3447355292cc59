internal import ArgumentParser
internal import Holdfast

/// `backup schedule …`.
struct BackupScheduleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule",
        abstract: "Set when backups are made, verified and removed.",
        discussion: """
            Example:
              holdfast backup schedule set --every 1h
            """,
        subcommands: [Change.self, Show.self, Pause.self, Resume.self, Remove.self])

    /// What to say about the schedule of a `--local` store. In a pod, a node does run on that directory.
    static let needsNode =
        "Only a running node follows the schedule. If none runs on this directory, make backups with: holdfast backup run"

    /// Warns that perhaps nothing follows the schedule of a `--local` store.
    fileprivate static func warnIfLocal(_ global: GlobalOptions) throws {
        guard case .local = try global.place() else { return }
        StandardError.text("Warning: \(needsNode)")
    }

    /// Prints a repository with its schedule.
    static func print(_ repository: BackupRepository, json: Bool) {
        if json { return StandardOutput.json(repository) }
        let schedule = repository.schedule
        func every(_ seconds: UInt64) -> String { seconds == 0 ? "never" : "every \(Units.span(seconds: seconds))" }
        let moments =
            schedule.keepMomentsSeconds == 0
            ? "none"
            : "of the last \(Units.span(seconds: schedule.keepMomentsSeconds)), archived \(every(schedule.archiveSeconds))"
        StandardOutput.unbroken("Repository '\(repository.name)': \(repository.url)")
        var lines = [
            "backup   \(every(schedule.everySeconds))"
                + (schedule.keepMomentsSeconds > 0 ? ", and after each push" : "")
                + (schedule.fullEverySeconds > 0 ? "; a full one \(every(schedule.fullEverySeconds))" : ""),
            "moments  \(moments)",
            "keep     "
                + (repository.deletes
                    ? "\(schedule.keepDaily) daily, \(schedule.keepWeekly) weekly, \(schedule.keepMonthly) monthly, and the newest proven one"
                    : "everything, because the repository refuses deletions"),
            "verify   \(every(schedule.verifySeconds))"
                + (schedule.verifySeconds > 0 && schedule.sampleBytes > 0
                    ? ", reading up to \(Units.bytes(schedule.sampleBytes))" : ""),
            "drill    \(every(schedule.drillSeconds))",
        ]
        if !schedule.exclude.isEmpty { lines.append("exclude  \(schedule.exclude.joined(separator: ", "))") }
        if schedule.bytesPerSecond > 0 {
            lines.append("speed    at most \(Units.rate(Double(schedule.bytesPerSecond)))")
        }
        Report.print(lines + repository.warnings)
    }

    /// `backup schedule set`.
    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Change the schedule. Settings that you omit do not change.",
            discussion: """
                Write times like 30s, 15m, 6h, 14d or 2w. 0 means "none of these", and never "for ever". The newest \
                backup and the newest verified one are always kept.

                Example:
                  holdfast backup schedule set --every 6h --keep-daily 30
                """)

        @Option(help: ArgumentHelp("The time between two backups.", valueName: "time"), transform: seconds)
        var every: UInt64?

        @Option(help: ArgumentHelp("The time between two full backups.", valueName: "time"), transform: seconds)
        var fullEvery: UInt64?

        @Option(
            help: ArgumentHelp("How often new writes are archived. A shorter time lowers the RPO.", valueName: "time"),
            transform: seconds)
        var archiveEvery: UInt64?

        @Option(
            help: ArgumentHelp("How far back point-in-time recovery reaches.", valueName: "time"), transform: seconds)
        var keepMoments: UInt64?

        @Option(help: ArgumentHelp("Keep one backup a day for N days.", valueName: "n"))
        var keepDaily: Int?

        @Option(help: ArgumentHelp("Keep one backup a week for N weeks.", valueName: "n"))
        var keepWeekly: Int?

        @Option(help: ArgumentHelp("Keep one backup a month for N months.", valueName: "n"))
        var keepMonthly: Int?

        @Option(
            help: ArgumentHelp("How often to verify that all objects exist.", valueName: "time"), transform: seconds)
        var verifyEvery: UInt64?

        @Option(
            help: ArgumentHelp("How much data each verification reads, such as 10GB.", valueName: "size"),
            transform: Units.sizeArgument
        )
        var sample: UInt64?

        @Option(help: ArgumentHelp("How often to run a test restore (drill).", valueName: "time"), transform: seconds)
        var drillEvery: UInt64?

        @Option(
            help: ArgumentHelp("The models to leave out, such as 'hub/*'. '' leaves out none.", valueName: "pattern"))
        var exclude: [String] = []

        @Option(
            help: ArgumentHelp("Limit the throughput to this size per second.", valueName: "size"),
            transform: BackupCommand.rate)
        var limitRate: UInt64?

        @OptionGroup
        var consent: Consent

        @Flag(help: "Only say which backups it would remove.")
        var dryRun = false

        @OptionGroup
        var place: RepositoryOptions

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private static func seconds(_ text: String) throws -> UInt64 {
            guard let seconds = text == "0" ? 0 : Units.seconds(in: text) else {
                throw ValidationError("Write it like 30s, 15m, 6h or 14d, or 0 for none.")
            }
            return seconds
        }

        func run() async throws {
            try await global.withStore { store in
                var repository = try await place.only(at: store)
                change(&repository.schedule)
                let (schedule, name) = (repository.schedule, repository.name)
                let removed = try await store.setBackupSchedule(schedule, of: name, isDryRun: dryRun)
                let lines =
                    ["This schedule removes \(Report.count(removed.count, "backup"))\(removed.isEmpty ? "." : ":")"]
                    + removed.map { "  \($0.id)  \(Units.time(milliseconds: $0.timeMilliseconds))" }
                if dryRun || !removed.isEmpty {
                    if !global.json { Report.print(lines) }
                    if global.json, dryRun || !consent.yes { StandardOutput.json(["removes": removed.map(\.id)]) }
                    if dryRun { return }
                    try consent.require(for: [], json: global.json)
                    _ = try await store.setBackupSchedule(schedule, of: name, removing: true)
                }
                BackupScheduleCommand.print(repository, json: global.json)
                try warnIfLocal(global)
            }
        }

        private func change(_ schedule: inout BackupSchedule) {
            let sizes: [(UInt64?, WritableKeyPath<BackupSchedule, UInt64>)] = [
                (every, \.everySeconds), (fullEvery, \.fullEverySeconds), (archiveEvery, \.archiveSeconds),
                (keepMoments, \.keepMomentsSeconds), (verifyEvery, \.verifySeconds), (sample, \.sampleBytes),
                (drillEvery, \.drillSeconds), (limitRate, \.bytesPerSecond),
            ]
            for case (let value?, let setting) in sizes { schedule[keyPath: setting] = value }
            schedule.keepDaily = keepDaily ?? schedule.keepDaily
            schedule.keepWeekly = keepWeekly ?? schedule.keepWeekly
            schedule.keepMonthly = keepMonthly ?? schedule.keepMonthly
            if !exclude.isEmpty { schedule.exclude = exclude.filter { !$0.isEmpty } }
        }
    }

    /// `backup schedule show`.
    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show the cluster's repositories and their schedules.",
            discussion: "Example:\n  holdfast backup schedule show")

        @OptionGroup
        var place: RepositoryOptions

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            for repository in try await global.withStore({ try await place.own(at: $0) }) {
                BackupScheduleCommand.print(repository, json: global.json)
            }
            try warnIfLocal(global)
        }
    }

    /// `backup schedule pause`.
    struct Pause: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pause", abstract: "Pause all scheduled work on a repository.",
            discussion: "Archiving stops too, and no backup is removed.\n\nExample:\n  holdfast backup schedule pause"
        )

        @OptionGroup
        var place: RepositoryOptions

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in
                for var repository in try await place.own(at: store) {
                    repository.schedule.isPaused = true
                    _ = try await store.setBackupSchedule(repository.schedule, of: repository.name)
                    if global.json {
                        StandardOutput.json(["paused": repository.name])
                    } else {
                        Report.print(["Paused the schedule of '\(repository.name)'."])
                    }
                }
            }
        }
    }

    /// `backup schedule resume`.
    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume", abstract: "Resume after a pause, or in a recovered or copied cluster.",
            discussion: "Overdue work starts at once.\n\nExample:\n  holdfast backup schedule resume")

        @OptionGroup
        var place: RepositoryOptions

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in
                for repository in try await place.own(at: store) {
                    try await store.resumeBackups(of: repository)
                    if global.json {
                        StandardOutput.json(["resumed": repository.name])
                    } else {
                        Report.print(["Resumed the schedule of '\(repository.name)'."])
                    }
                }
            }
            try warnIfLocal(global)
        }
    }

    /// `backup schedule remove`.
    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Make the cluster forget a repository and its key.",
            discussion:
                "The backups stay where they are. Only your copy of the key opens them then.\n\nExample:\n  holdfast backup schedule remove --repository far"
        )

        @OptionGroup
        var place: RepositoryOptions

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            guard place.repository != nil else { throw Failure.usage("Name the repository with --repository NAME.") }
            try await global.withStore { store in
                let name = try await place.only(at: store).name
                try await store.removeBackupRepository(name)
                await store.warnOfUnknownRepository()
                if global.json { return StandardOutput.json(["removed": name]) }
                Report.print([
                    "The cluster has forgotten '\(name)'. Its backups stay, and only your copy of the key opens them."
                ])
            }
        }
    }
}
