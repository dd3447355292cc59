internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Rebuilds the rows of a running node from a peer's: `holdfast cluster rebuild NODE`.
///
/// ```
///   log held back ─▶ a peer's state at or above what is applied here, staged and verified ─▶ applied here as far ─▶
///   the log since applied to it, on the apply thread ─▶ in force ─▶ quarantine left; the rows before are put aside
/// ```
/// The log, the vote and what consensus believes are not touched, so the node appends and votes meanwhile.
final class Rebuild: Sendable {
    private let directory: DataDirectory
    private let replica: Replica
    private let log: LogStore
    private let commands: any CommandPlane
    private let quarantine: Quarantine
    private let orphans: NodeOrphans
    private let inbox: Inbox
    private let figures: NodeFigures
    private let logger: Logger
    private let state = Mutex(State())

    private struct State {
        var task: Task<Result<Void, HoldfastError>, Never>?
        /// When the last successful rebuild ended.
        var ended: NIODeadline?
    }

    /// How long a finished rebuild still counts as the answer to a new request. A client that has lost its connection
    /// asks again.
    private static let answersFor = TimeAmount.minutes(1)

    init(
        directory: DataDirectory, replica: Replica, log: LogStore, commands: any CommandPlane,
        quarantine: Quarantine, orphans: NodeOrphans, inbox: Inbox, figures: NodeFigures,
        logger: Logger
    ) {
        self.directory = directory
        self.replica = replica
        self.log = log
        self.commands = commands
        self.quarantine = quarantine
        self.orphans = orphans
        self.inbox = inbox
        self.figures = figures
        self.logger = logger
    }

    /// Rebuilds this node and returns when it serves again; joins a rebuild under way. It goes on when the caller goes.
    ///
    /// - Throws: `preconditionFailed` if the node is not quarantined, because a sound node never gives up its rows.
    ///   `unavailable` if no peer can send its state, or another snapshot is being fetched; then ask again.
    func run() async throws(HoldfastError) {
        let (running, ended) = state.withLock { state in
            if state.task == nil, quarantine.isOn { state.task = Task { await self.rebuilt() } }
            return (state.task, state.ended)
        }
        if let running { return try await running.value.get() }
        if let ended, .now() - ended < Self.answersFor { return }
        throw HoldfastError(
            .preconditionFailed,
            "Node \(directory.identity.node) is not quarantined, so there is nothing to rebuild. See the "
                + "state of all nodes: holdfast cluster status")
    }

    /// Gives up what is under way.
    func stop() { state.withLock { $0.task }?.cancel() }

    private func rebuilt() async -> Result<Void, HoldfastError> {
        let result: Result<Void, HoldfastError>
        do throws(HoldfastError) {
            try await rebuild()
            result = .success(())
        } catch {
            logger.error("This node was not rebuilt.", metadata: ["reason": "\(error.message)"])
            result = .failure(error)
        }
        state.withLock { state in
            state.task = nil
            if case .success = result { state.ended = .now() }
        }
        return result
    }

    private func rebuild() async throws(HoldfastError) {
        if let objection = await orphans.objectionToRebuild() { throw objection }
        guard case .index(let from) = try await replica.ask({ .lend($0) }) else {
            preconditionFailure("the engine lends its staging area with an index")
        }
        logger.notice("This node copies its database from another node.", metadata: ["applied": "\(from)"])
        let result: Result<Void, HoldfastError>
        do throws(HoldfastError) {
            try await replaceRows(from: max(from, 1))
            result = .success(())
        } catch {
            result = .failure(error)
        }
        await replica.loop.run { [replica] in replica.take(.giveBack) }
        try result.get()
    }

    private func replaceRows(from index: LogIndex) async throws(HoldfastError) {
        let staged = try await replica.fetch.run(.atLeast(index))
        do throws(HoldfastError) {
            try await commands.waitApplied(staged.index, deadline: .now() + .seconds(60))
        } catch {
            staged.discard()
            throw error
        }
        let aside = "\(directory.layout.quarantine)/rows.\(WallClock.milliseconds)"
        let state: ReplicatedState
        do throws(HoldfastError) {
            state = try await completed { complete in
                replica.applyLane.rebuild(
                    RebuiltRows(staged: staged, log: log, aside: aside) { [inbox] result in
                        if case .success(let state) = result { inbox.member?.rebuilt(state) }
                        complete(result)
                    })
            }
        } catch {
            staged.discard()
            throw error
        }
        figures.rebuilds.increment()
        logger.notice(
            "This node was rebuilt.", metadata: ["index": "\(state.applied.index)", "before": "\(aside)"])
    }
}
