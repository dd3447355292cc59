internal import Logging
internal import RaftCore
internal import ReplicaCore
internal import Storage

// What a member does at its start about rows and a log that are damaged. Nothing is deleted: what cannot be read is put aside.
extension MemberStores {
    /// The name under which an error says that `RowsRepair` must come before the node can start.
    static let needsRows = "repair"

    /// Opens the rows. Rows that cannot be read, or that an earlier life of the process found so, are marked and refused.
    static func openRows(
        _ directory: DataDirectory, _ options: RowStoreOptions, _ logger: Logger
    ) throws -> RowStore {
        if let mark = directory.repairMarks.first(where: { $0.cause == .rows }) {
            throw doubt(directory, mark.detail)
        }
        do {
            let place = RowsPlace(directory.layout)
            if directory.repairMarks.isEmpty {
                try place.removeOthers()
            } else {
                // A rebuild that a crash cut off behind its last step: the rows before are evidence.
                try place.setOthersAside(below: directory.layout.quarantine)
            }
            let rows = try openStore(try place.current(), directory, options, logger)
            // Everything that a start reads, so that it is found here if it cannot be read.
            let applier = try Applier(loading: rows)
            _ = try ModelReader.list(at: applier.readPoint, rows: rows)
            return rows
        } catch let error as RowStoreError where error.isDamage {
            throw doubt(directory, error.message)
        } catch let error as RowError where error.isCorruption {
            throw doubt(directory, error.message)
        } catch let error as DirectoryError where error.cause == .corrupted || error.cause == .foreign {
            throw doubt(directory, error.message)
        }
    }

    /// Marks the rows as unreadable, durably, and says so.
    static func doubt(_ directory: DataDirectory, _ found: String) -> HoldfastError {
        do throws(DirectoryError) {
            try directory.record(RepairMark(.rows, found, milliseconds: WallClock.milliseconds))
        } catch {
            return HoldfastError(.unavailable, error.message)
        }
        return HoldfastError(
            .corrupted, "The database in \(directory.layout.root) cannot be read: \(found)",
            details: [needsRows: "rows"])
    }

    /// Without term and vote a node cannot come back under its ID, whatever its peers have. Nothing is changed on disk.
    private static func votesLost(_ directory: DataDirectory, _ detail: String) -> HoldfastError {
        let own = directory.identity
        let peer = directory.others.min { $0.key < $1.key }?.value
        return HoldfastError(
            .corrupted,
            "Node \(own.node) cannot start, because both copies of its term and vote in "
                + "\(directory.layout.log) are damaged (\(detail)). Replace it with a new node in an empty "
                + "directory: holdfast serve --data DIR --join \(peer ?? "HOST:PORT") --replace \(own.node) --join-token TOKEN"
        )
    }

    /// Opens the log. A damaged one is put aside, and another begun behind what the rows hold: the node then withholds its vote until
    /// its peers have repaired it. A node without peers is refused instead.
    static func openLog(
        _ directory: DataDirectory, _ rows: RowStore, _ logger: Logger
    ) throws -> (LogStore, RecoveredLog) {
        let layout = directory.layout
        let damage: LogError
        do throws(LogError) {
            return try LogStore.open(directory: layout.log)
        } catch {
            damage = error
        }
        if case .hardStateLost(let detail) = damage { throw votesLost(directory, detail) }
        if case .notFormatted(let path) = damage {
            throw votesLost(directory, "files of the log are missing in \(path)")
        }
        guard case .corrupted(let index, let detail) = damage else { throw damage }
        let head = try SnapshotHead(loading: rows)
        guard try hasPeers(directory, rows) else { throw damage }
        logger.critical(
            "The log is damaged and put aside. This node begins a new log.",
            metadata: [
                "index": "\(index)", "found": "\(detail)", "applied": "\(head.state.index)",
                "kept": "\(layout.quarantine)",
            ])
        // First, so that no crash makes the new log pass for one that was never damaged.
        try directory.record(
            RepairMark(
                .log, "the log is damaged at index \(index): \(detail)", milliseconds: WallClock.milliseconds))
        try LogStore.renew(
            directory: layout.log, quarantine: layout.quarantine,
            after: EntryID(term: head.state.term, index: head.state.index))
        return try LogStore.open(directory: layout.log)
    }
}

extension MemberStores {
    /// Prepares a node to begin anew because the others do not have its history: puts its log aside and lets it fetch
    /// its rows again. The node gets its vote back as after damage.
    static func beginAnewIfDue(_ directory: DataDirectory, _ logger: Logger) throws {
        guard let mark = directory.repairMarks.first(where: { $0.cause == .renewal }) else { return }
        logger.critical(
            "This node replaces its data with that of the other nodes.", metadata: ["reason": "\(mark.detail)"])
        // These marks come first. Otherwise, after a crash the remaining files could pass for sound ones.
        for cause in [RepairMark.Cause.log, .rows] {
            try directory.record(RepairMark(cause, mark.detail, milliseconds: WallClock.milliseconds))
        }
        try LogStore.renew(
            directory: directory.layout.log, quarantine: directory.layout.quarantine,
            after: EntryID(term: 0, index: 0))
        // What the others acknowledged in the lost history counts no more, and they must not be told.
        try directory.record(directory.memory.termsAlone)
        try directory.clearRepairMarks([.history, .renewal])
    }

    /// Whether the cluster has other members that could repair this node.
    static func hasPeers(_ directory: DataDirectory, _ rows: RowStore) throws -> Bool {
        let members = try SnapshotHead(loading: rows).members.everyone
        return (members.isEmpty ? directory.identity.members.map(\.node) : members) != [directory.identity.node]
    }
}

extension RowStoreError {
    /// Whether what is on the disk is at fault: bytes that are wrong, or files that are gone.
    var isDamage: Bool {
        switch cause {
        case .corruption, .missing: true
        case .inputOutput: message.contains("No such file or directory")
        case .noSpace, .locked, .malformedBatch, .other: false
        }
    }
}
