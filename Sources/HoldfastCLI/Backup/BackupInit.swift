internal import ArgumentParser
internal import Holdfast

/// `backup init URL`.
struct BackupInit: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Add a repository, and start the backups.",
        discussion: """
            The URL is file:///PATH, which every node must see, or s3://BUCKET/PREFIX?endpoint=URL. A bucket takes \
            its credentials from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. To replace them, run this again. \
            Without them, each node gets and renews its own, from a cloud role, AWS_PROFILE, \
            HOLDFAST_S3_CREDENTIALS_COMMAND or HOLDFAST_S3_CREDENTIALS_FILE in its environment.

            The command prints the key once. Nobody can restore without it.

            Example:
              holdfast backup init file:///mnt/backups
            """)

    @Argument(help: "Where the backups go.")
    var url: String?

    @Option(help: ArgumentHelp("The repository's name (default: main).", valueName: "name"))
    var name: String?

    @Option(help: .hidden)
    var repository: String?

    @Option(
        help: ArgumentHelp("The key of a repository that exists, or your own key from age-keygen.", valueName: "file"),
        completion: .file())
    var key: String?

    @Flag(help: "Do not encrypt. Anybody who can read the storage can then read the backups.")
    var noEncryption = false

    @Flag(help: "Start nothing yet, so that you can set the schedule first.")
    var paused = false

    @Flag(help: "Only make the repository, and tell no cluster about it.")
    var standalone = false

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    /// An earlier run may have lost its output, so its key may never have been seen.
    static let keptKeyAdvice =
        "The key stays as it was. If you have not saved it, copy it now from the file backup-secrets in a node's "
        + "directory. Without the key, everything there is lost with the nodes."

    private struct Document: Encodable {
        var url: String
        var name: String?
        var key: String?
        var findings: [String]
    }

    func run() async throws {
        guard let url = url ?? repository else {
            throw Failure.usage("Say where the backups go: holdfast backup init URL")
        }
        guard key == nil || !noEncryption else { throw Failure.usage("Give --key or --no-encryption, but not both.") }
        var options = try RepositoryOptions.parse([])
        options.key = key
        var location = try options.location(url)
        let newKey = key == nil && !noEncryption ? BackupLocation.newKey() : nil
        location.key = location.key ?? newKey
        var document = Document(url: location.url, key: newKey, findings: [])
        var schedule: BackupSchedule?
        do {
            if standalone {
                document.findings = try await Backups.create(at: location)
            } else {
                let setup = try await global.withStore(showing: "backup init") { [location] store, _ in
                    try await store.addBackupRepository(
                        location, named: name, isKeyNew: newKey != nil, isPaused: paused)
                }
                let added = setup.repository
                document = Document(
                    url: added.url, name: added.name, key: setup.hasSentKey ? newKey : nil, findings: setup.findings)
                schedule = added.schedule
            }
        } catch let error as HoldfastError where error.details[Store.mayHaveKeyDetail] != nil {
            if let newKey {
                StandardError.text("The repository may have been made with this key. Keep it for --key:\n  \(newKey)")
            }
            throw error
        }
        if global.json { return StandardOutput.json(document) }
        Report.print(
            ["The repository\(document.name.map { " '\($0)'" } ?? "") is ready."] + document.findings.map { "- " + $0 })
        if let schedule { Report.print(["", start(of: schedule)]) }
        if noEncryption { Report.print(["WARNING: The backups are not encrypted."]) }
        guard let key = document.key else {
            if newKey != nil { Report.print(["", Self.keptKeyAdvice]) }
            return
        }
        Report.print([
            "", "This is the key. It is printed only now, and nobody can restore without it.", "", "  " + key, "",
            "Save it in a file, and keep a copy away from the cluster. Then try the copy:",
        ])
        StandardOutput.unbroken("  holdfast backup list --repository \(Shell.word(document.url)) --key FILE")
    }

    private func start(of schedule: BackupSchedule) -> String {
        if case .local? = try? global.place() {
            return BackupScheduleCommand.needsNode
        }
        return schedule.isPaused
            ? "The schedule is paused. Start it with: holdfast backup schedule resume"
            : "The backups start now. See when and what with: holdfast backup schedule show"
    }
}
