internal import ArgumentParser
internal import Holdfast

/// `access role set|list|delete`.
struct RoleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role",
        abstract: "Make, list and delete roles.",
        discussion: "Example:\n  holdfast access role set team-a 'pull,push=team-a/*' 'pull=base/*' status",
        subcommands: [SetVerb.self, List.self, Delete.self])

    /// `access role set ROLE GRANT…`.
    struct SetVerb: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Make a role, or replace all its grants.",
            discussion: """
                A grant is VERBS=PATTERN, where VERBS are permissions with commas between them. A pattern is a name, \
                or a prefix with * at its end. The change applies at once to all tokens of the role.

                Permissions for models:
                  \(AccessRole.Grant.modelVerbs.joined(separator: " "))
                Permissions for keys:
                  \(AccessRole.Grant.keyVerbs.joined(separator: " "))
                Permissions for the whole cluster, which take no pattern:
                  \(AccessRole.Grant.clusterVerbs.joined(separator: " "))

                Example:
                  holdfast access role set team-a 'pull,push=team-a/*' 'pull=base/*' status
                """)

        @Argument(help: "The name of the role.")
        var role: String
        @Argument(help: ArgumentHelp("What its tokens may do.", valueName: "grant"))
        var grants: [String]
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let role = AccessRole(name: role, grants: try grants.map(AccessRole.Grant.init(parsing:)))
            try await global.withStore { try await $0.setRole(role) }
            if global.json { StandardOutput.json(role) } else { Report.print(role.lines) }
        }
    }

    /// `access role list`.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the roles and their grants.",
            discussion: "Example:\n  holdfast access role list")

        @OptionGroup
        var read: ReadOptions
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let roles = try await global.withStore { try await $0.roles(consistency: read.consistency) }
            if global.json { StandardOutput.json(["roles": roles]) } else { Report.print(roles.flatMap(\.lines)) }
        }
    }

    /// `access role delete ROLE`.
    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete",
            abstract: "Delete a role that no token has.",
            discussion: "Example:\n  holdfast access role delete team-a")

        @Argument(help: "The name of the role.")
        var role: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { try await $0.deleteRole(role) }
            if global.json {
                StandardOutput.json(["deleted": role])
            } else {
                StandardOutput.line("Deleted the role \(role).")
            }
        }
    }
}

extension AccessRole {
    /// The name, and below it the grants as `role set` takes them.
    fileprivate var lines: [String] {
        [name + (isBuiltIn ? " (built in)" : "")] + grants.flatMap(\.words).map { "  " + $0 }
    }
}

extension AccessRole.Grant {
    /// Reads `VERB,VERB=PATTERN`, or verbs about the cluster.
    init(parsing text: String) throws(Failure) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let verbs = parts[0].split(separator: ",", omittingEmptySubsequences: false).map(\.trimmingSpaces)
        let patterns = parts.dropFirst().map(String.init)
        if !patterns.isEmpty, let verb = verbs.first(where: Self.clusterVerbs.contains) {
            throw .usage("No pattern can limit '\(verb)'. Give it as a grant of its own, without '='.")
        }
        if patterns.isEmpty, let verb = verbs.first(where: (Self.modelVerbs + Self.keyVerbs).contains) {
            throw .usage("The verb '\(verb)' needs a pattern. Write '\(verb)=team-a/*', or '\(verb)=*' for all.")
        }
        self.init(
            verbs, models: verbs.contains(where: Self.modelVerbs.contains) ? patterns : [],
            keys: verbs.contains(where: Self.keyVerbs.contains) ? patterns : [])
    }

    /// The grant as `init(parsing:)` reads it.
    var words: [String] {
        [(Self.modelVerbs, models), (Self.keyVerbs, keys), (Self.clusterVerbs, [""])].flatMap { known, patterns in
            let list = verbs.filter(known.contains).joined(separator: ",")
            return list.isEmpty ? [] : patterns.map { $0.isEmpty ? list : "\(list)=\($0)" }
        }
    }
}
