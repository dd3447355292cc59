internal import ArgumentParser
internal import Holdfast

/// `holdfast access …`: who may do what.
struct AccessCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "access",
        abstract: "Manage access control: tokens, roles and quotas.",
        discussion: """
            Every person and every program needs a token. Its role says what it may do.

            Example:
              holdfast access token create ci --role publisher --models 'team-a/*'
              holdfast access check ci push team-a/llama
            """,
        subcommands: [
            TokenCommand.self, RoleCommand.self, Check.self, Whoami.self, CertificateVerb.self, QuotaCommand.self,
        ])

    /// `access check TOKEN VERB [NAME]`.
    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Say whether a token may do something, and why.",
            discussion: """
                The exit status is 0 if the token has the permission, and 2 if not.

                Example:
                  holdfast access check ci push team-a/llama
                """)

        @Argument(help: "The name or ID of the token.")
        var token: String
        @Argument(help: "A permission, such as pull, push, get or put.")
        var verb: String
        @Argument(help: "A model, a key, or a prefix with * at its end.")
        var name = "*"
        @OptionGroup
        var read: ReadOptions
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            // Grants count for all versions of a model.
            let name = AccessRole.Grant.modelVerbs.contains(verb) ? String(name.prefix { !"@:".contains($0) }) : name
            let decision = try await global.withStore {
                try await $0.checkAccess(of: token, to: verb, on: name, consistency: read.consistency)
            }
            if global.json {
                StandardOutput.json(decision)
            } else {
                Report.print(["\(decision.isAllowed ? "allowed" : "refused"): \(decision.reason)"])
            }
            if !decision.isAllowed { throw ExitCode(ExitStatus.conflict) }
        }
    }

    /// `access whoami`.
    struct Whoami: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "whoami",
            abstract: "Show the token that your commands use.",
            discussion: "Example:\n  holdfast access whoami")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let token = try await global.withStore { try await $0.ownToken() }
            if global.json { return StandardOutput.json(["token": token]) }
            guard let token else { return StandardOutput.line("You own this directory, so you may do everything.") }
            TokenCommand.table([token]).print()
        }
    }

    /// `access certificate`.
    struct CertificateVerb: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "certificate",
            abstract: "Print the cluster's CA certificate, for curl and Prometheus.",
            discussion: """
                This PEM file is the certificate of the cluster's certificate authority (CA). An HTTPS client verifies \
                the nodes with it. The file is not secret.

                Example:
                  holdfast access certificate >ca.pem
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let text = try await global.withStore { try await $0.authorityCertificate() }
            if global.json { return StandardOutput.json(["certificate": text]) }
            for line in text.split(separator: "\n") { StandardOutput.unbroken(String(line)) }
        }
    }
}
