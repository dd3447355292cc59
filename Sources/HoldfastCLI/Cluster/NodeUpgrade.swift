internal import ArgumentParser
internal import Holdfast

/// `node upgrade --data DIR [--secret-file FILE]`.
struct NodeUpgrade: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade",
        abstract: "Convert a directory of the early release.",
        discussion: """
            You need this only if a node tells you so. Stop all nodes of the cluster, upgrade each with the same \
            --secret-file, and start them again. A single node needs no secret.

            If the command is interrupted, run it again. Afterwards the old program refuses the directory.

            Example:
              holdfast node secret secret
              holdfast node upgrade --data ./n1 --secret-file secret
            """)

    @Option(
        help: ArgumentHelp("The node's directory.", valueName: "dir"), completion: .directory,
        transform: TypedPath.argument)
    var data: String
    @Option(help: ArgumentHelp("The secret that all members share.", valueName: "file"), completion: .file())
    var secretFile: String?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    private struct Document: Encodable {
        var data: String
        var id: UInt64
        var cluster: String
        var upgraded: Bool
        var secretID: String?
        var warnings: [String]
    }

    func run() async throws {
        let secret = try secretFile.map(NodeCommand.secret(in:))
        let report = try await Progress.showing("node upgrade", json: global.json) { [data] _ in
            try await HoldfastNode.upgrade(directory: data, secret: secret)
        }
        if global.json {
            return StandardOutput.json(
                Document(
                    data: data, id: report.node, cluster: report.cluster, upgraded: report.wasUpgraded,
                    secretID: report.secretID, warnings: report.warnings))
        }
        StandardOutput.line(
            report.wasUpgraded
                ? "Upgraded \(data), node \(report.node) of cluster '\(report.cluster)'."
                : "\(data) has the format of this release already.")
        if let id = report.secretID { StandardOutput.text("All members must print this ID of the secret:\n  \(id)") }
        if report.wasUpgraded {
            StandardOutput.line("Clients need a token now. The first one is in \(data)/admin.token.")
        }
        StandardOutput.text("Start the node:\n  \(Invitation.serve(data))")
        for warning in report.warnings { StandardError.line("WARNING: \(warning)") }
    }
}
