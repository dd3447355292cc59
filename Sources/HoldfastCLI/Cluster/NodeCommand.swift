internal import ArgumentParser
internal import Holdfast

/// `holdfast node …`: one node.
struct NodeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Prepare a node's directory, or read its metrics.",
        discussion: """
            Example:
              holdfast node metrics --endpoint 127.0.0.1
            """,
        subcommands: [Format.self, Secret.self, Unlock.self, NodeUpgrade.self, MetricsVerb.self])

    /// Reads the file that --secret-file names.
    static func secret(in path: String) throws -> FoundingSecret {
        let bytes = try Input.file(path, limit: 4_096, what: "the secret")
        return try FoundingSecret(String(validating: bytes, as: UTF8.self) ?? "")
    }

    /// `node format`.
    struct Format: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "format",
            abstract: "Prepare a node's directory, for scripts.",
            discussion: """
                You need this only if a script chooses the IDs and addresses. Otherwise a node prepares its \
                directory by itself when it first starts.

                Give all first members the same --cluster, --members and --secret-file. With --join, the node waits until \
                you add it as a learner. If the directory is formatted already, nothing changes and the exit status is \
                2.

                Example:
                  holdfast node secret secret
                  holdfast node format --data ./n1 --id 1 --cluster demo --secret-file secret \\
                    --members "1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003"
                  holdfast node format --data ./n4 --join 127.0.0.1 --listen 127.0.0.1:7004
                """)

        @Option(help: ArgumentHelp("The directory to make.", valueName: "dir"), transform: TypedPath.argument)
        var data: String
        @Option(
            name: [.customLong("id"), .customLong("node")],
            help: ArgumentHelp(
                "This node's ID, 1 or more. With --join, the default is the next free one.",
                valueName: "n"))
        var id: UInt64?
        @Option(help: ArgumentHelp("The cluster's name.", valueName: "name"))
        var cluster: String?
        @Option(help: ArgumentHelp("The first members with their addresses.", valueName: "id=host:port,…"))
        var members: String?
        @Option(help: ArgumentHelp("Nodes of the cluster to join.", valueName: "host:port,…"))
        var join: String?
        @Option(help: ArgumentHelp("With --join: where this node will listen.", valueName: "host:port"))
        var listen: String?
        @Option(help: ArgumentHelp("The secret of the first members.", valueName: "file"), completion: .file())
        var secretFile: String?
        @Option(help: ArgumentHelp("With --join: a join token, instead of your login.", valueName: "token"))
        var joinToken: String?
        @Flag(help: DiskKey.unencryptedHelp)
        var allowUnencrypted = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Document: Encodable {
            var data: String
            var id: UInt64
            var cluster: String
            var bootstrapID: String
        }

        private struct Joined: Encodable {
            var data: String
            var id: UInt64
        }

        func run() async throws {
            if let join { return try await run(joining: join) }
            guard let id, let cluster, let text = members else {
                let missing = [("--id", id == nil), ("--cluster", cluster == nil), ("--members", members == nil)]
                throw Failure.usage(
                    "This command also needs \(missing.filter(\.1).map(\.0).joined(separator: " and ")). Or start a "
                        + "cluster without formatting: \(Invitation.serve(data))")
            }
            guard listen == nil else {
                throw Failure.usage("--listen needs --join. Write the address of a first member into --members.")
            }
            let members = try MemberList.parse(text)
            guard members[id] != nil else {
                throw Failure.usage("Node \(id) is not in --members. Add \(id)=HOST:PORT there, or correct --id.")
            }
            guard joinToken == nil else { throw Failure.usage("--join-token needs --join. Leave it out.") }
            guard secretFile != nil || members.count == 1 else {
                throw Failure.usage(
                    "All first members need the same --secret-file FILE. Make one: holdfast node secret FILE")
            }
            let secret = try secretFile.map(NodeCommand.secret(in:))
            let bootstrapID = try HoldfastNode.format(
                directory: data, id: id, cluster: cluster, members: members, secret: secret)
            if global.json {
                StandardOutput.json(Document(data: data, id: id, cluster: cluster, bootstrapID: bootstrapID))
            } else {
                StandardOutput.line("Formatted \(data) as node \(id) of cluster '\(cluster)'.")
                StandardOutput.text("All first members must print this bootstrap ID:\n  \(bootstrapID)")
                showStart(at: members[id])
            }
        }

        private func run(joining text: String) async throws {
            guard cluster == nil, members == nil, secretFile == nil else {
                throw Failure.usage("With --join, leave out --cluster, --members and --secret-file.")
            }
            let endpoints = try Place.list([text])
            let listen = try listen.map { try Endpoint.check($0, portZero: false) }
            let tokens = try joinToken.map { [try Token($0)] } ?? global.tokens()
            if global.failsFast, joinToken == nil {
                var cluster = global
                (cluster.endpoint, cluster.local) = (endpoints, nil)
                _ = try await cluster.withStore { try await $0.status() }
            }
            let node = try await HoldfastNode.format(
                directory: data, id: id, joining: endpoints, tokens: tokens, listen: listen,
                timeoutMilliseconds: global.timeoutMilliseconds(), allowUnencrypted: allowUnencrypted,
                logger: global.logger(default: .error))
            if global.json {
                StandardOutput.json(Joined(data: data, id: node))
            } else {
                StandardOutput.line("Formatted \(data) as node \(node).")
                showStart(at: listen)
                StandardOutput.text(
                    "Then add it:\n  holdfast cluster add-learner \(node)=\(listen ?? "HOST:PORT") --endpoint \(endpoints[0])"
                )
            }
        }

        private func showStart(at address: String?) {
            let options = address == nil ? " --listen HOST:PORT" : ""
            StandardOutput.text("Start the node:\n  \(Invitation.serve(data))\(options)")
        }
    }

    /// `node secret`.
    struct Secret: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "secret",
            abstract: "Make the secret for a cluster's first members.",
            discussion: """
                'node format', 'serve' and the restores take it with --secret-file. Make a new one for each cluster. \
                Whoever has the secret is an administrator of that cluster, so delete it when no empty node needs it.

                Example:
                  holdfast node secret secret
                """)

        @Argument(help: "The file to make. Only you can read it.", completion: .file(), transform: TypedPath.argument)
        var file: String
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() throws {
            let new = try NewFile(file)
            try new.write(line: FoundingSecret().text)
            try new.finish()
            if global.json { return StandardOutput.json(["file": file]) }
            StandardOutput.line("Wrote a new secret to \(file).")
        }
    }

    /// `node metrics`.
    struct MetricsVerb: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "metrics",
            abstract: "Print a node's metrics in Prometheus' text format.",
            discussion: "Example:\n  holdfast node metrics --endpoint 127.0.0.1:7001")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let text = try await global.withStore { store in try await store.metrics() }
            if global.json {
                StandardOutput.json(["metrics": text])
            } else {
                StandardOutput.text(text.last == "\n" ? String(text.dropLast()) : text)
            }
        }
    }
}

/// The text of `--members`.
enum MemberList {
    /// `1=HOST:PORT,2=HOST:PORT`: IDs are 1 or more, each ID and each address once.
    static func parse(_ text: String) throws(Failure) -> [UInt64: String] {
        var members: [UInt64: String] = [:]
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard pair.count == 2, let id = UInt64(pair[0].trimmingSpaces), id > 0 else {
                throw .usage("'\(part)' is not a member. Write --members \"1=HOST:PORT,2=HOST:PORT\"")
            }
            let endpoint = try Endpoint.check(pair[1].trimmingSpaces, portZero: false)
            guard members[id] == nil else {
                throw .usage("Node \(id) appears twice in --members. Give each node its own ID.")
            }
            guard !members.values.contains(endpoint) else {
                throw .usage("Two members have the address \(endpoint). Give each its own.")
            }
            members[id] = endpoint
        }
        return members
    }
}
