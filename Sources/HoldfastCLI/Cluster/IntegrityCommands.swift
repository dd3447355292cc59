internal import ArgumentParser
internal import Holdfast

/// `cluster rebuild NODE`.
struct RebuildVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebuild",
        abstract: "Repair a node by copying its data again from another node.",
        discussion: """
            This works only for a node that 'cluster status' calls quarantined (else exit status 2). The node keeps \
            its old database in quarantine/, and serves clients again afterwards.

            After a timeout the rebuild continues. Run the command again to wait for it.

            Example:
              holdfast cluster rebuild 3
            """)

    @Argument(help: "The ID of the node.")
    var node: UInt64
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        try await global.withStore(showing: "cluster rebuild") { store, _ in try await store.rebuild(node) }
        if global.json {
            StandardOutput.json(["rebuilt": node])
        } else {
            StandardOutput.line("Node \(node) is rebuilt, and serves clients again.")
        }
    }
}

/// `cluster scrub [NODE]`.
struct ScrubVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scrub",
        abstract: "Check the stored keys and models, and repair what is damaged.",
        discussion: """
            Each node reads its keys and models, no faster than scrubBytesPerSecond. It fetches what is missing or \
            damaged from the other nodes. It checks its log only when it starts.

            The exit status is 69 if something is still missing or damaged at the end. It is also 69 after a timeout, and the \
            check then continues in the background.

            Example:
              holdfast cluster scrub
              holdfast cluster scrub 3 --timeout 600
            """)

    @Argument(help: "The ID of the node (default: all nodes).")
    var node: UInt64?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let limit = Duration.milliseconds(try global.timeoutMilliseconds())
        let (results, damaged) = try await global.withStore(showing: "cluster scrub") { store, progress in
            let deadline = ContinuousClock.now + limit
            let results = try await scrub(with: store, progress, until: deadline)
            return (results, try await unrepaired(of: results.filter(\.rowsBad).map(\.node), store, until: deadline))
        }
        for result in results { show(result, hasGoodRows: !damaged.contains(result.node)) }
        if let node = damaged.first {
            throw HoldfastError(
                .unavailable,
                "The database of node \(node) is still damaged. Erase no old disk. See why it is not repaired: holdfast "
                    + "cluster status")
        }
        let failed = results.filter { !$0.failure.isEmpty }
        if let first = failed.first {
            throw HoldfastError(.unavailable, "Node \(first.node) could not finish its check: \(first.failure)")
        }
        if let poor = results.first(where: { $0.lackingChunks > 0 }) {
            throw HoldfastError(
                .unavailable,
                "Node \(poor.node) still lacks \(Report.count(poor.lackingChunks, "part")) of models. If "
                    + "no other node has them, you must push the models again. First wait with: holdfast cluster "
                    + "status --wait complete")
        }
    }

    private func scrub(with store: Store, _ progress: Progress, until deadline: ContinuousClock.Instant) async throws
        -> [ScrubResult]
    {
        let members = try await store.status().nodes
        let nodes = node.map { [$0] } ?? members.map(\.id)
        if global.failsFast, let silent = members.first(where: { nodes.contains($0.id) && $0.role == .unreachable }) {
            throw HoldfastError(
                .unavailable,
                "Node \(silent.id) does not answer. Start it, or check another one: holdfast cluster scrub NODE")
        }
        var before: [UInt64: UInt64] = [:]
        for node in nodes {
            before[node] = try await store.scrubResult(of: node).ended
            try await store.scrub(node)
        }
        var results: [ScrubResult] = []
        for node in nodes {
            while true {
                let result = try await store.scrubResult(of: node)
                if !result.isRunning, result.ended > before[node] ?? 0 || !result.failure.isEmpty {
                    results.append(result)
                    break
                }
                progress.note("node \(node) has read \(Units.bytes(result.bytes))")
                guard ContinuousClock.now < deadline else {
                    throw HoldfastError(
                        .unavailable,
                        "Node \(node) is still checking. So far it has read \(Units.bytes(result.bytes)) "
                            + "and found \(Report.count(result.badChunks, "damaged part")). To read everything and wait, "
                            + "type: holdfast cluster scrub \(node) --timeout 86400"
                    )
                }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
        return results
    }

    /// Waits until these nodes have copied a good database. Returns those that have none at the deadline.
    private func unrepaired(of nodes: [UInt64], _ store: Store, until deadline: ContinuousClock.Instant) async throws
        -> [UInt64]
    {
        var left = nodes
        while !left.isEmpty {
            let repaired = try await store.status().nodes.filter { $0.role != .unreachable && !$0.quarantined }
            left.removeAll(where: repaired.map(\.id).contains)
            guard !left.isEmpty, ContinuousClock.now < deadline else { break }
            try await Task.sleep(for: .milliseconds(100))
        }
        return left
    }

    private func show(_ result: ScrubResult, hasGoodRows: Bool) {
        if global.json {
            StandardOutput.json(ScrubDocument(result))
            return
        }
        var found: [String] = []
        if result.badChunks > 0 { found.append("\(Report.count(result.badChunks, "damaged part")) of models") }
        if result.missingChunks > 0 { found.append("\(Report.count(result.missingChunks, "missing part")) of models") }
        if result.rowsBad { found.append("a damaged database") }
        guard result.failure.isEmpty || !found.isEmpty else { return }
        let isRepaired = result.lackingChunks == 0 && hasGoodRows
        let repair = isRepaired ? ". It lacks nothing now." : ". It asks the other nodes for good copies."
        let next = result.failure.isEmpty ? repair : "."
        let verdict = found.isEmpty ? "no damage." : found.joined(separator: " and ") + next
        Report.print([
            "Node \(result.node) checked its keys and \(Units.bytes(result.bytes)) of models, and found \(verdict)"
        ])
    }
}

/// One line of `cluster scrub --json`.
private struct ScrubDocument: Encodable {
    var node: UInt64
    var chunks: UInt64
    var bytes: UInt64
    var badChunks: UInt64
    var missingChunks: UInt64
    var lackingChunks: UInt64
    var rowsBad: Bool
    /// Why the node could not finish; absent if it could.
    var failure: String?

    init(_ result: ScrubResult) {
        node = result.node
        chunks = result.chunks
        bytes = result.bytes
        badChunks = result.badChunks
        missingChunks = result.missingChunks
        lackingChunks = result.lackingChunks
        rowsBad = result.rowsBad
        failure = result.failure.isEmpty ? nil : result.failure
    }
}
