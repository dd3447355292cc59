internal import ArgumentParser
internal import Holdfast

/// `holdfast snapshot …`: the state in one file.
struct SnapshotCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Save the state into a file, look at it, make a new cluster of it.",
        discussion: """
            Example:
              holdfast snapshot save backup.hfs --endpoint 127.0.0.1:7001
              holdfast snapshot restore backup.hfs --data ./restored --id 1 --listen 127.0.0.1:7001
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

    static func show(_ file: String, _ summary: SnapshotSummary, json: Bool) {
        if json { return StandardOutput.json(Document(file, summary)) }
        let chunks = summary.chunkBytes.map { "with their \(Units.bytes($0))" } ?? "named, without their bytes"
        StandardOutput.line("cluster \(summary.cluster)  lineage \(summary.lineage)  revision \(summary.revision)")
        StandardOutput.line("log index \(summary.index)  feed hash \(summary.feedHash)")
        StandardOutput.line("rows \(Units.bytes(summary.rowBytes))  chunks \(summary.chunks), \(chunks)")
        if summary.chunkBytes != nil, summary.missingChunks > 0 {
            StandardOutput.line("the file does not contain \(summary.missingChunks) of these chunks")
        }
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
            abstract: "Save everything that was acknowledged into one file.",
            discussion: """
                The file contains all keys with their history, and all models with their bytes. With --without-chunks it
                does not contain the models' bytes. The file is then small, but a cluster that is restored from it
                cannot deliver any model. If no node has a chunk any more, the command goes on, and names the versions
                that need the chunk. It never overwrites a file: the exit status is then 2. An interrupted save goes on
                where it stopped.

                If the primary does not answer, or no quorum, only --stale saves anything. The file then contains what
                one node has, and may lack the newest writes.

                Example:
                  holdfast snapshot save backup.hfs
                """)

        @Argument(help: "The file to make.")
        var file: String
        @Flag(help: "Save the bytes of models too. This is the default.")
        var withChunks = false
        @Flag(help: "Leave the bytes of models out.")
        var withoutChunks = false
        @Flag(help: "Save what one node has, even if it lacks the newest writes.")
        var stale = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            guard !withChunks || !withoutChunks else {
                throw Failure.usage("give one of --with-chunks and --without-chunks")
            }
            let summary = try await global.withStore { store in
                try await store.saveSnapshot(
                    to: file, withChunks: !withoutChunks, consistency: stale ? .stale : .linearizable)
            }
            SnapshotCommand.show(file, summary, json: global.json)
            SnapshotCommand.warn(
                summary.lackingModels,
                "no node has all chunks of these versions, so the file does not contain them either; push the versions "
                    + "again")
        }
    }

    /// `snapshot inspect FILE`.
    struct Inspect: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "inspect",
            abstract: "Check every byte of a saved state and say what it is.",
            discussion: "Example:\n  holdfast snapshot inspect backup.hfs")

        @Argument(help: "The file.")
        var file: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            SnapshotCommand.show(file, try HoldfastNode.inspectSnapshot(at: file), json: global.json)
        }
    }

    /// `snapshot restore FILE --data DIR`.
    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore",
            abstract: "Make the directory of a new cluster of one member from a saved state.",
            discussion: """
                The new cluster has its own lineage. Its node can never vote in the old cluster, nor join it. Start the
                node with 'holdfast serve', then add the others with 'holdfast cluster add-learner'. The command never
                changes a directory that is not empty: the exit status is then 2. It names the versions whose bytes are
                not in the file. Nobody can pull these until they are pushed again.

                Example:
                  holdfast snapshot restore backup.hfs --data ./restored --id 1 --listen 127.0.0.1:7001
                """)

        @Argument(help: "The file.")
        var file: String
        @Option(help: ArgumentHelp("The directory to make.", valueName: "dir"))
        var data: String
        @Option(help: ArgumentHelp("The node's ID.", valueName: "n"))
        var id: UInt64 = 1
        @Option(help: ArgumentHelp("Where the node will be reached.", valueName: "host:port"))
        var listen = "127.0.0.1:7001"
        @Option(help: ArgumentHelp("The new cluster's name; else that of the old one.", valueName: "name"))
        var cluster: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let listen = try Endpoint.check(listen, portZero: false)
            let summary = try HoldfastNode.restoreSnapshot(
                at: file, directory: data, id: id, endpoint: listen, cluster: cluster)
            SnapshotCommand.show(file, summary, json: global.json)
            SnapshotCommand.warn(
                summary.lackingModels,
                "the file does not contain all chunks of these versions; nobody can pull them until they are pushed "
                    + "again"
            )
        }
    }
}
