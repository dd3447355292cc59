internal import ArgumentParser
internal import Holdfast

/// `key history KEY [--limit N] [--revision N] [--stale | --min-revision N]`.
struct KeyHistoryVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Show the values that a key has had.",
        discussion: """
            Shows the newest change first. Values that were compacted are gone, and a note says if any may be missing. \
            The exit status is 3 if the key has no history.

            Example:
              holdfast key history config/mode
              holdfast key history config/mode --revision 41
            """)

    @Argument(help: "The key.")
    var key: String
    @Option(help: ArgumentHelp("Show at most N changes, from 1 to 1000.", valueName: "n"))
    var limit = 100
    @Option(help: ArgumentHelp("Begin at this revision, and go back from there.", valueName: "n"))
    var revision: UInt64?
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        guard (1...1_000).contains(limit) else {
            throw ValidationError("--limit must be from 1 to 1000, not \(limit).")
        }
    }

    func run() async throws {
        let history = try await global.withStore { store in
            try await store.history(of: Key(key), limit: limit, through: revision, consistency: read.consistency)
        }
        guard let oldest = history.changes.last else {
            throw Failure(
                HoldfastError(
                    .notFound, "Key '\(key)' has no history. List the keys with: holdfast key list",
                    details: ["key": key]))
        }
        if global.json { return StandardOutput.json(KeyHistoryDocument(history)) }
        var table = Table([
            ("REVISION", .right), ("TIME", .left), ("CHANGE", .left), ("VERSION", .right), ("SIZE", .right),
            ("VALUE", .left),
        ])
        for change in history.changes {
            let found = change.keyValue
            let time = Units.time(milliseconds: change.timeMilliseconds)
            table.add(
                change.kind == .delete
                    ? ["\(found.revision)", time, "delete", "", "", ""]
                    : [
                        "\(found.revision)", time, "put", "\(found.version)", Units.bytes(UInt64(found.value.count)),
                        Preview.text(found.value, columns: 60),
                    ])
        }
        table.print()
        if history.more {
            StandardError.line("There are older changes. Add --revision \(oldest.keyValue.revision - 1) to see them.")
        } else if history.wholeFrom > 1 {
            StandardError.line(
                "Changes before revision \(history.wholeFrom) may be missing, because they were compacted.")
        }
    }
}

/// The document of `key history --json`.
struct KeyHistoryDocument: Encodable {
    var changes: [KeyDocument]
    var more: Bool
    var wholeFrom: Revision

    init(_ history: KeyHistory) {
        changes = history.changes.map { KeyDocument($0) }
        more = history.more
        wholeFrom = history.wholeFrom
    }
}
