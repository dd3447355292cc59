internal import Glibc
internal import Logging
internal import NIOCore
internal import Primitives
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Knows whether this node's disk, and those of a quorum, have room, and keeps the reserve. Looks once a second, since others may
/// fill a disk too.
///
/// Invariants:
/// 1. Nothing is decided here: `SpaceGate` says what a look means.
/// 2. A full disk stops nothing. What needs room is refused before anything of it has happened, log and rows wait for room, and
///    everything goes on by itself.
final class SpaceWatch: Sendable {
    private struct State {
        var gate: SpaceGate
        var freeBytes: UInt64
        /// Voters that said at the last round that their disks are full.
        var fullVoters: Set<UInt64> = []
        var isAsking = false
        /// Bytes of commands let through since the last look that they asked for.
        var admittedBytes: UInt64 = 0
        /// Moves of aliases that were let through since the last command that found room.
        var movesWithoutRoom = 0
        var isStandby = false
        /// Tables hold history that is gone; and since when that is being changed, or was tried.
        var isCompactionDue = false
        var compactionTried: NIODeadline?
        /// The write buffers may hold deletions that no compaction can see yet.
        var isFlushDue = false
        /// How often RocksDB's background work had failed when the disk last had room, or a write last waited.
        var rowErrors: UInt64 = 0
        /// Since when the disk is full and nobody takes more of it, and the most that was free since.
        var calm: (since: NIODeadline, freeBytes: UInt64) = (.now(), 0)
    }

    /// The ways to get room back from the rows. A compaction includes a flush.
    private enum Remedy { case flush, compaction }

    private let node: UInt64
    private let directory: DataDirectory
    private let log: LogStore
    private let rows: RowStore
    private let rowsWait: RoomWait
    private let logger: Logger
    private let state: Mutex<State>
    /// One thread at a time takes or releases the reserve.
    private let observing = Mutex(())
    private let onFault: @Sendable (HoldfastError) -> Void
    /// Looks at the disk. The watch submits itself, and one look serves all requests that gathered.
    private let lane = Lane<SpaceWatch>("hf-space") { $0.first?.look() }
    /// Flushes the rows or writes their tables anew, which may take long.
    private let remedies = Lane<(watch: SpaceWatch, remedy: Remedy)>("hf-room") { asked in
        if asked.contains(where: { $0.remedy == .compaction }) {
            asked.first?.watch.compact()
        } else {
            asked.first?.watch.flush()
        }
    }

    /// - Parameter onFault: called on the watch's thread when the rows cannot be written for another reason than a full disk.
    init(
        directory: DataDirectory, log: LogStore, rows: RowStore, rowsWait: RoomWait, logger: Logger,
        onFault: @escaping @Sendable (HoldfastError) -> Void
    ) {
        node = directory.identity.node
        self.directory = directory
        self.log = log
        self.rows = rows
        self.rowsWait = rowsWait
        self.logger = logger
        state = Mutex(State(gate: SpaceGate(reserveBytes: UInt64(directory.reserveBytes)), freeBytes: .max))
        self.onFault = onFault
        look()
    }

    /// Asks for a look; returns at once.
    func check() { lane.submit(self) }

    /// Old history is gone from the rows. Once the disk is full their tables are written anew: by itself RocksDB gives the room back
    /// only when enough new rows come, and they are refused.
    func historyDropped() {
        state.withLock { ($0.isCompactionDue, $0.isFlushDue) = (true, true) }
        check()
    }

    /// RocksDB repeats a compaction that found no room, and fills the disk each time. So the disk is never calm. Once
    /// the deletions are flushed, that compaction leaves the deleted rows out.
    private func flushIfDue() {
        if state.withLock({ exchange(&$0.isFlushDue, with: false) }) { remedies.submit((self, .flush)) }
    }

    /// Begins to write the tables anew if that would give a full disk room; again after a while if it failed. Not while the disk is
    /// still filling up: RocksDB is at its worst when room ends in the middle of that. The exception is a disk that RocksDB itself
    /// fills again and again, with a compaction of levels that the deletions have not reached.
    private func compactIfDue() {
        let (errors, isWaiting) = (rows.numbers.backgroundErrors, rowsWait.isWaiting)
        let isDue = state.withLock { state in
            let (now, free) = (NIODeadline.now(), state.freeBytes)
            if !state.gate.isFull || free &+ Self.calmBytes < state.calm.freeBytes { state.calm = (now, free) }
            state.calm.freeBytes = max(state.calm.freeBytes, free)
            let isTried = state.compactionTried.map { now - $0 < Self.compactionPause } ?? false
            let isCalm = now - state.calm.since >= Self.calmTime && free >= state.gate.reserveBytes / 4
            if !state.gate.isFull || isWaiting { state.rowErrors = errors }
            let keepsFailing = errors >= state.rowErrors + Self.failuresMax
            guard state.isCompactionDue, !isTried, isCalm || keepsFailing else { return false }
            state.isCompactionDue = false
            (state.compactionTried, state.rowErrors) = (now, errors)
            return true
        }
        if isDue { remedies.submit((self, .compaction)) }
    }

    /// How long a full disk is left alone between two attempts to write the tables anew.
    private static let compactionPause = TimeAmount.seconds(5)
    /// How long a full disk must be calm, and what it may lose meanwhile.
    private static let calmTime = TimeAmount.seconds(2)
    private static let calmBytes: UInt64 = 1 << 20
    /// RocksDB tries once a second. An earlier compaction of ours would take the room of the last admitted writes.
    private static let failuresMax: UInt64 = 3

    /// Ends the threads.
    func stop() {
        lane.stop()
        remedies.stop()
    }

    // MARK: What it knows

    /// Whether this node refuses what needs room, and the bytes free as last seen.
    var report: (isFull: Bool, freeBytes: UInt64) { state.withLock { ($0.gate.isFull, $0.freeBytes) } }

    /// The bytes that chunks may still take, as last seen.
    var roomBytes: UInt64 { state.withLock { $0.freeBytes - min($0.freeBytes, $0.gate.lowBytes) } }

    /// Whether the reserve's room is held.
    var isReserveHeld: Bool { directory.isReserveHeld }

    /// Whether the rows wait for room.
    var rowsAreWaiting: Bool { rowsWait.isWaiting }

    /// Why a leader refuses a command that needs room; nil while there is room, here and on the disks of a quorum: a leader alone
    /// with room would fill the logs of the others until nothing can be committed any more, no deletion either.
    ///
    /// Some aliases may move all the same: a release must not wait for a disk.
    ///
    /// - Parameter bytes: of the command. Many of them bring the next look forward.
    func refusal(of command: Command, bytes: Int, members: Members) -> HoldfastError? {
        let lack = lackOfRoom(for: bytes, members: members)
        return state.withLock { state in
            if lack == nil { state.movesWithoutRoom = 0 }
            guard lack != nil, case .alias = command, state.movesWithoutRoom < Self.movesWithoutRoomMax else {
                return lack
            }
            state.movesWithoutRoom += 1
            return nil
        }
    }

    /// A move writes less than 4 KiB, so all of them take less than 1 MiB of the room that deletions need.
    private static let movesWithoutRoomMax = 256

    private func lackOfRoom(for bytes: Int, members: Members) -> HoldfastError? {
        let (gate, free, fullVoters, isDue) = state.withLock { state in
            state.admittedBytes += UInt64(bytes)
            let isDue = state.admittedBytes > state.gate.reserveBytes / 8
            if isDue { state.admittedBytes = 0 }
            return (state.gate, state.freeBytes, state.fullVoters, isDue)
        }
        if isDue { check() }
        if gate.isFull { return refusal(free, gate) }
        let full = Self.fullQuorum(fullVoters, members)
        guard !full.isEmpty else { return nil }
        let names = full.map { String($0) }.joined(separator: ", ")
        return HoldfastError(
            .resourceExhausted,
            "The disks of nodes \(names) are full, and the others are no quorum. Enlarge those disks, or "
                + "delete keys or models.", details: ["nodes": names])
    }

    /// The voters whose disks are full, if the others are no quorum; empty otherwise. Only the leader knows them.
    func fullQuorum(of members: Members) -> [UInt64] {
        Self.fullQuorum(state.withLock { $0.fullVoters.union($0.gate.isFull ? [node] : []) }, members)
    }

    private static func fullQuorum(_ full: Set<UInt64>, _ members: Members) -> [UInt64] {
        guard !full.isEmpty else { return [] }
        let voters = Set(members.voters + members.outgoingVoters)
        return members.isQuorum(voters.subtracting(full)) ? [] : full.intersection(voters).sorted()
    }

    /// Why a chunk of so many bytes is not taken; nil if there is room for it. Asks the disk. Blocks.
    func refusal(ofChunk bytes: Int) -> HoldfastError? {
        let free = measure()
        let gate = state.withLock { $0.gate }
        return gate.admits(UInt64(bytes), freeBytes: free) ? nil : refusal(free, gate)
    }

    private func refusal(_ free: UInt64, _ gate: SpaceGate) -> HoldfastError {
        HoldfastError(
            .resourceExhausted,
            "The disk of node \(node) is full: \(ByteSize.roundedDown(free)) are free, and it needs "
                + "\(ByteSize.text(gate.lowBytes)) for itself. "
                + Self.remedy(isStandby: state.withLock { $0.isStandby }),
            details: ["node": String(node), "freeBytes": String(free)])
    }

    /// How to make room. Nobody can delete at a standby, and the primary's deletions wait behind what does not fit.
    static func remedy(isStandby: Bool) -> String {
        "Enlarge the disk, or " + (isStandby ? "remove other files from it." : "delete keys or models.")
    }

    /// Takes note of this site's role, for the advice in refusals.
    func note(isStandby: Bool) { state.withLock { $0.isStandby = isStandby } }

    // MARK: Looking

    private func measure() -> UInt64 {
        do throws(DirectoryError) {
            return try directory.space().free
        } catch {
            // What cannot be measured is not taken for full: a write that finds no room says so itself.
            logger.warning("This node cannot measure its free disk space.", metadata: ["error": "\(error)"])
            return .max
        }
    }

    private func look() {
        do throws(DirectoryError) {
            try EncryptedDirectory.requireUnlocked(directory.layout.root)
        } catch {
            // Somebody has taken the key from the kernel. The files only seem to be gone.
            return onFault(HoldfastError(.unavailable, error.message))
        }
        let error = rows.backgroundError
        if let error, error.cause != .noSpace {
            onFault(HoldfastError(error.cause == .corruption ? .corrupted : .unavailable, error.message))
        }
        measureNow()
        if error?.cause == .noSpace { flushIfDue() }
        compactIfDue()
    }

    /// Looks at the disk on the caller's thread. Blocks.
    func measureNow() {
        observing.withLock { _ in
            observe()
            // A reserve that was just taken or given back changes what is free.
            observe()
        }
    }

    private func flush() {
        do throws(RowStoreError) {
            try rows.flush()
        } catch {
            logger.warning("This node could not save its database to disk.", metadata: ["error": "\(error)"])
            state.withLock { $0.isFlushDue = true }
        }
    }

    private func compact() {
        do throws(RowStoreError) {
            try rows.compactAll()
            logger.notice("This node compacted its database to free space.")
        } catch {
            logger.warning("This node could not compact its database.", metadata: ["error": "\(error)"])
            state.withLock { $0.isCompactionDue = true }
        }
        check()
    }

    private func observe() {
        let look = SpaceGate.Look(
            freeBytes: measure(), isReserveHeld: directory.isReserveHeld,
            isWaiting: log.isOutOfSpace || rowsWait.isWaiting)
        let (order, wasFull, isFull, gate) = state.withLock { state in
            let wasFull = state.gate.isFull
            let order = state.gate.observe(look)
            state.freeBytes = look.freeBytes
            return (order, wasFull, state.gate.isFull, state.gate)
        }
        if wasFull != isFull { tell(isFull, look, gate.lowBytes) }
        do throws(DirectoryError) {
            switch order {
            case .keep:
                try StartRoom(directory.layout).refill(freeBytes: look.freeBytes)
                guard look.freeBytes > gate.highBytes else { break }
                try directory.growReserve(
                    for: log.usedBytes + rows.numbers.tableBytes, spareBytes: look.freeBytes - gate.highBytes)
            case .release:
                if try directory.releaseReserve() {
                    logger.warning("The disk is almost full. This node now uses its reserved space.")
                }
            case .restore: try directory.restoreReserve()
            }
        } catch {
            // Somebody else was faster; the next look decides anew.
            logger.warning("This node could not change its reserved space.", metadata: ["error": "\(error)"])
        }
    }

    private func tell(_ isFull: Bool, _ look: SpaceGate.Look, _ low: UInt64) {
        let metadata: Logger.Metadata = ["free-bytes": "\(look.freeBytes)", "low-bytes": "\(low)"]
        if isFull {
            logger.warning(
                "The disk is full. This node refuses new data, but deleting still works.", metadata: metadata)
        } else {
            logger.notice("The disk has room again.", metadata: metadata)
        }
    }

    // MARK: The other voters

    /// Asks once who of the others is full, unless a round is under way.
    func askOthers(_ ask: @escaping @Sendable () async -> Set<UInt64>) {
        let isFirst = state.withLock { state in
            defer { state.isAsking = true }
            return !state.isAsking
        }
        guard isFirst else { return }
        Task {
            let full = await ask()
            self.state.withLock { state in
                state.fullVoters = full
                state.isAsking = false
            }
        }
    }

    /// This node does not lead: what it once heard of the others is not true any more.
    func forgetOthers() { state.withLock { $0.fullVoters = [] } }
}

/// A wait for room on a disk that ends early when the node stops.
final class RoomWait: Sendable {
    /// How long a full disk is left alone between two attempts, in microseconds.
    private static let pauseMicroseconds: UInt32 = 100_000

    private let isOver = Atomic<Bool>(false)
    private let waiting = Atomic<Bool>(false)

    /// Whether somebody waits now.
    var isWaiting: Bool { waiting.load(ordering: .relaxed) }

    /// Waits a moment; false when the node stops. Blocks: for a thread of its own.
    func pause() -> Bool {
        waiting.store(true, ordering: .relaxed)
        usleep(Self.pauseMicroseconds)
        return !isOver.load(ordering: .relaxed)
    }

    /// The attempt went well.
    func ended() { waiting.store(false, ordering: .relaxed) }

    /// Ends every wait: the node stops.
    func stop() { isOver.store(true, ordering: .relaxed) }
}
