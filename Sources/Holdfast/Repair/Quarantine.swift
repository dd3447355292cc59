internal import ChunkReplication
internal import Logging
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Keeps a node whose rows are not to be relied on from serving them, also after a restart.
///
/// It goes on voting and appending, since its log is sound. It serves no reads and no watches, answers no commands, takes no uploads,
/// gives no receipts, sweeps nothing, reports itself not complete, and hands leadership over.
///
/// Invariants:
/// 1. From the moment `enter` is called nothing more is answered from the rows.
/// 2. When `enter` returns the mark is durable, or the node is stopping because it could not be written.
/// 3. Only a repair that has replaced the rows calls `leave`.
/// 4. Clients hear of the most serious finding, in whatever order the findings come.
final class Quarantine: Sendable {
    private let directory: DataDirectory
    private let state: MemberState
    private let replica: Replica
    private let watches: WatchHub
    private let chunks: NodeChunks
    private let fault: Member.Fault
    private let figures: NodeFigures
    private let logger: Logger
    /// The cause that clients hear of.
    private let shown = Mutex<RepairMark.Cause?>(nil)

    /// Takes up what the directory says; on the control loop's thread or before anything runs.
    init(
        directory: DataDirectory, state: MemberState, replica: Replica, watches: WatchHub, chunks: NodeChunks,
        fault: Member.Fault, figures: NodeFigures, logger: Logger
    ) {
        self.directory = directory
        self.state = state
        self.replica = replica
        self.watches = watches
        self.chunks = chunks
        self.fault = fault
        self.figures = figures
        self.logger = logger
        if let mark = directory.quarantineMark { shut(mark) }
    }

    /// Whether the rows are served to nobody.
    var isOn: Bool { state.now.quarantine != nil }

    /// Quarantines this node. Keeps (1) and (2). Blocks on the disk.
    func enter(_ mark: RepairMark) {
        shut(mark)
        figures.quarantines.increment()
        do throws(DirectoryError) {
            try directory.record(mark)
        } catch {
            // Forgotten at the next start, the rows would be served: rather no node than that.
            fault.report(HoldfastError(.unavailable, "The node cannot save that it is quarantined: \(error.message)"))
        }
    }

    /// Serves the rows again, which were replaced. Keeps (3). Blocks on the disk.
    func leave() throws(DirectoryError) {
        try directory.clearRepairMarks([.feed, .rows])
        shown.withLock { shown in
            shown = nil
            state.update { $0.quarantine = nil }
            replica.loop.execute { [replica, watches] in
                replica.setQuarantine(nil)
                watches.resume()
            }
        }
        chunks.quarantineChanged()
        logger.notice("The quarantine has ended, because the database was rebuilt.")
    }

    /// As `leave`; a failure stops the node, which is quarantined again at its next start.
    func leaveReporting() {
        do throws(DirectoryError) {
            try leave()
        } catch {
            fault.report(
                HoldfastError(.unavailable, "The node cannot save that its quarantine is over: \(error.message)"))
        }
    }

    /// Keeps (4).
    private func shut(_ mark: RepairMark) {
        let node = directory.identity.node
        let command = mark.cause.command(on: node)
        let error = HoldfastError(
            .unavailable,
            "Node \(node) is quarantined (\(mark.detail)) and serves nothing. To repair it, type: "
                + "\(command)", details: ["quarantined": String(node)])
        shown.withLock { shown in
            if let shown, shown.severity > mark.cause.severity { return }
            shown = mark.cause
            logger.critical(
                "This node is quarantined: its data may be wrong, so it serves no clients.",
                metadata: ["cause": "\(mark.cause.rawValue)", "found": "\(mark.detail)", "command": "\(command)"])
            state.update { $0.quarantine = mark.detail }
            replica.loop.execute { [replica, watches] in
                replica.setQuarantine(error)
                watches.suspend(error)
            }
        }
        chunks.quarantineChanged()
    }
}

extension DataDirectory {
    /// The most serious mark that forbids serving the rows; nil if there is none.
    var quarantineMark: RepairMark? {
        repairMarks.filter { $0.cause != .log }.max { $0.cause.severity < $1.cause.severity }
    }
}

extension RepairMark.Cause {
    /// Of two causes, an operator must deal with the higher one.
    fileprivate var severity: Int {
        switch self {
        case .log: 0
        case .feed: 1
        case .rows: 2
        case .history: 3
        case .renewal: 4
        }
    }

    /// The command that an operator must type next.
    func command(on node: NodeID) -> String {
        switch self {
        case .feed, .rows, .log: "holdfast cluster rebuild \(node)"
        case .history: "holdfast cluster orphans export \(node) FILE"
        case .renewal: "holdfast serve --data DIR"
        }
    }
}
