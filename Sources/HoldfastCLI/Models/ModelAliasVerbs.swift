internal import ArgumentParser
internal import Holdfast

/// `model alias set|list|delete`.
struct ModelAliasCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "alias",
        abstract: "Give versions names that can move, such as prod.",
        discussion: """
            NAME@ALIAS works wherever a version does. The alias latest names the last push. You can set it and roll \
            it back like any other. A tag is a name that never moves.

            Example:
              holdfast model alias set all-minilm prod 1
            """,
        subcommands: [SetVerb.self, List.self, Delete.self])

    /// `model alias set NAME ALIAS VERSION`.
    struct SetVerb: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Make an alias or a tag, or move an alias to another version.",
            usage: "holdfast model alias set <name> <alias> <version> [<options>]",
            discussion: """
                With --if, the command changes nothing and ends with status 2 if somebody else has moved the alias.

                With --together, the followers of the alias fetch the version first. The command waits 10 minutes, \
                or as long as --timeout says. If a follower is late, it ends with status 69, and the followers go on \
                fetching until somebody sets the alias.

                Followers do not take a version that a Hub client has uploaded. To deploy it, set their alias, or \
                latest, to that version.

                Example:
                  holdfast model alias set all-minilm prod 1
                  holdfast model alias set all-minilm prod 2 --if 1
                  holdfast model alias set all-minilm prod 3 --together --expect 4
                  holdfast model alias set all-minilm v1.0 3 --tag
                """)

        @OptionGroup
        var named: AliasArguments
        @Argument(help: ArgumentHelp("The version, or another alias that names it.", valueName: "version"))
        var target: String?
        @Option(help: "The same as the last argument.")
        var version: String?
        @Flag(help: "Only if the alias does not exist yet.")
        var ifAbsent = false
        @Flag(help: "Make a tag, which never moves.")
        var tag = false
        @OptionGroup
        var incomplete: IncompleteOption
        @OptionGroup
        var followers: TogetherArguments
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let words = try named.words() + [target, version].compactMap { $0 }
            guard words.count == 3 else {
                throw Failure.usage(
                    "Name a model, an alias and one version: holdfast model alias set NAME ALIAS VERSION")
            }
            guard !ifAbsent || named.condition == nil else {
                throw Failure.usage("Give --if or --if-absent, not both.")
            }
            guard followers.together || (followers.expect == nil && !followers.skipSilent) else {
                throw Failure.usage("--expect and --skip-silent work only with --together.")
            }
            if tag {
                guard !followers.together, named.condition == nil else {
                    throw Failure.usage("A tag never moves, so --tag works with neither --together nor --if.")
                }
                return try await global.changeAlias { try await $0.tag(words[2], of: words[0], as: words[1]) }
            }
            let condition = ifAbsent ? .absent : named.condition
            try await global.changeAlias { store in
                followers.together
                    ? try await followers.set(
                        words[1], of: words[0], to: words[2], if: condition, incomplete, in: store, global)
                    : try await store.setAlias(
                        words[1], of: words[0], to: words[2], if: condition, allowIncomplete: incomplete.isAllowed)
            }
        }
    }

    /// `model alias list [NAME]`.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the aliases, the tags and latest, with their versions.",
            discussion: "Example:\n  holdfast model alias list all-minilm")

        @Argument(help: "Only the aliases of this model.")
        var name: String?
        @OptionGroup
        var read: ReadOptions
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let aliases = try await global.withStore { try await $0.aliases(of: name, consistency: read.consistency) }
            if aliases.isEmpty, let name { throw Failure.noModel(name) }
            if global.json { return StandardOutput.json(["aliases": aliases]) }
            if aliases.isEmpty { return StandardError.line(ModelListVerb.emptyStore) }
            var table = Table([("MODEL", .left), ("ALIAS", .left), ("VERSION", .left)])
            for alias in aliases {
                table.add([alias.name, alias.alias + (alias.isTag ? " (tag)" : ""), alias.version])
            }
            table.print()
        }
    }

    /// `model alias delete NAME ALIAS`.
    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete",
            abstract: "Delete an alias or a tag. Its version stays.",
            discussion: "Example:\n  holdfast model alias delete all-minilm prod")

        @OptionGroup
        var named: AliasArguments
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let (name, alias) = try named.modelAndAlias()
            try await global.changeAlias { try await $0.deleteAlias(alias, of: name, if: named.condition) }
        }
    }
}

/// `model rollback NAME ALIAS`.
struct ModelRollback: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollback",
        abstract: "Move an alias back to the version it named before.",
        discussion: """
            Each further rollback goes one move further back, 16 at most. If two people may roll back at the same \
            time, name the bad version with --if. Then the alias goes back only once.

            During a rollout, it undoes that rollout, and the alias stays where it is. To undo the last push, \
            roll latest back. A rollback skips Hub commits that nobody has deployed with 'alias set'.

            Example:
              holdfast model rollback all-minilm prod
            """)

    @OptionGroup
    var named: AliasArguments
    @OptionGroup
    var incomplete: IncompleteOption
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let (name, alias) = try named.modelAndAlias()
        try await global.changeAlias {
            try await $0.rollBack(alias, of: name, if: named.condition, allowIncomplete: incomplete.isAllowed)
        }
    }
}

/// The alias that a verb changes, written as `NAME ALIAS` or `NAME@ALIAS`, and the condition for the change.
struct AliasArguments: ParsableArguments {
    @Argument(help: "The model's name.")
    var name: String
    @Argument(help: "The alias, such as prod. NAME@ALIAS works too.")
    var alias: String?
    @Option(name: .customLong("if"), help: ArgumentHelp("Only if the alias names this version.", valueName: "version"))
    var expected: String?

    var condition: ModelAlias.Condition? { expected.map { .names($0) } }

    /// The arguments, with `NAME@ALIAS` as two words.
    func words() throws(HoldfastError) -> [String] {
        let reference = try ModelReference(parsing: name)
        return [reference.name, reference.version, alias].compactMap { $0 }
    }

    func modelAndAlias() throws -> (String, String) {
        let words = try words()
        guard words.count == 2 else {
            throw Failure.usage(
                "Name one alias after the model. List them with: holdfast model alias list \(Shell.word(words[0]))")
        }
        return (words[0], words[1])
    }
}

extension GlobalOptions {
    /// Changes an alias, and says what became of it.
    fileprivate func changeAlias(_ change: (Store) async throws -> ModelEvent) async throws {
        let event = try await withStore(change)
        if json { return StandardOutput.json(ModelEventDocument(event)) }
        let alias = "\(event.name)@\(event.alias ?? "")"
        let before = event.previous.map { " It named version \($0) before." } ?? ""
        guard let version = event.version else { return StandardOutput.line("Deleted the name \(alias).\(before)") }
        if event.kind == .aliasRolledBack, version == event.previous {
            return StandardOutput.line(
                "Undid the rollout. \(alias) still names version \(version), and its followers return to that version.")
        }
        StandardOutput.line(
            "\(alias) names version \(version) " + (version == event.previous ? "already." : "now.\(before)"))
    }
}
