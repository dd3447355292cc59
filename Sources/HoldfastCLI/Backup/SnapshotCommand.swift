internal import ArgumentParser
internal import Holdfast

/// `holdfast snapshot …`: the state in one file.
struct SnapshotCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Save everything into one file, and restore it.",
        discussion: """
            Example:
              holdfast snapshot save backup.hfs --endpoint 127.0.0.1:7001
              holdfast snapshot restore backup.hfs --data ./restored
            """,
        subcommands: [Save.self, Inspect.self, Restore.self])

    /// The document of every verb.
    struct Document: Encodable {
        var file: String
        var cluster: String
        var lineage: String
        var revision: Revision
        var feedHash: String
        var index: UInt64
        var members: [UInt64]
        var featureVersion: UInt32
        var rowBytes: UInt64
        var chunks: Int
        var missingChunks: Int
        var chunkBytes: UInt64?
        var fileBytes: UInt64
        /// Nil if no version is known to lack chunks.
        var lackingModels: [String]?

        init(_ file: String, _ summary: SnapshotSummary) {
            self.file = file
            cluster = summary.cluster
            lineage = summary.lineage
            revision = summary.revision
            feedHash = summary.feedHash
            index = summary.index
            members = summary.members
            featureVersion = summary.featureVersion
            rowBytes = summary.rowBytes
            chunks = summary.chunks
            chunkBytes = summary.chunkBytes
            fileBytes = summary.fileBytes
            missingChunks = summary.missingChunks
            lackingModels = summary.lackingModels.isEmpty ? nil : summary.lackingModels
        }
    }

    /// Prints the document, or `headline` and what the file holds.
    static func show(_ headline: String, _ file: String, _ summary: SnapshotSummary, json: Bool) {
        if json { return StandardOutput.json(Document(file, summary)) }
        var models = summary.chunkBytes.map(Units.bytes) ?? "NOT IN THE FILE: it was saved with --without-models"
        if summary.chunks == 0 {
            models = "none"
        } else if summary.chunkBytes != nil, summary.missingChunks > 0 {
            models += summary.lackingModels.isEmpty ? ", but " : ", INCOMPLETE: "
            models += "\(summary.missingChunks) of \(summary.chunks) parts are missing"
        }
        var lines = [
            headline, "cluster     \(summary.cluster), at revision \(summary.revision)",
            "keys        \(Units.bytes(summary.rowBytes)), with their history", "models      \(models)",
        ]
        if Screen.isWide {
            lines += [
                "cluster ID  \(summary.lineage)", "log index   \(summary.index)", "hash        \(summary.feedHash)",
            ]
        }
        Report.print(lines)
    }

    /// Does work on this machine's disk, and shows that it goes on.
    static func onDisk(
        _ title: String, json: Bool, _ work: () async throws -> SnapshotSummary
    ) async throws -> SnapshotSummary {
        do {
            return try await Progress.showing(title, json: json) { _ in try await work() }
        } catch let error as HoldfastError where error.code == .unavailable || error.code == .permissionDenied {
            throw Failure(error, status: ExitStatus.failed)
        }
    }

    /// What to do with a directory that was restored.
    static func nextSteps(in data: String, secretFile: String?) -> [String] {
        let others = secretFile.map {
            [
                "Start each other node with an empty directory, and name all nodes in --join:",
                "  holdfast serve --data DIR --listen HOST --join HOST1,HOST2,HOST3 --secret-file \(Shell.word($0))",
            ]
        }
        return ["Start the new cluster:", "  " + Invitation.serve(data)] + (others ?? []) + [
            "The new administrator's token is in \(data)/admin.token. Old tokens work again once their users "
                + "have converted them with \(data)/ca.pem. See: holdfast access token convert --help",
            "If you revoked a token after the last backup or archived write, revoke it again.",
        ]
    }

    /// Prints a warning on standard error that names the first of the versions that cannot be pulled.
    static func warn(_ lacking: [String], _ what: String) {
        guard !lacking.isEmpty else { return }
        let names = lacking.prefix(20).joined(separator: ", ")
        let rest = lacking.count > 20 ? " and \(lacking.count - 20) more (--json lists them all)" : ""
        StandardError.line("WARNING: \(what): \(names)\(rest)")
    }

    /// `snapshot save FILE`.
    struct Save: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "save",
            abstract: "Save all keys and models into one file.",
            discussion: """
                The file holds every write that was acknowledged before the command began: all keys with their \
                history, and all models. The command never overwrites a file (exit status 2). If it is interrupted, \
                run it again.

                With --without-models the file is small, but no model can be pulled after a restore.

                Without a quorum, or at a standby whose primary is down, add --stale.

                Example:
                  holdfast snapshot save backup.hfs
                """)

        @Argument(help: "The file to make.", transform: TypedPath.argument)
        var file: String
        @Flag(help: "Leave the files of the models out.")
        var withoutModels = false
        @Flag(help: "Save what one node has, even if it lacks the newest writes.")
        var stale = false
        @Flag(help: "If the cluster has lost parts of versions, save all the rest.")
        var allowIncomplete = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let summary: SnapshotSummary
            do {
                summary = try await global.withStore(showing: "snapshot save") { store, progress in
                    try await store.saveSnapshot(
                        to: file, withChunks: !withoutModels, consistency: stale ? .stale : .linearizable,
                        allowsIncomplete: allowIncomplete
                    ) { progress.note("\($0.doneObjects) of \($0.objects) parts") }
                }
            } catch let error as HoldfastError where error.details["file"] != nil {
                throw Failure(error, status: ExitStatus.failed)
            }
            SnapshotCommand.show(
                "Saved \(Units.bytes(summary.fileBytes)) to \(file).", file, summary, json: global.json)
            SnapshotCommand.warn(
                summary.lackingModels,
                "The cluster has lost parts of these versions, so the file lacks them too. Push them again")
        }
    }

    /// `snapshot inspect FILE`.
    struct Inspect: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "inspect",
            abstract: "Check every byte of a backup, and say what it holds.",
            discussion: """
                Example:
                  holdfast snapshot inspect backup.hfs
                """)

        @Argument(help: "The file.", transform: TypedPath.argument)
        var file: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let summary = try await SnapshotCommand.onDisk("snapshot inspect", json: global.json) { [file] in
                try await HoldfastNode.inspectSnapshot(at: file)
            }
            let lacking = summary.lackingModels
            let verdict = lacking.isEmpty ? "is undamaged" : "is incomplete"
            SnapshotCommand.show(
                "\(file) (\(Units.bytes(summary.fileBytes))) \(verdict).", file, summary, json: global.json)
            guard !lacking.isEmpty else { return }
            SnapshotCommand.warn(lacking, "The file lacks these versions, because the cluster had lost parts of them")
            throw ExitCode(ExitStatus.failed)
        }
    }

    /// `snapshot restore FILE --data DIR`.
    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract: "Make a new cluster of one node from a backup.",
            discussion: """
                The directory must be new or empty (else exit status 2). The command prints how to start the node. \
                Other nodes can join it afterwards, with empty directories. Nodes of the old cluster cannot.

                If models are missing from the file, the last line names them.

                Example:
                  holdfast snapshot restore backup.hfs --data ./restored
                """)

        @Argument(help: "The file.", transform: TypedPath.argument)
        var file: String
        @Option(help: ArgumentHelp("The directory to make.", valueName: "dir"), transform: TypedPath.argument)
        var data: String
        @Option(help: ArgumentHelp("The node's ID.", valueName: "n"))
        var id: UInt64 = 1
        @Option(help: ArgumentHelp("The address of the restored node.", valueName: "host:port"))
        var listen = "127.0.0.1:7001"
        @Option(help: ArgumentHelp("The name of the new cluster (default: the old name).", valueName: "name"))
        var cluster: String?
        @Option(
            help: ArgumentHelp("A new secret, with which empty nodes join the restored one.", valueName: "file"),
            completion: .file(), transform: TypedPath.argument)
        var secretFile: String?
        @Flag(help: DiskKey.unencryptedHelp)
        var allowUnencrypted = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let listen = try Endpoint.check(listen, portZero: false)
            let secret = try secretFile.map(NodeCommand.secret)
            let summary = try await SnapshotCommand.onDisk("snapshot restore", json: global.json) {
                [file, data, id, listen, cluster, allowUnencrypted] in
                try await HoldfastNode.restoreSnapshot(
                    at: file, directory: data, id: id, endpoint: listen, cluster: cluster, secret: secret,
                    allowUnencrypted: allowUnencrypted)
            }
            SnapshotCommand.show("Restored \(file) into \(data).", file, summary, json: global.json)
            if !global.json { Report.print(SnapshotCommand.nextSteps(in: data, secretFile: secretFile)) }
            SnapshotCommand.warn(
                summary.lackingModels,
                "These versions are missing from the file. To pull them, push them again, or give the key of their bucket"
            )
        }
    }
}
