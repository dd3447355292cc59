internal import Certificates
internal import Logging
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Makes a cluster of one member out of what a survivor has, when the quorum of its cluster is lost for good.
///
/// ```
///  mark durable ─▶ every entry of the log applied ─▶ rows refounded, flushed ─▶ log begins anew behind them ─▶ identity, mark gone
/// ```
/// A crash between two arrows leaves the mark: the directory opens only for a recovery, which goes on to the same lineage.
/// Everything here blocks on the disk.
struct Recovery {
    let path: String
    let logger: Logger
    private let stores: MemberStores

    /// Opens a survivor's directory; throws as a start does.
    init(_ path: String, _ configuration: NodeConfiguration, logger: Logger) throws(HoldfastError) {
        self.path = path
        self.logger = logger
        let budget = try ResourceBudget(files: ProcessLimits.raiseFiles(), mappings: ProcessLimits.mappings)
        stores = try MemberStores.open(
            at: path, configuration: configuration, budget: budget, logger: logger, recovers: true)
    }

    /// The last entry that this node knows to be committed.
    private var committed: LogIndex { max(stores.start.hardState.commit, stores.applier.state.index) }

    /// Lets the directory go without a change.
    func close() { stores.log.close() }

    /// What there is, and what may be missing.
    ///
    /// The rows are behind the log by everything that was not flushed. So the survey applies the log to a copy of the
    /// rows, and then deletes the copy. If the operator does not confirm the recovery, nothing has changed.
    func survey() throws(HoldfastError) -> SurvivorReport {
        let scratch = stores.directory.layout.drill
        do {
            try stores.directory.removeFork(at: scratch)
            defer { _ = try? stores.directory.removeFork(at: scratch) }
            return try survey(at: scratch)
        } catch {
            throw HoldfastError(opening: error, at: path)
        }
    }

    private func survey(at scratch: String) throws -> SurvivorReport {
        let identity = stores.directory.identity
        try stores.rows.checkpoint(at: scratch)
        var options = stores.rowOptions
        options.flushesAtClose = false
        let rows = try RowStore(path: scratch, options: options)
        var members = stores.applier.members
        let (applier, gap) = try applyAll(to: rows, lineage: .zero) { outcome in
            // A change of the members that is not known to be committed may not have happened. Then the earlier members
            // still count.
            if outcome.index <= committed { members = outcome.members }
        }
        let state = applier.state
        // An interrupted recovery may have removed the others from the rows already.
        let isRefounded = try stores.directory.recovery.map { $0.lineage == applier.lineage } ?? false
        let removed = applier.roster.records.filter { isRefounded && $0.removed == applier.roster.index }.map(\.node)
        let others = Set(members.everyone + applier.members.everyone + removed).subtracting([identity.node])
        let confirmed = gap?.after ?? state.revision
        let unconfirmed = try ModelReader.list(at: ReadPoint(state), rows: rows).filter {
            $0.publishedRevision > confirmed
        }
        return SurvivorReport(
            node: identity.node, cluster: identity.cluster,
            lineage: (isRefounded ? stores.directory.lineage : applier.lineage)?.hex ?? "",
            endpoint: endpoint(applier.roster) ?? "", others: others.sorted(), lastIndex: state.index,
            lastTerm: state.term, unconfirmedEntries: state.index - min(state.index, committed),
            revision: gap?.withoutLeap(state.revision) ?? state.revision, confirmedRevision: confirmed,
            unconfirmedModels: unconfirmed.map { "\($0.name)@\($0.version)" },
            lackingModels: try ModelReader.lacking(at: ReadPoint(state), rows: rows) {
                try stores.chunks.contains($0) || applier.bucket?.row(of: $0, in: rows)?.isDoubted == false
            },
            otherSite: try SiteView(loading: rows).record.peer?.endpoints ?? [], bucket: applier.bucket?.url)
    }

    /// Carries the recovery out and returns the new lineage and bootstrap ID.
    func run(endpoint: String) throws(HoldfastError) -> (lineage: Lineage, bootstrap: Digest) {
        do {
            let directory = stores.directory
            let mark: RecoveryMark
            if let begun = try directory.recovery {
                mark = begun
            } else {
                mark = RecoveryMark(lineage: try Identifier.random(), endpoint: endpoint)
            }
            try directory.beginRecovery(mark)
            let (applier, gap) = try applyAll(to: stores.rows, lineage: mark.lineage)
            if stores.applier.lineage != mark.lineage {
                var batch = WriteBatch()
                try Applier.refound(
                    as: directory.identity.node, at: mark.endpoint, lineage: mark.lineage, leaps: gap == nil,
                    rows: stores.rows,
                    into: &batch)
                try stores.rows.write(batch)
            }
            try stores.rows.flush()
            let files = KeyFiles(directory.layout)
            let keys = try NodeKeys(node: directory.identity.node, key: files.readKey(), trust: files.readTrust())
            if keys.trust.isShared {
                // The higher version keeps the node from going back to the trust in its rows.
                let own = try keys.leavingSecret(version: max(keys.trust.version, applier.trust?.version ?? 0) + 1)
                try files.write(own.trust, pem: own.root.pem)
            }
            try beginLog(after: applier.state)
            return (mark.lineage, try directory.endRecovery(mark))
        } catch {
            throw HoldfastError(opening: error, at: path)
        }
    }

    /// The node's address, if the rows or the directory know it.
    private func endpoint(_ roster: Roster) -> String? {
        let identity = stores.directory.identity
        let record = roster[identity.node]?.endpoint ?? ""
        guard record.isEmpty else { return record }
        return stores.directory.address ?? identity.members.first { $0.node == identity.node }?.endpoint
    }

    /// Applies every entry that the log holds: one that was not known to be committed may have been acknowledged all the same.
    ///
    /// - Parameter configured: called for every change of the members.
    private func applyAll(
        to rows: RowStore, lineage: Lineage, configured: (ConfigurationOutcome) -> Void = { _ in }
    ) throws -> (applier: Applier, gap: Leaps.Gap?) {
        var applier = try Applier(loading: rows)
        let gap = try applier.applySurvivingLog(committed: committed, last: stores.start.lastIndex, lineage: lineage) {
            try stores.log.read(from: $0.lowerBound, to: $0.upperBound, bytesMax: 16 << 20).map { CommittedEntry($0) }
        } apply: { applier, entries in
            var batch = WriteBatch()
            var output = ApplyOutput(keepsOutcomes: false)
            try applier.apply(entries, reader: rows.reader(), hash: SHA256.self, into: &batch, output: &output)
            output.configurations.forEach(configured)
            try rows.write(batch)
        }
        return (applier, gap)
    }

    /// The entries are in the rows; nodes that join get those, since the entries before them belong to another lineage.
    private func beginLog(after state: AppliedState) throws(LogError) {
        let failure = FailureCell()
        try stores.log.start(onDurable: { _ in }, onFailure: { failure.set($0) })
        stores.log.submit(.reset(sequence: 1, index: state.index, term: state.term))
        stores.log.close()
        if let error = failure.error { throw error }
    }
}

/// The log's failure, told on its thread and read after it ended.
private final class FailureCell: Sendable {
    private let held = Mutex<LogError?>(nil)

    func set(_ error: LogError) { held.withLock { $0 = error } }
    var error: LogError? { held.withLock { $0 } }
}
