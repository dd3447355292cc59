internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `holdfast backup …`: repositories of backups.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Make, verify and restore backups, with point-in-time recovery.",
        discussion: """
            These commands use the cluster's own repositories. Without a cluster, give them --repository URL --key FILE.

            Example:
              holdfast backup init file:///mnt/backups
              holdfast backup list
            """,
        subcommands: [
            BackupInit.self, BackupRun.self, BackupList.self, BackupShow.self, BackupVerify.self, BackupRestore.self,
            BackupExtract.self, BackupForget.self, BackupScheduleCommand.self,
        ])

    /// The file of this program, also if an upgrade has replaced it.
    static let program = "/proc/self/exe"

    /// Shows how far `body` is. Ctrl-C ends the program, and leaves no temporary files.
    static func showing<Result>(
        _ title: String, json: Bool, _ body: (@escaping Backups.Progress) async throws -> Result
    ) async rethrows -> Result {
        try await Progress.showing(title, json: json) { progress in
            try await Interrupt.guarding {
                try await body { now in
                    let share =
                        now.objects == 0
                        ? "looking" : "\(now.doneObjects) of \(now.objects) parts, \(Units.bytes(now.bytes))"
                    progress.note(now.isWaiting ? "waiting for other work (\(share))" : share)
                }
            } onInterrupt: {
                progress.finish()
                Backups.removeTemporaryFiles()
                StandardError.text("Interrupted. Nothing is lost. To go on, run the same command again.")
                return ExitStatus.interrupted
            }
        }
    }

    /// Reads a speed such as `50MB` or `50MB/s`.
    static func rate(_ text: String) throws -> UInt64 { try Units.rateArgument(text) }
}

/// A case of one of the library's enumerations, as an argument.
struct Choice<Value: RawRepresentable<String> & CaseIterable>: ExpressibleByArgument {
    static var allValueStrings: [String] { Value.allCases.map(\.rawValue) }

    let value: Value
    var defaultValueDescription: String { value.rawValue }

    init(_ value: Value) { self.value = value }

    init?(argument: String) {
        guard let value = Value(rawValue: argument) else { return nil }
        self.value = value
    }
}

/// Which repository a verb means.
struct RepositoryOptions: ParsableArguments {
    @Option(help: ArgumentHelp("A repository's URL, or the name of one of the cluster's own.", valueName: "url"))
    var repository: String?

    @Option(help: ArgumentHelp("The key file for a repository URL.", valueName: "file"), completion: .file())
    var key: String?

    /// Whether the verb opens the repository itself.
    var isDirect: Bool { repository?.contains { $0 == ":" || $0 == "/" } ?? false }

    /// The words of a command line that name a repository; nil if a suggested command names one itself.
    static func words(in arguments: [String], for suggested: [String]) -> [String]? {
        guard !suggested.contains(where: ["--repository", "init"].contains) else { return nil }
        let isNamed = !GlobalOptions.words(of: ["--repository"], in: arguments).isEmpty && !arguments.contains("init")
        return isNamed ? GlobalOptions.words(of: ["--repository", "--key"], in: arguments) : []
    }

    /// A URL with the key from the file, and the rest from the environment.
    func location(_ url: String) throws(Failure) -> BackupLocation {
        var location = BackupLocation(url: url, key: nil)
        if let key {
            guard !key.uppercased().hasPrefix("AGE-SECRET-KEY") else {
                throw .usage(
                    "--key takes the name of a file, so that the key is in no list of processes. Save it in one.")
            }
            location.key = String(decoding: try Input.file(key, limit: 4_096, what: "the key"), as: UTF8.self)
        }
        do throws(HoldfastError) { try location.completeFromEnvironment() } catch { throw Failure(error) }
        return location
    }

    /// The cluster's repositories that the options mean; one at least.
    func own(at store: Store) async throws -> [BackupRepository] {
        let all = try await store.backupRepositories()
        guard !all.isEmpty else {
            throw HoldfastError(
                .notFound, "The cluster has no repository for backups. Add one with: holdfast backup init URL")
        }
        let meant = all.filter { repository == nil || repository == $0.name || repository == $0.url }
        guard !meant.isEmpty else {
            throw HoldfastError(
                .notFound, "The cluster has no such repository. It has: \(all.map(\.name).joined(separator: ", ")).")
        }
        return meant
    }

    /// The only one of them.
    func only(at store: Store) async throws -> BackupRepository {
        let meant = try await own(at: store)
        guard meant.count == 1 else {
            throw Failure.usage(
                "The cluster has several repositories. Choose one with --repository: \(meant.map(\.name).joined(separator: ", "))."
            )
        }
        return meant[0]
    }

    /// Runs `body` on each repository that is meant. If one fails, the others still get their turn.
    ///
    /// - Parameter store: the cluster, if the verb has opened it.
    func each(
        _ global: GlobalOptions, at store: Store? = nil, isSingle: Bool = false,
        _ body: (Backups, BackupRepository?) async throws -> Void
    ) async throws {
        if isDirect, let repository {
            let backups = try await Backups(opening: try location(repository))
            do {
                try await body(backups, nil)
            } catch {
                await backups.close()
                throw error
            }
            return await backups.close()
        }
        guard key == nil else { throw Failure.usage("A key belongs to a URL. Add --repository URL.") }
        guard let store else {
            return try await global.withStore { try await each(global, at: $0, isSingle: isSingle, body) }
        }
        var first: (any Error)?
        let meant = isSingle ? [try await only(at: store)] : try await own(at: store)
        for repository in meant {
            do {
                try await body(store.backups(named: repository.name), repository)
            } catch {
                guard meant.count > 1, var failure = Failure(reporting: error) else {
                    first = first ?? error
                    continue
                }
                failure.error.message = "Repository '\(repository.name)': " + failure.error.message
                if first == nil {
                    first = failure
                } else {
                    StandardError.text(global.json ? failure.json : failure.text(after: CommandLine.arguments))
                }
            }
        }
        if let first { throw first }
    }
}

/// Which moment a verb means.
struct MomentOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A time in UTC or with an offset, such as '2026-12-17 09:41:30+01:00'; an age, such as 20m; or latest.",
            valueName: "time"))
    var at: String?

    @Option(help: ArgumentHelp("Use the state just after this revision.", valueName: "n"))
    var revision: UInt64?

    func point(of backup: String?) throws(Failure) -> RestorePoint {
        guard at == nil || revision == nil else { throw .usage("Give --at or --revision, but not both.") }
        var point = RestorePoint(backup: backup, revision: revision, isLatest: at == "latest")
        guard let at, at != "latest" else { return point }
        let (time, now) = (try Units.milliseconds(of: at, now: Date()), UInt64(Date().timeIntervalSince1970 * 1_000))
        guard time < now + 60_000 else {
            throw .usage(
                "That time is in the future. Times are in UTC, where it is \(Units.time(milliseconds: now)) now. For local time, add its offset, such as +01:00."
            )
        }
        point.milliseconds = time
        return point
    }
}

/// The answer for one repository, with its name.
struct RepositoryDocument<Body: Encodable>: Encodable {
    private enum Keys: CodingKey { case repository }

    let repository: String?
    let body: Body

    func encode(to encoder: any Encoder) throws {
        try body.encode(to: encoder)
        var container = encoder.container(keyedBy: Keys.self)
        try container.encodeIfPresent(repository, forKey: .repository)
    }
}
