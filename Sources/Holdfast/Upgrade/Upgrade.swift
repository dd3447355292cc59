internal import Certificates
internal import Glibc
internal import Logging
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Upgrades the data directory of a node of the early release. `ReplicaCore/Upgrade` knows the old records, and
/// `UpgradeDirectory` makes the change one step. Everything here blocks on the disk.
struct Upgrade {
    private let directory: UpgradeDirectory
    private let secret: FoundingSecret?

    /// What every start does first: a local node upgrades its store, and any other refuses one of the early release.
    static func prepare(_ path: String, isLocal: Bool, logger: Logger) throws(HoldfastError) {
        let stage = UpgradeDirectory.stage(of: path)
        guard isLocal || !stage.isEarly else {
            throw HoldfastError(
                .incompatible,
                "\(path) has the format of an early release. Stop all its nodes, and upgrade each: holdfast node upgrade "
                    + "--data \(path)")
        }
        guard stage.isEarly || stage.isUnfinished, case let report = try run(path, secret: nil), report.wasUpgraded
        else { return }
        logger.notice("The store has the format of this release now.", metadata: ["data": "\(path)"])
        for warning in report.warnings { logger.warning("\(warning)") }
    }

    static func run(_ path: String, secret: FoundingSecret?) throws(HoldfastError) -> UpgradeReport {
        do {
            return try Upgrade(directory: UpgradeDirectory(at: path), secret: secret).run()
        } catch {
            throw failure(error, at: path)
        }
    }

    /// The error for anything that reading old data or writing new data throws.
    static func failure(_ error: any Error, at path: String) -> HoldfastError {
        switch error {
        case let error as DecodeError:
            HoldfastError(
                .corrupted, "\(path) is damaged or cut off (\(error)). Use another copy.", details: ["file": path])
        case let error as RowError:
            HoldfastError(
                error.isCorruption ? .corrupted : .incompatible, "\(path) cannot be upgraded: \(error.message).")
        case let error as FileError:
            HoldfastError(
                error.isNoSpace ? .resourceExhausted : .unavailable, error.sentence(doing: "upgrade \(path)"),
                details: ["file": path])
        case let error as ChunkError:
            HoldfastError(error.cause == .noSpace ? .resourceExhausted : .unavailable, error.message)
        default: HoldfastError(opening: error, at: path)
        }
    }

    /// Makes today's rows at `new` of the early release's at `old`, which do not change.
    static func convert(_ old: String, into new: String) throws -> RowStore {
        var options = RowStoreOptions()
        (options.isReadOnly, options.createsIfMissing) = (true, false)
        let (source, rows) = (try RowStore(path: old, options: options), try RowStore(path: new))
        try EarlyRows.convert(source, into: rows, hash: SHA256.self) { try rows.write($0) }
        return rows
    }

    private func run() throws -> UpgradeReport {
        let identity = directory.identity
        var report = UpgradeReport(node: identity.node, cluster: identity.cluster, wasUpgraded: directory.isEarly)
        guard directory.isEarly else {
            try correctSecret(&report)
            return report
        }
        try directory.begin()
        do {
            try build(&report)
            try NodeKeys.found(directory.work, as: identity.node, shared: secret)
        } catch {
            try directory.abandon()
            throw error
        }
        try directory.commit()
        report.secretID = secret?.authority.publicKey.fingerprint.hex
        return report
    }

    /// Takes another secret as long as the node has met no member. Otherwise one wrong file would lock it out for ever.
    private func correctSecret(_ report: inout UpgradeReport) throws {
        let trust = try KeyFiles(directory.layout).readTrust()
        guard let secret, trust.version == 0 else { return }
        var options = RowStoreOptions()
        (options.isReadOnly, options.createsIfMissing) = (true, false)
        guard try EarlyRows.isUpgrading(RowStore(path: RowsPlace(directory.layout).current(), options: options)) else {
            return
        }
        try NodeKeys.found(directory.layout, as: directory.identity.node, shared: secret)
        report.secretID = secret.authority.publicKey.fingerprint.hex
    }

    /// Makes the new rows and the new log, and closes them.
    private func build(_ report: inout UpgradeReport) throws {
        let rows = try Self.convert(try RowsPlace(directory.layout).current(), into: directory.work.rows)
        let state = try AppliedState(loading: rows)
        if state.index == 0 {
            var batch = WriteBatch()
            Applier.format(members: Members(voters: directory.identity.members.map(\.node)), into: &batch)
            try rows.write(batch)
        }
        try rows.flush()
        let (entries, hardState) = try unappliedLog(after: state)
        try tryOut(entries, committed: hardState.commit, on: rows, &report)
        // A log that names a commit index beyond its end counts as damaged.
        var empty = hardState
        empty.commit = state.index
        try LogStore.format(
            directory: directory.work.log, identity: directory.identity.incarnation.low,
            after: EntryID(term: state.term, index: state.index), hardState: empty)
        guard !entries.isEmpty else { return }
        let log = try LogStore.open(directory: directory.work.log).0
        let failure = Mutex<LogError?>(nil)
        let isDurable = Atomic(false)
        try log.start(
            onDurable: { _ in isDurable.store(true, ordering: .releasing) },
            onFailure: { error in failure.withLock { $0 = error } })
        log.submit(.persist(sequence: 1, hardState: hardState, entries: entries))
        log.close()
        if let error = failure.withLock({ $0 }) { throw error }
        guard isDurable.load(ordering: .acquiring) else { throw LogError.noSpace(detail: "write the upgraded log") }
    }

    /// The entries that the rows lack, as the new log holds them, and the node's term and vote.
    private func unappliedLog(after state: AppliedState) throws -> ([Entry], HardState) {
        let (log, recovered) = try LogStore.open(directory: directory.layout.log)
        guard state.index >= recovered.previousIndex else {
            throw LogError.corrupted(index: state.index + 1, detail: "the log begins after the end of the database")
        }
        var needsReset = false
        let start = try RaftStart(
            recovered, applied: EntryID(term: state.term, index: state.index), configuration: ConfState(), log: log,
            needsReset: &needsReset)
        var hardState = start.hardState
        hardState.commit = min(hardState.commit, start.lastIndex)
        return (start.tail.map(EarlyLog.marked), hardState)
    }

    /// Applies the entries to a copy of the rows. So whatever would stop the node stops the upgrade instead.
    private func tryOut(_ entries: [Entry], committed: LogIndex, on converted: RowStore, _ report: inout UpgradeReport)
        throws
    {
        try converted.checkpoint(at: directory.work.drill)
        var options = RowStoreOptions()
        options.flushesAtClose = false
        let rows = try RowStore(path: directory.work.drill, options: options)
        var applier = try Applier(loading: rows)
        for first in stride(from: 0, to: entries.count, by: 64) {
            var (batch, output) = (WriteBatch(), ApplyOutput(keepsOutcomes: false))
            try applier.apply(
                entries[first...].prefix(64).map { CommittedEntry($0) }, reader: rows.reader(), hash: SHA256.self,
                into: &batch, output: &output)
            try rows.write(batch)
        }
        let isAlone =
            applier.members.everyone == [report.node]
            && !entries.contains { $0.isConfigurationChange && $0.index > committed }
        guard isAlone || secret != nil else {
            throw HoldfastError(
                .invalidArgument,
                "\(directory.layout.root) belongs to one of several nodes of an early release, and they need a secret to "
                    + "know each other. Make one with 'holdfast node secret FILE'. Then upgrade each node: holdfast node "
                    + "upgrade --data \(directory.layout.root) --secret-file FILE")
        }
        switch try EarlyRows.role(in: rows) {
        case .alone: break
        case .primary: report.warnings.append("This cluster has no second site any more. Add a new, empty one.")
        case .standby, .fenced:
            report.warnings.append(
                "This cluster no longer follows its primary, and takes writes of its own. Pair the primary with a new, "
                    + "empty cluster, and keep this one until that has caught up.")
        }
        report.warnings += try Self.warnings(about: rows, chunks: directory.layout.chunks)
    }

    /// Names the versions that this release lists or reads in another way than the early one did.
    static func warnings(about rows: RowStore, chunks: String) throws -> [String] {
        func chunk(_ id: ChunkID) throws -> [UInt8]? {
            guard let path = ChunkStore.file(of: id, in: chunks) else { return nil }
            let file = try OpenFile(path, O_RDONLY)
            let bytes = try file.bytes(at: 0, count: try file.size())
            // The node fetches what is missing or damaged here from the others.
            return SHA256.digest(of: bytes) == id ? bytes : nil
        }
        var warnings: [String] = []
        for model in try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows) {
            let label = "\(model.name)@\(model.version)"
            guard !model.record.isDeleted else {
                warnings.append(
                    "\(label) was retired, and 'key compact' has freed its bytes. It is not listed any more.")
                continue
            }
            if model.version == RefTable.latest {
                warnings.append("\(label) names the version that is called so, and not the highest one.")
            }
            do {
                guard let root = try chunk(model.record.root) else { continue }
                let parts = try ManifestRoot(decoding: root).parts.map(chunk)
                if !parts.contains(nil) { _ = try Manifest(decoding: parts.flatMap { $0 ?? [] }) }
            } catch is HoldfastError {
                warnings.append(
                    "\(label) is kept, but cannot be pulled: it has a file called .holdfast-pull, or its list of files "
                        + "and tensors is too long for this release.")
            }
        }
        return warnings
    }
}

extension OpenFile {
    /// So many bytes from an offset, or those up to the end of the file.
    func bytes(at offset: Int, count: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
            filled = try read(into: UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: count), at: offset)
        }
    }
}
