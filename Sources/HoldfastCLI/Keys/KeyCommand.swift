internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `holdfast key …`: keys and values.
struct KeyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "key",
        abstract: "Read, write and watch keys.",
        discussion: "Example:\n  holdfast key put service/model all-minilm@1 --endpoint 127.0.0.1:7001",
        subcommands: [
            KeyPut.self, KeyGet.self, KeyDelete.self, KeyListVerb.self, KeyHistoryVerb.self, KeyTransaction.self,
            KeyWatch.self, KeyCompact.self,
        ])
}

/// `key put KEY [VALUE|-] [--if-revision N]`.
struct KeyPut: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put",
        abstract: "Write a key.",
        discussion: """
            A value may have up to 512 KiB. It can also come from standard input. If it begins with a hyphen, put -- before it.

            Example:
              holdfast key put config/mode fast
              holdfast key put config/blob - < settings.bin
              holdfast key put lock me --if-revision 0
              holdfast key put offset -- -5
            """)

    @Argument(help: "The key.")
    var key: String
    @Argument(help: "The value, or - for standard input.")
    var value: String?
    @Option(
        help: ArgumentHelp("Write only if the key is at revision N. With 0, only if it does not exist.", valueName: "n")
    )
    var ifRevision: UInt64?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let bytes: [UInt8]? =
            switch value {
            case nil: try Input.redirected(limit: Input.valueBytesMax, what: "the value")
            case "-"?: try Input.standard(limit: Input.valueBytesMax, what: "the value")
            case let text?: Array(text.utf8)
            }
        guard let bytes else {
            throw Failure.usage(
                "The value is missing. Write it after the key, or '' for an empty one: "
                    + "holdfast key put \(Shell.word(key)) VALUE")
        }
        let written = try await global.withStore(creating: true) { store in
            let written = try await store.explainingConflict(at: Key(key), expected: ifRevision) {
                try await store.put(Key(key), bytes, ifRevision: ifRevision)
            }
            return global.json ? await Self.whole(written, store) : written
        }
        if global.json {
            StandardOutput.json(KeyDocument(written))
        } else {
            StandardOutput.line("revision \(written.revision)")
        }
    }

    /// The key as the write left it. The write is done whatever this read says, so what is known is then enough.
    private static func whole(_ written: KeyValue, _ store: Store) async -> KeyValue {
        guard written.version == 0 else { return written }
        do {
            return try await store.get(written.key, at: written.revision) ?? written
        } catch {
            return written
        }
    }
}

/// `key get KEY [--revision N] [--stale | --min-revision N]`.
struct KeyGet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Read a key.",
        discussion: """
            Writes the exact bytes into a file or a pipe. On a terminal it adds a newline, and shows control characters \
            as text, such as \\x1b for an escape. The exit status is 3 if the key does not exist.

            Example:
              holdfast key get config/mode
              holdfast key get config/mode --revision 41
            """)

    @Argument(help: "The key.")
    var key: String
    @Option(help: ArgumentHelp("Read the value that the key had at revision N.", valueName: "n"))
    var revision: UInt64?
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let found = try await global.withStore { store in
            try await store.get(Key(key), at: revision, consistency: read.consistency)
        }
        guard let found else { throw Missing.key(key, revision: revision) }
        if global.json {
            StandardOutput.json(KeyDocument(found))
        } else if StandardOutput.isTerminal {
            let text = Visible.text(found.value)
            StandardOutput.bytes(Array((text.hasSuffix("\n") ? text : text + "\n").utf8))
        } else {
            StandardOutput.bytes(found.value)
        }
    }
}

/// `key delete KEY [--if-revision N]`.
struct KeyDelete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Remove a key.",
        discussion: """
            The exit status is 3 if the key does not exist.

            Example:
              holdfast key delete config/mode --if-revision 41
            """)

    @Argument(help: "The key.")
    var key: String
    @Option(help: ArgumentHelp("Remove only if the key's revision is N.", valueName: "n"))
    var ifRevision: UInt64?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let revision = try await global.withStore { store in
            try await store.explainingConflict(at: Key(key), expected: ifRevision) {
                try await store.delete(Key(key), ifRevision: ifRevision)
            }
        }
        guard let revision else { throw Missing.key(key, revision: nil) }
        if global.json {
            StandardOutput.json(DeletedDocument(Key(key), revision: revision))
        } else {
            StandardOutput.line("deleted at revision \(revision)")
        }
    }
}

extension Store {
    /// Runs a write. If `--if-revision` refuses it, the error names the key's present revision.
    fileprivate func explainingConflict<Value>(
        at key: Key, expected: Revision?, _ write: () async throws -> Value
    ) async throws -> Value {
        do {
            return try await write()
        } catch var error as HoldfastError where error.code == .preconditionFailed {
            // The refusal stands as it is if this read fails.
            guard let expected, let found = try? await withTimeout(milliseconds: 1_000).list(.key(key)) else {
                throw error
            }
            let present = found.keys.first?.revision ?? 0
            guard present != expected else { throw error }
            error.message =
                switch (present, expected) {
                case (0, _): "Key '\(key)' does not exist, so it is not at revision \(expected)."
                case (_, 0): "Key '\(key)' exists already, at revision \(present). Read it again."
                default: "Key '\(key)' is at revision \(present), not \(expected). Read it again."
                }
            throw error
        }
    }
}

/// `key list PREFIX [--limit N]`.
struct KeyListVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List keys by prefix, in order.",
        discussion: """
            With --json: {"keys":[…],"more":false,"revision":N}.

            Example:
              holdfast key list config/ --limit 20
            """)

    @Argument(help: "List only the keys that begin with this text.")
    var prefix = ""
    @Option(help: ArgumentHelp("List at most N keys. 0 means all.", valueName: "n"))
    var limit = 0
    @Option(help: ArgumentHelp("List the keys as they were at revision N.", valueName: "n"))
    var revision: UInt64?
    @Flag(help: "List the keys in reverse order.")
    var descending = false
    @OptionGroup
    var read: ReadOptions
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        guard limit >= 0 else { throw ValidationError("--limit must be 0 or more, not \(limit).") }
    }

    func run() async throws {
        let pages = KeyPages(
            prefix: Key(prefix), limit: limit, order: descending ? .descending : .ascending,
            consistency: read.consistency)
        let list = try await global.withStore { store in try await pages.read(store, at: revision) }
        if global.json {
            StandardOutput.json(KeyListDocument(list))
            return
        }
        guard !list.keys.isEmpty else {
            return StandardError.line(prefix.isEmpty ? "There are no keys." : "No key begins with '\(prefix)'.")
        }
        var table = Table([
            ("KEY", .left), ("REVISION", .right), ("VERSION", .right), ("SIZE", .right), ("VALUE", .left),
        ])
        for found in list.keys {
            table.add([
                Visible.text(found.key.bytes), "\(found.revision)", "\(found.version)",
                Units.bytes(UInt64(found.value.count)), Preview.text(found.value, columns: 40),
            ])
        }
        table.print()
        if list.more { StandardError.line("There are more than \(limit) keys. Raise --limit to see them.") }
    }
}

/// `key compact REVISION`.
struct KeyCompact: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact",
        abstract: "Discard old values up to a revision.",
        discussion: """
            Values that were overwritten or deleted at or below REVISION can no longer be read; current values stay. \
            If the archive of a backup still needs some of them, the command says so, and asks.

            Example:
              holdfast key compact 1000
            """)

    @Argument(help: "The last revision whose history may be discarded.")
    var revision: UInt64
    @OptionGroup
    var consent: Consent
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        try await consent.asking(json: global.json) { allowingLoss in
            try await global.withStore { try await $0.compact(through: revision, allowingLoss: allowingLoss) }
        }
        if global.json {
            StandardOutput.json(["compactRevision": revision])
        } else {
            StandardOutput.line("compacted through revision \(revision)")
        }
    }
}

/// Errors for what is not there.
enum Missing {
    /// A key that does not exist, now or at a revision.
    static func key(_ key: String, revision: UInt64?) -> Failure {
        let time = revision.map { " at revision \($0)" } ?? ""
        return Failure(
            HoldfastError(
                .notFound, "Key '\(key)' does not exist\(time). List the keys with: holdfast key list",
                details: ["key": key]))
    }
}

/// Values in a table: on one line, with control characters shown as text, and cut to a width.
enum Preview {
    /// Text for a person; `…` where something was left out. With `--wide`, nothing is left out.
    static func text(_ bytes: [UInt8], columns: Int) -> String {
        if Screen.isWide { return String(validating: bytes, as: UTF8.self).map(Visible.line) ?? "(binary)" }
        guard let text = String(validating: bytes.prefix(columns * 4 + 4), as: UTF8.self) ?? validPrefix(bytes, columns)
        else { return "(binary)" }
        let line = Visible.line(text)
        guard line.count > columns else { return line }
        return line.prefix(columns - 1) + "…"
    }

    /// A cut may split a character: try the few bytes before it.
    private static func validPrefix(_ bytes: [UInt8], _ columns: Int) -> String? {
        let cut = columns * 4 + 4
        guard bytes.count > cut else { return nil }
        for count in (cut - 3)..<cut {
            if let text = String(validating: bytes.prefix(count), as: UTF8.self) { return text }
        }
        return nil
    }
}
