internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `holdfast login [add]|list|use|remove`.
struct LoginCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login",
        abstract: "Save clusters with their tokens, and switch between them.",
        discussion: """
            A command that names no store uses the current login. With --endpoint, it takes the saved token of that \
            cluster. Whoever starts a new cluster gets a login for it.

            Example:
              holdfast login add prod --endpoint 10.0.0.1
              holdfast login use prod
            """,
        subcommands: [Add.self, List.self, Use.self, Remove.self], defaultSubcommand: Add.self)

    /// `login add [NAME] --endpoint HOST`.
    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Check a token, save it, and use it from now on.",
            discussion: """
                The token comes from --token-file or HOLDFAST_TOKEN. Otherwise the command asks for it, or reads \
                standard input. A login of the same name is replaced.

                Example:
                  holdfast login add prod --endpoint 10.0.0.1 --token-file ci.token
                """)

        @Argument(help: "What to call the login. The default is the token's name and the address.")
        var name: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            guard global.local == nil,
                !global.endpoint.isEmpty || ProcessInfo.processInfo.environment["HOLDFAST_ENDPOINT"]?.isEmpty == false,
                case .endpoints(let endpoints) = try global.place()
            else { throw Failure.usage("Name the cluster with --endpoint HOST. See: holdfast login --help") }
            if let name, name.wholeMatch(of: /\w[\w.@:\-]{0,63}/) == nil {
                throw Failure.usage("That is no name for a login. Use up to 64 letters, digits, '.', '_' and '-'.")
            }
            let tokens = try global.tokenFile.map(GlobalOptions.tokens) ?? Token.fromEnvironment() ?? Self.askForToken()
            guard tokens.count == 1 else { throw Failure.usage("A login has one token. Give only one.") }
            let (login, info) = try await global.withStore(as: tokens) { store in
                guard let info = try await store.ownToken() else {
                    throw HoldfastError(.incompatible, "The node does not say who you are. Check the address.")
                }
                let login = Login(name: name ?? "\(info.name)@\(endpoints[0])", endpoints: endpoints, token: tokens[0])
                return (try await store.refreshed(login), info)
            }
            let text = "You are \(info.name), with the role \(info.role). Commands now use the login \(login.name)."
            try LoginCommand.change(login.name, json: global.json, text) { logins in
                logins.set(login)
                try logins.use(login.name)
            }
            if !global.json { LoginCommand.warnOfEnvironment() }
        }

        private static func askForToken() throws -> [Token] {
            guard isatty(STDIN_FILENO) == 1 else { return try GlobalOptions.tokens(inFile: "-") }
            return try Token.list(
                getpass("Paste the token (it is not shown): ").map { String(cString: $0) } ?? "", from: "the input")
        }
    }

    /// `login list`.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the logins. A star marks the current one.",
            discussion: "Example:\n  holdfast login list", aliases: ["ls"])

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Row: Encodable {
            var name: String
            var isCurrent: Bool
            var tokenID: String
            var endpoints: [String]
        }

        func run() throws {
            let logins = try Logins.read()
            let rows = logins.all.sorted { $0.name < $1.name }.map {
                Row(name: $0.name, isCurrent: $0 == logins.current, tokenID: $0.token.id, endpoints: $0.allEndpoints)
            }
            if global.json { return StandardOutput.json(["logins": rows]) }
            guard !rows.isEmpty else { return Report.print(["You have no logins yet. See: holdfast login --help"]) }
            var table = Table([(" ", .left), ("NAME", .left), ("TOKEN ID", .left), ("ENDPOINTS", .left)])
            for row in rows {
                table.add([row.isCurrent ? "*" : "", row.name, row.tokenID, row.endpoints.joined(separator: ",")])
            }
            table.print()
            LoginCommand.warnOfEnvironment()
        }
    }

    /// `login use NAME`.
    struct Use: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "use",
            abstract: "Switch to another login.",
            discussion: "For one command, give it --login NAME instead.\n\nExample:\n  holdfast login use prod")

        @Argument(help: "The login.")
        var name: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() throws {
            try LoginCommand.change(name, json: global.json, "Commands now use the login \(name).") { try $0.use(name) }
            if !global.json { LoginCommand.warnOfEnvironment() }
        }
    }

    /// `login remove NAME`.
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove a saved login. Its token stays valid.",
            discussion: "Example:\n  holdfast login remove prod", aliases: ["delete"])

        @Argument(help: "The login.")
        var name: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() throws {
            try LoginCommand.change(
                name, json: global.json, "Removed the login \(name). This does not revoke its token."
            ) {
                try $0.remove(name)
            }
        }
    }

    /// Changes the login `name`, and says so.
    static func change(_ name: String, json: Bool, _ text: String, _ body: (inout Logins) throws -> Void) throws {
        let logins = try Logins.change(body)
        if json {
            StandardOutput.json(["login": name, "current": logins.current?.name])
        } else {
            StandardOutput.line(text)
        }
    }

    private static func warnOfEnvironment() {
        for word in ["ENDPOINT", "LOCAL", "LOGIN", "TOKEN", "TOKEN_FILE"]
        where ProcessInfo.processInfo.environment["HOLDFAST_" + word]?.isEmpty == false {
            StandardError.line("HOLDFAST_\(word) is set, and goes before the current login.")
        }
    }
}
