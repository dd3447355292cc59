internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `access token create|list|revoke|suspend|resume|convert`.
struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Make, list and revoke tokens.",
        discussion: "Example:\n  holdfast access token create ci --role reader --expires 90d",
        subcommands: [Create.self, List.self, Revoke.self, Suspend.self, Resume.self, Convert.self])

    /// `access token create NAME --role ROLE`, or `--join`.
    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create",
            abstract: "Make a token, and print it this one time.",
            discussion: """
                Standard output gets only the token. With --models or --keys, the token can use no other models and \
                no other keys.

                If you have lost all tokens, run this on a node's machine with --local and the node's directory.

                Example:
                  holdfast access token create ci --role publisher --models 'team-a/*'
                  holdfast access token create --join
                """)

        @Argument(help: "Who will use the token. The audit trail shows this name.")
        var name: String?
        @Option(help: "reader, publisher, operator, backup, administrator, or a role of your own.")
        var role: String?
        @Option(help: ArgumentHelp("Only these models. You can repeat this option.", valueName: "pattern"))
        var models: [String] = []
        @Option(help: ArgumentHelp("Only these keys. You can repeat this option.", valueName: "pattern"))
        var keys: [String] = []
        @Option(
            help: ArgumentHelp(
                "The token's lifetime, such as 12h or 90d. By default, it expires with your own.", valueName: "time"))
        var expires: String?
        @Flag(help: "Make a token with which one new node can join, within an hour.")
        var join = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            if join { return try await runForNode() }
            guard let name, let role else {
                throw Failure.usage(
                    "A token needs a name and a role, for example: "
                        + "holdfast access token create \(Shell.word(name ?? "ci")) --role \(Shell.word(role ?? "reader"))"
                )
            }
            let lifetime = try expires.map { text in
                guard let seconds = Units.seconds(in: text) else {
                    throw Failure.usage("'\(text)' is no length of time. Write for example 30m, 12h or 90d.")
                }
                return Duration.seconds(seconds)
            }
            // A key may contain a comma, and a model may not.
            let models = models.flatMap {
                $0.split(separator: ",", omittingEmptySubsequences: false).map(\.trimmingSpaces)
            }
            let token = try await global.withStore {
                try await $0.createToken(name, role: role, models: models, keys: keys, lifetime: lifetime)
            }
            show(
                token,
                "Made the token \(name), with the ID \(token.id). Nobody can show it again.\n"
                    + "Its user puts it into HOLDFAST_TOKEN, or saves it with 'holdfast login'.")
        }

        private func runForNode() async throws {
            guard name == nil, role == nil, models.isEmpty, keys.isEmpty, expires == nil else {
                throw Failure.usage("A join token takes no name and no options: holdfast access token create --join")
            }
            let (token, addresses) = try await global.withStore { store in
                (try await store.createJoinToken(), try await store.members().members.map(\.endpoint))
            }
            show(
                token,
                "One node can join with this token within an hour. Put it in the place of TOKEN:\n"
                    + "  holdfast serve --data ./new-node --join \(addresses.joined(separator: ",")) --join-token TOKEN"
            )
        }

        private func show(_ token: Token, _ advice: String) {
            if global.json { return StandardOutput.json(["id": token.id, "token": token.text]) }
            StandardOutput.unbroken(token.text)
            StandardError.text(advice)
        }
    }

    /// `access token list`.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the tokens, without their secrets.",
            discussion: "Example:\n  holdfast access token list")

        @OptionGroup
        var read: ReadOptions
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let tokens = try await global.withStore { try await $0.tokens(consistency: read.consistency) }
            if global.json { StandardOutput.json(["tokens": tokens]) } else { TokenCommand.table(tokens).print() }
        }
    }

    /// The arguments of the verbs that change one token.
    struct Chosen: ParsableArguments {
        @Argument(help: "The name or ID of the token.")
        var token: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func change(_ body: (Store, String) async throws -> TokenInfo) async throws {
            let changed = try await global.withStore { try await body($0, token) }
            if global.json { return StandardOutput.json(changed) }
            StandardOutput.line("The token \(changed.name) (\(changed.id)) is \(changed.state.rawValue).")
        }
    }

    /// `access token revoke TOKEN`.
    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "revoke",
            abstract: "Revoke a token permanently, also on open connections.",
            discussion: "Example:\n  holdfast access token revoke ci")

        @OptionGroup
        var chosen: Chosen

        func run() async throws { try await chosen.change { try await $0.revokeToken($1) } }
    }

    /// `access token suspend TOKEN`.
    struct Suspend: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "suspend",
            abstract: "Disable a token until you resume it.",
            discussion: "Example:\n  holdfast access token suspend ci")

        @OptionGroup
        var chosen: Chosen

        func run() async throws { try await chosen.change { try await $0.suspendToken($1) } }
    }

    /// `access token resume TOKEN`.
    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "Let a suspended token work again.",
            discussion: "Example:\n  holdfast access token resume ci")

        @OptionGroup
        var chosen: Chosen

        func run() async throws { try await chosen.change { try await $0.resumeToken($1) } }
    }

    /// `access token convert FILE`.
    struct Convert: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "convert",
            abstract: "Convert an old token for use with a restored cluster.",
            discussion: """
                A restored cluster knows the old tokens, but has a new certificate authority (CA) that they do not \
                trust. Get the file ca.pem from the restored directory. Whoever made that file can learn your token.

                The command prints the token of --token-file or HOLDFAST_TOKEN in its new form. Without these, it \
                changes your current login, or the one of --login.

                Example:
                  holdfast access token convert ca.pem --token-file old.token >new.token
                  holdfast access token convert ca.pem --login prod
                """)

        @Argument(help: "The CA certificate of the restored cluster.")
        var file: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() throws {
            let text = String(decoding: try Input.file(file, limit: 64 << 10, what: "the certificate"), as: UTF8.self)
            let body = text.firstMatch(of: /-----BEGIN CERTIFICATE-----([^-]*)/)?.1 ?? ""
            let certificate = Array(Data(base64Encoded: String(body.filter { !$0.isWhitespace })) ?? Data())
            if let given = try global.tokenFile.map(GlobalOptions.tokens)
                ?? (global.login == nil ? Token.fromEnvironment() : nil)
            {
                let converted = try given.map { try $0.trusting(certificate: certificate) }
                if converted == given, !global.json {
                    StandardError.line("The token has not changed. Is \(file) from the restored directory?")
                }
                for token in converted {
                    if global.json {
                        StandardOutput.json(["id": token.id, "token": token.text])
                    } else {
                        StandardOutput.unbroken(token.text)
                    }
                }
                return
            }
            guard let name = try global.login ?? global.placeLogin()?.name else {
                throw Failure.usage("Which token? Give --token-file FILE or --login NAME.")
            }
            try LoginCommand.change(name, json: global.json, "The login \(name) now trusts the restored cluster.") {
                logins in
                var login = try logins.named(name)
                login.token = try login.token.trusting(certificate: certificate)
                if !global.endpoint.isEmpty { (login.endpoints, login.members) = (try Place.list(global.endpoint), []) }
                logins.set(login)
            }
        }
    }

    /// Tokens for people.
    static func table(_ tokens: [TokenInfo]) -> Table {
        let columns = ["NAME", "ID", "ROLE", "STATE", "EXPIRES", "LIMITED TO", "CREATED", "SITES"]
        var table = Table(columns.map { ($0, .left) }, wideOnly: ["CREATED", "SITES"])
        for token in tokens {
            let limits = [("models", token.models), ("keys", token.keys)].filter { !$1.isEmpty }
                .map { "\($0) \($1.joined(separator: ","))" }
            let end = token.expiresMilliseconds.map(Units.time) ?? "never"
            table.add([
                token.name, token.id, token.role.isEmpty ? "(\(token.kind))" : token.role, token.state.rawValue,
                Screen.isWide ? end : String(end.prefix { $0 != " " }),
                limits.isEmpty ? "-" : limits.joined(separator: "; "),
                Units.time(milliseconds: token.createdMilliseconds), token.isLocal ? "this" : "all",
            ])
        }
        return table
    }
}
