internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `holdfast cluster …`: the cluster as a whole.
struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "See and change the members, move the leadership.",
        discussion: "Example:\n  holdfast cluster status --endpoint 127.0.0.1:7001",
        subcommands: [
            StatusVerb.self, MembersVerb.self, AddLearnerVerb.self, PromoteVerb.self, RemoveVerb.self, ReplaceVerb.self,
            TransferLeader.self, RecoverVerb.self, RebuildVerb.self, ScrubVerb.self, NodeOrphansCommand.self,
        ])

    /// `cluster transfer-leader N`.
    struct TransferLeader: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "transfer-leader",
            abstract: "Hand the leadership to another member.",
            discussion: "Example:\n  holdfast cluster transfer-leader 2")

        @Argument(help: "The ID of the member that shall lead.")
        var node: UInt64
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            try await global.withStore { store in try await store.transferLeadership(to: node) }
            if global.json {
                StandardOutput.json(["leader": node])
            } else {
                StandardOutput.line("node \(node) leads")
            }
        }
    }
}

extension ClusterCondition: ExpressibleByArgument {}

/// `cluster status [--wait ready|complete]`.
struct StatusVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the health of the nodes, and any problems.",
        discussion: """
            The exit status is 0 if the cluster has a leader, and 69 if not. The status is printed in both cases.

            --wait ready waits until all nodes answer, one of them leads, and the cluster uses the newest feature \
            version that all of them know. --wait complete also waits until every node holds all models. \
            If the timeout passes first, or if no node has a model, the exit status is 69.

            Example:
              holdfast cluster status
              holdfast cluster status --wait complete --timeout 60
            """)

    @Option(help: ArgumentHelp("Wait until all nodes are in this state.", valueName: "ready|complete"))
    var wait: ClusterCondition?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let limit = Duration.milliseconds(try global.timeoutMilliseconds())
        if let wait {
            try await waiting(for: wait, at: ContinuousClock.now + limit)
        } else {
            let status: ClusterStatus
            do {
                status = try await global.withStore { store in try await store.status() }
            } catch let error as HoldfastError where ExitStatus.of(error.code) == ExitStatus.unavailable {
                showNothingKnown()
                throw error
            }
            show(status)
            guard status.leader == nil else { return }
            throw HoldfastError(
                .unavailable,
                status.lackOfQuorum
                    ?? "The nodes have no leader yet. Wait for one: holdfast cluster status --wait ready")
        }
    }

    /// How long a wait goes on while no node has some version. The status shows a mended one a few seconds late.
    private static let lostPatience = Duration.seconds(10)

    /// Asks again and again until the condition holds or the deadline passes.
    private func waiting(for condition: ClusterCondition, at deadline: ContinuousClock.Instant) async throws {
        var last: ClusterStatus?
        var lastError: HoldfastError?
        let began = ContinuousClock.now
        var lastHope = began
        let line = global.json ? nil : WaitingLine(for: "all nodes to be \(condition.rawValue)")
        while true {
            let left = deadline - ContinuousClock.now
            guard left > .zero else { break }
            do {
                // A node that is still starting refuses connections: a fresh one each time, each with a short deadline.
                var options = global
                options.json = true  // This loop shows the waiting, not each of its questions.
                options.timeout = min(2, max(0.05, left.inSeconds))
                var status = try await options.withStore { store in try await store.status() }
                // A node that relies on the bucket calls itself complete even while it cannot read there.
                if condition.holds(in: status), try await condition == .ready ? true : unavailableVersions() == nil {
                    // A condition lasts for a moment after its cause has ended.
                    if condition == .complete { status.conditions.removeAll { $0.id == "incomplete" } }
                    show(status)
                    return
                }
                last = status
                if condition == .ready || status.lostVersions == nil { lastHope = .now }
                if ContinuousClock.now - lastHope > Self.lostPatience { break }
            } catch let error as HoldfastError {
                guard ExitStatus.of(error.code) == ExitStatus.unavailable else { throw error }
                lastError = error
            }
            line?.update(seconds: Int((ContinuousClock.now - began).inSeconds), reason: last?.lackOfQuorum)
            try await Task.sleep(for: min(.milliseconds(100), max(deadline - ContinuousClock.now, .zero)))
        }
        if let last {
            show(last)
            let late = "Not all nodes became \(condition.rawValue) in time. Give a longer --timeout."
            let lost = condition == .complete ? last.lostVersions.map { "Waiting does not help. \($0)" } : nil
            if let reason = last.lackOfQuorum ?? lost { throw HoldfastError(.unavailable, reason) }
            // The wait has failed anyway, and this only looks for a better reason.
            let unavailable = condition == .complete ? try? await unavailableVersions() : nil
            throw HoldfastError(.unavailable, unavailable ?? late)
        }
        showNothingKnown()
        throw lastError ?? HoldfastError(.unavailable, "No node answered in time.")
    }

    /// The sentences about versions that may not be available; nil if there are none, or if the cluster does not say.
    private func unavailableVersions() async throws -> String? {
        var options = global
        // A node first waits some seconds for a second site that is silent.
        (options.json, options.timeout) = (true, 10)
        do {
            let overview = try await options.withStore { store in try await store.overview() }
            if let lost = overview.conditions.first(where: { $0.id == "version-unavailable" }) { return lost.text }
            if overview.holdings == nil {
                return "The nodes have not said in time where the versions are. See: holdfast status"
            }
            guard let bucket = overview.holdings?.copies?.bucket,
                bucket.independentNodes.count < overview.status?.nodes.count ?? 1
            else { return nil }
            if let fault = overview.conditions.first(where: { $0.id == "bucket-unavailable" }) { return fault.text }
            return bucket.listedMilliseconds == nil
                ? "The bucket is not verified yet. See: holdfast bucket status" : nil
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return nil
        }
    }

    /// The document of a cluster of which no node answered: scripts get one document in every case.
    private func showNothingKnown() {
        guard global.json else { return }
        show(ClusterStatus(cluster: "", lineage: "", term: 0, leader: nil, revision: 0, nodes: []))
    }

    private func show(_ status: ClusterStatus) {
        if global.json {
            StandardOutput.json(ClusterDocument(status))
            return
        }
        let leader = status.leader.map { "node \($0)" } ?? "none"
        let lineage = status.lineage.isEmpty ? "not set yet" : status.lineage
        let site = status.siteRole.map { "  site \($0.rawValue)" } ?? ""
        StandardOutput.line(
            "cluster \(status.cluster)  leader \(leader)  term \(status.term)  revision \(status.revision)\(site)")
        let features = status.featureVersion == 0 ? "not known" : "\(status.featureVersion)"
        // Nobody connects to a local store.
        let days = status.nodes.filter { StatusTable.address($0.endpoint) != "-" }.compactMap(\.certificateDaysLeft)
        if let least = days.min() {
            StandardOutput.line(
                "The certificates have \(least) \(least == 1 ? "day" : "days") left. Nodes renew them by themselves.")
        }
        if global.wide { StandardOutput.line("cluster ID \(lineage)  features \(features)") }
        StandardOutput.line("")
        StatusTable.table(status).print()
        for line in StatusTable.conditions(status, after: CommandLine.arguments) { StandardOutput.line(line) }
    }
}

/// The members as a table.
enum StatusTable {
    /// A member's address. A local store has only a placeholder, which nobody can connect to.
    static func address(_ endpoint: String) -> String {
        ["local:0", "localhost:1"].contains(endpoint) ? "-" : endpoint
    }

    /// The header and one line for each member.
    static func table(_ status: ClusterStatus) -> Table {
        var table = Table(
            [
                ("NODE", .right), ("ENDPOINT", .left), ("ROLE", .left), ("COMMIT", .right), ("APPLIED", .right),
                ("REVISION", .right), ("FEATURES", .right), ("COMPLETE", .left), ("USED", .right), ("FREE", .left),
            ], wideOnly: ["COMMIT", "APPLIED", "FEATURES"])
        for node in status.nodes {
            let isAway = node.role == .unreachable
            // A node that is behind does not know yet what it lacks.
            let missing = node.missingBytes == 0 ? "behind" : "lacks \(Units.bytes(node.missingBytes))"
            var complete = isAway ? "-" : node.complete ? "yes" : missing
            // Without a leader, a node cannot know what the others have published.
            if status.leader == nil, node.complete { complete = "unknown" }
            if node.quarantined { complete += ", quarantined" }
            var free = node.full ? "full, \(Units.bytes(node.freeBytes))" : Units.bytes(node.freeBytes)
            if isAway { free = "-" }
            table.add([
                "\(node.id)", address(node.endpoint), node.role.rawValue, "\(node.commit)", "\(node.applied)",
                isAway ? "-" : "\(node.revision)", isAway || node.featureVersion == 0 ? "-" : "\(node.featureVersion)",
                complete, node.usedBytes.map(Units.bytes) ?? "-", free,
            ])
        }
        return table
    }

    /// What is wrong, and what to type next; nothing if all is well.
    static func conditions(_ status: ClusterStatus, after arguments: [String] = []) -> [String] {
        // The verb's error says that the quorum is lost. These only follow from that, and their advice needs a quorum.
        let implied = status.lackOfQuorum == nil ? [] : ["no-quorum", "no-leader", "node-silent", "incomplete"]
        return status.conditions.filter { !implied.contains($0.id) }.flatMap { condition in
            var text = "\(condition.severity.rawValue): \(condition.text)"
            if Screen.isWide { text += " [\(condition.id), since \(Units.time(milliseconds: condition.since))]" }
            let lines = Screen.wrapped(Visible.line(text), columns: Screen.usualColumns).split(separator: "\n").map(
                String.init)
            let command = condition.command.map { ["  " + Visible.line(Failure.suggestion($0, after: arguments))] }
            return [""] + lines + (command ?? [])
        }
    }
}

extension ClusterStatus {
    /// The sentence that says which nodes to start; nil if enough of them answer.
    fileprivate var lackOfQuorum: String? { conditions.first { $0.id == "no-quorum" }?.text }

    /// The sentences about versions that no node has; nil if there are none.
    fileprivate var lostVersions: String? { conditions.first { $0.id == "version-lost" }?.text }
}
