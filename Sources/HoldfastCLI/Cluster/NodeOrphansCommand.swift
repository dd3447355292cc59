internal import ArgumentParser
internal import Glibc
internal import Holdfast

/// `holdfast cluster orphans …`: acknowledged writes that one node still has and the others have lost.
struct NodeOrphansCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "orphans",
        abstract: "Rescue writes that only one node still has.",
        discussion: """
            A node can have such writes if it was down while the others lost data and continued without it. 'cluster \
            status' then calls it quarantined. Nothing overwrites its data until you export or drop these writes.

            Example:
              holdfast cluster orphans export 3 orphans.jsonl
            """,
        subcommands: [List.self, Export.self, Drop.self])

    /// `cluster orphans list NODE`.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the writes that only this node has.",
            discussion: """
                Each line has the revision, the kind of change and the name. --json adds the values.

                Example:
                  holdfast cluster orphans list 3
                """
        )

        @Argument(help: "The ID of the node.")
        var node: UInt64
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.forEachOrphan(of: node) { orphan in
                if global.json { return StandardOutput.json(OrphanDocument(orphan)) }
                for change in OrphanDocument(orphan).changes {
                    StandardOutput.line("\(orphan.revision)  \(change.type)  \(change.name)")
                }
            }
        }
    }

    /// `cluster orphans export NODE FILE`.
    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export",
            abstract: "Save the writes to a file, and release the node.",
            discussion: """
                The file has one JSON object a line. It names models, but does not contain their files. At its next \
                start, the node replaces its data with that of the others. So if there are models, the command lists \
                them, and asks.

                Example:
                  holdfast cluster orphans export 3 orphans.jsonl
                """)

        @Argument(help: "The ID of the node.")
        var node: UInt64
        @Argument(help: "The file to make.", transform: TypedPath.argument)
        var file: String
        @OptionGroup
        var consent: Consent
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Document: Encodable {
            var file: String
            var node: UInt64
            var orphans: Int
        }

        func run() async throws {
            let (count, models) = try await global.exportOrphans(of: node, to: file)
            do {
                guard count > 0 else {
                    throw HoldfastError(.notFound, "Node \(node) has no writes that the others lack.")
                }
                try await consent.require(
                    losing: models.map { "the files of \($0), which are only in the directory of node \(node)" },
                    json: global.json)
            } catch {
                unlink(file)
                throw error
            }
            try await global.withStore { try await $0.settleNodeOrphans(of: node, allowingLoss: true) }
            if global.json { return StandardOutput.json(Document(file: file, node: node, orphans: count)) }
            StandardOutput.line("Saved \(Report.count(count, "write")) of node \(node) to \(file).")
            StandardOutput.line("Now restart node \(node). It then copies the data of the other nodes.")
        }
    }

    /// `cluster orphans drop NODE`.
    struct Drop: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drop",
            abstract: "Discard the writes, and release the node.",
            discussion: """
                At its next start, the node replaces its data with that of the others. If it never comes back, you \
                can now remove it. The command first lists what the others lack, and asks.

                Example:
                  holdfast cluster orphans drop 3
                """)

        @Argument(help: "The ID of the node.")
        var node: UInt64
        @OptionGroup
        var consent: Consent
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await consent.asking(json: global.json) { allowingLoss in
                try await global.withStore { try await $0.settleNodeOrphans(of: node, allowingLoss: allowingLoss) }
            }
            if global.json { return StandardOutput.json(["node": node]) }
            StandardOutput.line("The writes that only node \(node) had are given up. Restart it, or remove it.")
        }
    }
}
