internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `cluster recover --from-survivors --data DIR`.
struct RecoverVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Recover from one node after a permanent loss of the quorum.",
        discussion: """
            Use this only if most voters are permanently lost. If they may come back, wait for them. You cannot undo a \
            recovery.

            Stop the surviving node first. The command says what will be lost, and asks before it changes anything. \
            If several nodes survive, take the one with the highest term, and then the highest index.

            The node becomes a cluster of its own. Other nodes join it with new, empty directories.

            Example:
              holdfast cluster recover --from-survivors --data ./n3
            """)

    @Flag(help: "Accept the loss of writes that only the lost nodes had.")
    var fromSurvivors = false
    @Option(help: ArgumentHelp("The survivor's directory.", valueName: "dir"), transform: TypedPath.argument)
    var data: String
    @Option(help: ArgumentHelp("The node's new address (default: the old one).", valueName: "host:port"))
    var listen: String?
    @Flag(help: "Do not ask.")
    var yes = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    private struct Document: Encodable {
        var bootstrapID: String
        var cluster: String
        var confirmedRevision: Revision
        var lackingModels: [String]
        var lastIndex: UInt64
        var lastTerm: UInt64
        var lineage: String
        var lostLineage: String
        var lostMembers: [UInt64]
        var node: UInt64
        var otherSite: [String]
        var revision: Revision
        var unconfirmedEntries: UInt64
        var unconfirmedModels: [String]
    }

    func run() async throws {
        guard fromSurvivors else {
            throw Failure.usage(
                "A recovery loses the writes that only the lost nodes had. Add --from-survivors to see what "
                    + "this node has.")
        }
        let listen = try listen.map { try Endpoint.check($0, portZero: false) }
        let logger = try global.logger(default: .warning)
        let survivor = try await Progress.showing("reading the log", json: global.json) { _ in
            try await HoldfastNode.survey(directory: data, logger: logger)
        }
        StandardError.text(Report.fitted(Self.warning(survivor)))
        guard yes || Input.isConfirmed() else {
            throw HoldfastError(
                .preconditionFailed,
                "Nothing was changed, because you did not confirm. Answer yes, or add --yes.")
        }
        let made = try await Progress.showing("cluster recover", json: global.json) { _ in
            try await HoldfastNode.recover(directory: data, listen: listen, logger: logger)
        }
        if global.json {
            StandardOutput.json(
                Document(
                    bootstrapID: made.bootstrapID, cluster: survivor.cluster,
                    confirmedRevision: survivor.confirmedRevision, lackingModels: survivor.lackingModels,
                    lastIndex: survivor.lastIndex, lastTerm: survivor.lastTerm, lineage: made.lineage,
                    lostLineage: survivor.lineage, lostMembers: survivor.others, node: survivor.node,
                    otherSite: survivor.otherSite,
                    revision: survivor.revision, unconfirmedEntries: survivor.unconfirmedEntries,
                    unconfirmedModels: survivor.unconfirmedModels))
            return
        }
        // A store that was never served has a placeholder for its address, and starts at the default one.
        let place = listen ?? (survivor.endpoint == "localhost:1" ? "127.0.0.1" : survivor.endpoint)
        Report.print([
            "Node \(survivor.node) is now a cluster of its own (ID \(made.lineage)).",
            "Start it:", "  " + Invitation.serve(data),
            "Then start each other node with a new token and an empty directory:",
            "  holdfast access token create --join --local \(Shell.word(data))",
            "  holdfast serve --data DIR --join \(place) --join-token TOKEN",
            "Or use the cluster's secret. Then --join must name this node, or the others may start a second cluster:",
            "  holdfast serve --data DIR --listen HOST --join \(place),HOST2,HOST3 --secret-file FILE",
            "If the cluster made backups, start them again:",
            "  holdfast backup schedule resume --local \(Shell.word(data))",
        ])
        guard survivor.bucket != nil else { return }
        Report.print([
            "The cluster only reads its bucket now. Start it soon, so that its hold protects what it needs there. If the "
                + "other nodes are gone for good, make it the owner. That deletes nothing:",
            "  holdfast bucket take-over --local \(Shell.word(data))",
        ])
    }

    /// What everybody must know before the answer.
    static func warning(_ survivor: SurvivorReport) -> [String] {
        var lines = [
            "WARNING: Node \(survivor.node) will leave cluster '\(survivor.cluster)' and become a cluster of its own. "
                + "You cannot undo this.",
            "-  The node has revision \(survivor.revision). Its log ends at term \(survivor.lastTerm), "
                + "index \(survivor.lastIndex).",
        ]
        if survivor.others.isEmpty {
            lines.append("-  It is the only member already, so you probably do not need a recovery.")
        } else {
            let others =
                (survivor.others.count == 1 ? "node " : "nodes ")
                + survivor.others.map { "\($0)" }.joined(separator: ", ")
            lines.append("-  Later writes that reached only \(others) WILL BE LOST.")
            lines.append("-  Never start \(others) with the old data again. You would have two clusters with one name.")
        }
        if survivor.confirmedRevision < survivor.revision {
            lines.append(
                "-  The writes after revision \(survivor.confirmedRevision) may never have been confirmed to their "
                    + "clients. They are kept, and get new revisions.")
        }
        if !survivor.unconfirmedModels.isEmpty {
            lines.append(
                "-  Check that these versions hold what you expect: \(survivor.unconfirmedModels.joined(separator: ", ")). "
                    + "The lost nodes may have given the same names to other pushes.")
        }
        if !survivor.lackingModels.isEmpty {
            lines.append(
                "-  The node lacks parts of \(survivor.lackingModels.joined(separator: ", ")). "
                    + (survivor.bucket == nil
                        ? "Push these versions again afterwards."
                        : "Afterwards, push those again that the bucket lacks too."))
        }
        if !survivor.otherSite.isEmpty {
            lines.append(
                "-  The link to the other site BREAKS for good, so you must set up a new standby. If the other site is "
                    + "the standby, consider promoting it instead: holdfast site status --why-not-promote --endpoint "
                    + survivor.otherSite.joined(separator: ","))
        }
        return lines
    }
}
