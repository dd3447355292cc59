internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// The checkpoints that a node keeps for others: made when somebody needs one, served in parts, and let go after a while.
///
/// Every member has one, so a state snapshot can be had from any node that has applied enough.
///
/// Invariants:
/// 1. At most `SnapshotLimits.checkpointsMax` are kept. A checkpoint that nobody has read lately is deleted for the
///    next one. If all are being read, a request for another one is refused. Clients keep at most one of them busy, and
///    this one is deleted if a member needs the room.
/// 2. One is made at a time; who asks meanwhile waits for that one and looks again.
/// 3. What is kept is found again after a restart: a reader that was cut off goes on with the same bytes.
final class SnapshotShelf: Sendable {
    private struct Kept {
        var checkpoint: Checkpoint
        var usedAt: NIODeadline
        /// Whether it was made for a client. If a member needs another one, this one is deleted.
        var isForClient = false
        /// Whether somebody could not use it. It goes like one that nobody reads.
        var isBad = false

        var isBusy: Bool { !isBad && .now() - usedAt <= SnapshotLimits.busyMin }
    }

    private struct State {
        var kept: [Kept] = []
        var isMaking = false
        var waiting: [CheckedContinuation<Bool, Never>] = []
    }

    private let directory: String
    private let cluster: String
    private let rows: RowStore
    private let threads = WorkThreads(count: 2)
    private let rate: SendRate?
    /// Why nothing is given now; nil while the rows are sound.
    private let refusal: @Sendable () -> String?
    private let counters: SnapshotCounters
    private let logger: Logger
    private let state = Mutex(State())

    /// A shelf below `directory`; takes up what an earlier life of the process left there.
    ///
    /// - Parameters:
    ///   - bytesPerSecond: what all readers together get at most; 0 for no limit.
    ///   - refusal: why the rows are doubted; nil while they are sound.
    init(
        directory: String, cluster: String, rows: RowStore, bytesPerSecond: Int,
        refusal: @escaping @Sendable () -> String?, counters: SnapshotCounters, logger: Logger
    ) {
        self.directory = directory
        self.cluster = cluster
        self.rows = rows
        self.counters = counters
        self.refusal = refusal
        self.logger = logger
        rate = bytesPerSecond > 0 ? SendRate(bytesPerSecond: UInt64(bytesPerSecond)) : nil
        do throws(SnapshotError) {
            let now = NIODeadline.now()
            let found = try Checkpoint.all(below: directory).map { Kept(checkpoint: $0, usedAt: now) }
            state.withLock { $0.kept = found }
        } catch {
            logger.warning("Kept checkpoints cannot be read.", metadata: ["error": "\(error)"])
        }
        _ = trim()
    }

    /// Ends the threads.
    func stop() async { await threads.stop() }

    /// The newest state kept; nil for none.
    var newest: Checkpoint? {
        state.withLock { $0.kept.filter { !$0.isBad }.map(\.checkpoint).max { $0.index < $1.index } }
    }

    /// How many are kept.
    var count: Int { state.withLock { $0.kept.count } }

    /// A checkpoint that includes `index`: one that is kept, else a new one.
    ///
    /// - Throws: `unavailable` if this node has not applied that much yet; `overloaded` while others read all
    ///   checkpoints that the node may keep.
    func checkpoint(atLeast index: UInt64, forClient: Bool = false) async throws(HoldfastError) -> Checkpoint {
        try checkSound()
        while true {
            if let kept = newest, kept.index >= index {
                touch(kept.id)
                return kept
            }
            guard await takesTurn() else { continue }
            defer { endTurn() }
            try await threads.run { [self] () throws(HoldfastError) in
                let applied = try RequestService.rows { () throws(RowError) in try AppliedState(loading: rows).index }
                guard applied >= index else {
                    throw HoldfastError(.unavailable, "This node has applied log index \(applied), not yet \(index).")
                }
                try makeRoom(forClient: forClient)
            }
            return try await make(forClient: forClient)
        }
    }

    /// Deletes a checkpoint if there is no room for another one. Keeps (1). Blocks.
    private func makeRoom(forClient: Bool) throws(HoldfastError) {
        let full = HoldfastError(
            .overloaded,
            "This node is busy with other snapshots. Ask another node, or ask again "
                + "later"
        )
        let room = state.withLock { state -> Result<Checkpoint?, HoldfastError> in
            let ofClient = state.kept.first { $0.isForClient && $0.isBusy }
            if forClient, ofClient != nil { return .failure(full) }
            guard state.kept.count >= SnapshotLimits.checkpointsMax else { return .success(nil) }
            let idle = state.kept.filter { !$0.isBusy }.min { $0.usedAt < $1.usedAt }
            guard let leaving = idle ?? ofClient else { return .failure(full) }
            state.kept.removeAll { $0.checkpoint.id == leaving.checkpoint.id }
            return .success(leaving.checkpoint)
        }
        if let leaving = try room.get() { remove([leaving]) }
    }

    /// True for the one who makes the next checkpoint; the others wait until it is made. Keeps (2).
    private func takesTurn() async -> Bool {
        await withCheckedContinuation { (continuation: CheckedContinuation<Bool, Never>) in
            let isFree = state.withLock { state -> Bool in
                if state.isMaking {
                    state.waiting.append(continuation)
                    return false
                }
                state.isMaking = true
                return true
            }
            if isFree { continuation.resume(returning: true) }
        }
    }

    private func endTurn() {
        let waiting = state.withLock { state in
            state.isMaking = false
            defer { state.waiting = [] }
            return state.waiting
        }
        for continuation in waiting { continuation.resume(returning: false) }
    }

    private func make(forClient: Bool) async throws(HoldfastError) -> Checkpoint {
        let begun = NIODeadline.now()
        let made = try await threads.run { [self] () throws(HoldfastError) in
            do throws(SnapshotError) {
                return try Checkpoint.make(of: rows, cluster: cluster, below: directory)
            } catch {
                throw HoldfastError(error)
            }
        }
        state.withLock { state in
            state.kept.removeAll { $0.checkpoint.id == made.id }
            state.kept.append(Kept(checkpoint: made, usedAt: .now(), isForClient: forClient))
        }
        counters.count { $0.made += 1 }
        logger.info(
            "This node made a snapshot of its database.",
            metadata: [
                "index": "\(made.index)", "bytes": "\(made.manifest.bytes)", "files": "\(made.manifest.files.count)",
                "milliseconds": "\((NIODeadline.now() - begun).nanoseconds / 1_000_000)",
            ])
        try await threads.run { [self] () throws(HoldfastError) in _ = trim() }
        return made
    }

    /// Bytes of one file of a checkpoint, at most `SnapshotLimits.partBytesMax`.
    ///
    /// - Throws: `notFound` if the checkpoint is not kept.
    func part(of id: Digest, file: Int, offset: UInt64, count: Int) async throws(HoldfastError) -> ByteBuffer {
        guard let checkpoint = state.withLock({ state in state.kept.first { $0.checkpoint.id == id }?.checkpoint })
        else {
            throw HoldfastError(.notFound, "This node has removed snapshot \(id). Ask for a newer one.")
        }
        try checkSound()
        touch(id)
        let count = max(0, min(count, SnapshotLimits.partBytesMax))
        try await rate?.wait(for: count)
        let bytes = try await threads.run { [self] () throws(HoldfastError) in
            do throws(SnapshotError) {
                return try checkpoint.read(file: file, offset: offset, count: count)
            } catch {
                // Who asks next gets another.
                if !checkpoint.isWhole { forget(id) }
                throw HoldfastError(error)
            }
        }
        touch(id)
        counters.count { $0.servedBytes += UInt64(bytes.count) }
        return ByteBuffer(bytes: bytes)
    }

    /// Lets a checkpoint go that is not whole. Blocks.
    private func forget(_ id: Digest) {
        let gone = state.withLock { state -> Checkpoint? in
            guard let place = state.kept.firstIndex(where: { $0.checkpoint.id == id }) else { return nil }
            return state.kept.remove(at: place).checkpoint
        }
        if let gone { remove([gone]) }
    }

    /// Somebody found the state at this log index bad: nobody is offered it again.
    func discard(at index: UInt64) {
        state.withLock { state in
            for place in state.kept.indices where state.kept[place].checkpoint.index == index {
                state.kept[place].isBad = true
            }
        }
    }

    /// Lets go of what nobody reads; answers whether the newest one went.
    func expire() async throws(HoldfastError) -> Bool {
        guard count > 0 else { return false }
        return try await threads.run { [self] () throws(HoldfastError) in trim() }
    }

    /// Lets every checkpoint go: they were made of rows that are not to be relied on. Blocks.
    func forgetAll() {
        let gone = state.withLock { state in
            defer { state.kept = [] }
            return state.kept.map(\.checkpoint)
        }
        remove(gone)
    }

    /// A node whose rows are doubted gives them to nobody.
    private func checkSound() throws(HoldfastError) {
        if let refusal = refusal() {
            throw HoldfastError(.unavailable, "This node is quarantined, so it gives no snapshots: \(refusal)")
        }
    }

    private func touch(_ id: Digest) {
        state.withLock { state in
            guard let place = state.kept.firstIndex(where: { $0.checkpoint.id == id }) else { return }
            state.kept[place].usedAt = .now()
        }
    }

    /// Keeps (1). Blocks; true if the newest one went.
    private func trim() -> Bool {
        let now = NIODeadline.now()
        let newest = newest?.id
        let gone = state.withLock { state -> [Checkpoint] in
            // The one used last first: those at the end go.
            state.kept.sort { ($0.usedAt, $0.checkpoint.index) > ($1.usedAt, $1.checkpoint.index) }
            var gone: [Checkpoint] = []
            var kept: [Kept] = []
            for (place, each) in state.kept.enumerated() {
                let idle = now - each.usedAt
                let isExtra = place >= SnapshotLimits.checkpointsMax && idle > SnapshotLimits.busyMin
                if each.isBad || isExtra || idle > SnapshotLimits.idleMax {
                    gone.append(each.checkpoint)
                } else {
                    kept.append(each)
                }
            }
            state.kept = kept
            return gone
        }
        remove(gone)
        return gone.contains { $0.id == newest }
    }

    private func remove(_ checkpoints: [Checkpoint]) {
        for checkpoint in checkpoints {
            do throws(SnapshotError) {
                try checkpoint.remove()
            } catch {
                logger.warning("A checkpoint cannot be removed.", metadata: ["error": "\(error)"])
            }
        }
    }
}

/// Figures of state snapshots since the start.
struct SnapshotFigures: Sendable, Equatable {
    /// Checkpoints made here.
    var made: UInt64 = 0
    /// Bytes sent to other nodes.
    var servedBytes: UInt64 = 0
    /// Bytes fetched from other nodes.
    var fetchedBytes: UInt64 = 0
    /// Snapshots installed here.
    var installed: UInt64 = 0
    /// Fetches that were given up.
    var failed: UInt64 = 0
    /// Bytes of the snapshot being fetched, and how many of them are here.
    var wantedBytes: UInt64 = 0
    var presentBytes: UInt64 = 0
}

/// `SnapshotFigures` that several threads count.
final class SnapshotCounters: Sendable {
    private let values = Mutex(SnapshotFigures())

    var figures: SnapshotFigures { values.withLock { $0 } }

    func count(_ body: (inout SnapshotFigures) -> Void) { values.withLock { body(&$0) } }
}
