internal import Glibc
internal import Logging
internal import NIOPosix
internal import RaftCore
internal import ReplicaCore
internal import Storage

/// The stores of a data directory, opened and brought to one point.
struct MemberStores: Sendable {
    let directory: DataDirectory
    let keyring: Keyring
    let log: LogStore
    let rows: RowStore
    let rowOptions: RowStoreOptions
    let chunks: ChunkStore
    let applier: Applier
    /// What this node remembers about the other members.
    let memory: MemberMemory
    let start: RaftStart

    /// Opens everything; blocks on the disk, so not on a thread of the cooperative pool.
    static func open(
        at path: String, configuration: NodeConfiguration, budget: ResourceBudget, logger: Logger,
        recovers: Bool = false
    ) throws(HoldfastError) -> MemberStores {
        let isLocal = if case .local = configuration.kind { true } else { false }
        try Upgrade.prepare(path, isLocal: isLocal, logger: logger)
        do {
            return try open(path, configuration, budget, logger, recovers)
        } catch let error as DirectoryError {
            guard case .version(let found, _) = error.cause, found > configuration.featureVersionKnown,
                found <= configuration.buildFeatureVersion
            else {
                throw HoldfastError(opening: error, at: path)
            }
            throw HoldfastError(
                .incompatible,
                "\(path) is at feature version \(found) already, and there is no way back. "
                    + "Remove the setting featureVersionMax."
            )
        } catch {
            throw HoldfastError(opening: error, at: path)
        }
    }

    /// Formats `directory` for the first members of a cluster; returns the bootstrap ID.
    static func format(_ directory: String, _ request: FormatRequest, shared: FoundingSecret? = nil)
        throws(HoldfastError) -> String
    {
        do {
            let identity = try DataDirectory.format(at: directory, request) { layout, identity throws(DirectoryError) in
                try NodeKeys.found(layout, as: identity.node, shared: shared)
                do throws(LogError) {
                    try LogStore.format(directory: layout.log, identity: identity.incarnation.low)
                } catch {
                    throw DirectoryError(.inputOutput, "The log of \(layout.root) could not be made: \(error)")
                }
            }
            return identity.bootstrap.hex
        } catch {
            throw HoldfastError(opening: error, at: directory)
        }
    }

    /// Formats `directory` for a node that joins a cluster.
    static func join(_ directory: String, _ request: JoinRequest, keys: NodeKeys) throws(HoldfastError) {
        do {
            _ = try DataDirectory.join(at: directory, request) { layout, identity throws(DirectoryError) in
                try keys.write(to: layout)
                do throws(LogError) {
                    try LogStore.format(directory: layout.log, identity: identity.incarnation.low)
                } catch {
                    throw DirectoryError(.inputOutput, "The log of \(layout.root) could not be made: \(error)")
                }
            }
        } catch {
            throw HoldfastError(opening: error, at: directory)
        }
    }

    private static func open(
        _ path: String, _ configuration: NodeConfiguration, _ budget: ResourceBudget, _ logger: Logger,
        _ recovers: Bool
    ) throws -> MemberStores {
        let known = Int(configuration.featureVersionKnown)
        let asServer = if case .member = configuration.kind { !recovers } else { false }
        let directory = try DataDirectory.open(
            at: path, formatVersionMax: known, recovers: recovers, asServer: asServer)
        let keyring = try Keyring(directory, configuration, logger: logger)
        let rowOptions = RowStoreOptions(configuration, budget, reserveBytes: directory.reserveBytes)
        if !recovers { try beginAnewIfDue(directory, logger) }
        let rows = try openRows(directory, rowOptions, logger)
        let (log, recovered) = try openLog(directory, rows, logger)
        if recovered.repairedCopies {
            logger.notice("This node repaired a small file of its log from the second copy.")
        }
        if recovered.tornBytes > 0 {
            logger.notice(
                "A crash left half a write in the log. This node removed it; it was never confirmed.",
                metadata: ["bytes": "\(recovered.tornBytes)"])
        }
        let first = Members(voters: directory.identity.members.map(\.node))
        var state = try AppliedState(loading: rows)
        if state.index == 0, recovered.previousIndex == 0 {
            var batch = WriteBatch()
            Applier.format(members: first, into: &batch)
            try rows.write(batch)
            state = try AppliedState(loading: rows)
        }
        let applier = try Applier(loading: rows)
        let staging = SnapshotStaging(directory.layout)
        if let interrupted = staging.interrupted(), interrupted.head.state.index <= state.index {
            // A crash came between putting the snapshot in force and removing what it was made of.
            try staging.clear()
        }
        guard applier.featureVersion <= known else {
            throw HoldfastError(
                .incompatible,
                "The data in \(path) has feature version \(applier.featureVersion), and this release knows only "
                    + "\(known). Use the newer release.")
        }
        guard state.index >= recovered.previousIndex else {
            log.close()
            throw doubt(
                directory,
                "the data ends at log index \(state.index), but the log begins after \(recovered.previousIndex)")
        }
        let newestTerm = recovered.newestTerm(appliedThrough: EntryID(term: state.term, index: state.index))
        if recovered.hardState.term < newestTerm, try hasPeers(directory, rows) {
            let found =
                "the recorded vote is from term \(recovered.hardState.term), but the node has entries of term "
                + "\(newestTerm). So its directory was copied while the node ran"
            logger.critical("The disk has lost some of this node's votes.", metadata: ["found": "\(found)"])
            try directory.record(RepairMark(.log, found, milliseconds: WallClock.milliseconds))
        }
        if let lineage = applier.lineage, !recovers {
            // A crash may have come between the rows' write and this one.
            try directory.recordLineage(lineage)
        }
        let chunks = try ChunkStore(path: directory.layout.chunks, quarantine: directory.layout.quarantine)
        return MemberStores(
            directory: directory, keyring: keyring, log: log, rows: rows, rowOptions: rowOptions, chunks: chunks,
            applier: applier,
            memory: directory.memory,
            start: try start(recovered, state, applier.members, log, directory))
    }

    /// Opens the rows at a path. RocksDB writes a little to open; on a full disk the reserve gives the room, so that things can be deleted there.
    static func openStore(
        _ path: String, _ directory: DataDirectory, _ options: RowStoreOptions, _ logger: Logger
    ) throws -> RowStore {
        if try directory.space().free < UInt64(directory.reserveBytes) / 2, try directory.releaseReserve() {
            logger.warning("The disk is almost full. This node uses its reserved space to start.")
        }
        let room = StartRoom(directory.layout)
        if try directory.space().free < StartRoom.sliceBytes { _ = try room.spend() }
        while true {
            do throws(RowStoreError) {
                let rows = try RowStore(path: path, options: options)
                rows.keepLocked(directory)
                return rows
            } catch {
                guard error.cause == .noSpace, try directory.releaseReserve() || room.spend() else { throw error }
                logger.warning("The disk is full. This node uses its reserved space to start.")
            }
        }
    }

    /// What consensus starts from; a log that does not hold the last applied entry (a crash within the install of a state snapshot)
    /// begins anew behind it.
    private static func start(
        _ recovered: RecoveredLog, _ state: AppliedState, _ members: Members, _ log: LogStore,
        _ directory: DataDirectory
    ) throws(LogError) -> RaftStart {
        var needsReset = false
        var start = try RaftStart(
            recovered, applied: EntryID(term: state.term, index: state.index), configuration: members.confState,
            log: log, needsReset: &needsReset)
        if needsReset { log.submit(.reset(sequence: 0, index: state.index, term: state.term)) }
        start.withholdsVotes = directory.repairMarks.contains { $0.cause == .log }
        start.hasParted = directory.repairMarks.contains { $0.cause == .history }
        // A leader has told this node how far it has committed entries. The log itself shows this only with the next
        // entry.
        let told = directory.memory[directory.identity.node].entry
        if recovered.term(at: told.index) == told.term {
            start.hardState.commit = max(start.hardState.commit, told.index)
        }
        return start
    }
}

extension RowStoreOptions {
    /// How a node opens its rows. On a full disk the room of its reserve must take all write buffers: what cannot be flushed would hold
    /// up deletions too.
    init(_ configuration: NodeConfiguration, _ budget: ResourceBudget, reserveBytes: Int) {
        self.init()
        openFilesMax = budget.tables
        blockCacheBytes = configuration.rowCacheBytes
        writeBufferBytes = min(writeBufferBytes, max(1 << 20, reserveBytes / writeBuffersMax))
        createsIfMissing = false
    }
}
