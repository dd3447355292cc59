internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// What a scrub of one node found.
struct ScrubReport: Codable, Sendable, Hashable {
    /// A scrub is under way; the numbers below grow.
    var isRunning = false
    /// Scrubs that came to their end since the node started.
    var ended: UInt64 = 0
    /// Chunks read and their bytes, in the last scrub or the one under way.
    var chunks: UInt64 = 0
    var bytes: UInt64 = 0
    /// Of these, how many were not what their names say: they were put aside and, where something names them,
    /// fetched anew. If one could not be put aside, `failure` says so.
    var badChunks: UInt64 = 0
    /// Published chunks whose files were missing when the scrub began, and how many of these were still missing at its
    /// end.
    var missingChunks: UInt64 = 0
    var lackingChunks: UInt64 = 0
    /// Whether the rows could not all be read: then the node is rebuilt by itself.
    var areRowsBad = false
    /// Why the last scrub did not come to its end; empty if it did.
    var failure = ""
}

/// Reads everything at rest now and then, to find what has rotted while a copy is still whole elsewhere.
///
/// The scrub first looks for the files of all published chunks. The node fetches missing ones from its peers meanwhile.
/// Then the scrub hashes the chunks, at a limited rate, and compares them with their names. It puts a damaged chunk
/// aside, and the node fetches it again. It gives a whole chunk the node's `chunkForm`. At last RocksDB reads every
/// block of the rows and compares its checksum. If the rows are damaged, the node is quarantined and rebuilt from a peer.
final class Scrub: Sendable {
    private let chunks: NodeChunks
    private let rows: RowStore
    private let damage: RowsDamage
    private let rate: SendRate
    private let interval: UInt64
    private let logger: Logger
    private let state = Mutex(ScrubReport())

    init(
        chunks: NodeChunks, rows: RowStore, damage: RowsDamage, bytesPerSecond: Int, intervalMilliseconds: Int,
        logger: Logger
    ) {
        self.chunks = chunks
        self.rows = rows
        self.damage = damage
        rate = SendRate(bytesPerSecond: UInt64(max(bytesPerSecond, 1)))
        interval = UInt64(max(intervalMilliseconds, 1))
        self.logger = logger
    }

    /// What the last scrub found, or the one under way so far.
    var report: ScrubReport { state.withLock { $0 } }

    /// Scrubs at every interval until the task is cancelled. The first begins at a moment of its own, so that members do not all
    /// read at once.
    func run() async {
        var pause = UInt64.random(in: interval / 2...interval)
        while !Task.isCancelled {
            do {
                try await Task.sleep(nanoseconds: pause.multipliedReportingOverflow(by: 1_000_000).partialValue)
            } catch {
                return
            }
            await once()
            pause = interval
        }
    }

    /// Scrubs once; returns at once if a scrub is under way.
    func once() async {
        let begins = state.withLock { report in
            guard !report.isRunning else { return false }
            report = ScrubReport(isRunning: true, ended: report.ended)
            return true
        }
        guard begins else { return }
        var failure = ""
        do throws(HoldfastError) {
            let missing = try await chunks.look(since: .now()).missingChunks
            state.withLock { $0.missingChunks = missing }
            let obstacle = try await scrubChunks()
            try await scrubRows()
            if missing > 0 || report.badChunks > 0 { try await waitForMissing() }
            if let obstacle { throw obstacle }
        } catch {
            failure = error.message
            logger.error("This node could not finish the check of its data.", metadata: ["reason": "\(error.message)"])
        }
        let why = failure
        let report = state.withLock { report in
            report.isRunning = false
            report.failure = why
            if why.isEmpty { report.ended += 1 }
            return report
        }
        guard why.isEmpty else { return }
        logger.info(
            "This node has checked all its data.",
            metadata: [
                "chunks": "\(report.chunks)", "bytes": "\(report.bytes)", "bad-chunks": "\(report.badChunks)",
                "missing-chunks": "\(report.missingChunks)", "lacking-chunks": "\(report.lackingChunks)",
                "rows-bad": "\(report.areRowsBad)",
            ])
    }

    /// Goes on after a chunk that it cannot read, convert or put aside, and returns the first such failure.
    private func scrubChunks() async throws(HoldfastError) -> HoldfastError? {
        let keeper = chunks.keeper
        var obstacle: HoldfastError?
        var next: UInt16 = 0
        while next < 256 {
            let first = UInt8(next)
            next += 1
            for id in try await keeper.readers.run({ () throws(HoldfastError) in try keeper.list(beginningWith: first) }
            ) {
                if Task.isCancelled { throw HoldfastError(.unavailable, "The node is stopping.") }
                let size = try await keeper.readers.run { () throws(HoldfastError) in try keeper.bytes(of: id) }
                guard let size else { continue }
                try await rate.wait(for: size)
                let before = keeper.counters.figures.quarantinedChunks
                var isStuck = false
                do throws(HoldfastError) {
                    if try await !chunks.inspect(id) { await repair(id) }
                } catch {
                    isStuck = error.code == .corrupted
                    obstacle = obstacle ?? error
                }
                do throws(HoldfastError) {
                    if !isStuck { try await keeper.convert(id) }
                } catch {
                    obstacle =
                        obstacle ?? HoldfastError(error.code, "Some models keep their old form. " + error.message)
                }
                let isBad = isStuck || keeper.counters.figures.quarantinedChunks > before
                state.withLock { report in
                    report.chunks += 1
                    report.bytes += UInt64(size)
                    if isBad { report.badChunks += 1 }
                }
            }
        }
        return obstacle
    }

    private func repair(_ id: ChunkID) async {
        do throws(HoldfastError) {
            _ = try await chunks.verify(id)
        } catch {
            // Put aside and not to be had for now: it is fetched in the background.
            logger.warning(
                "A damaged part of a model is not repaired yet.", metadata: ["chunk": "\(id)", "reason": "\(error)"])
        }
    }

    /// Waits a moment for the peers to send what was missing, and then counts what still is.
    private func waitForMissing() async throws(HoldfastError) {
        let deadline = NIODeadline.now() + ChunkLimits.appliedWait
        while chunks.completeness.missingBytes > 0, .now() < deadline {
            do {
                try await Task.sleep(nanoseconds: 20_000_000)
            } catch {
                throw HoldfastError(.unavailable, "The node is stopping.")
            }
        }
        let lacking = try await chunks.look(since: .now()).missingChunks
        state.withLock { $0.lackingChunks = lacking }
    }

    private func scrubRows() async throws(HoldfastError) {
        do throws(RowStoreError) {
            try await LaneThread.run("hf-scrub") { [rows] () throws(RowStoreError) in try rows.verifyChecksums() }
        } catch {
            guard error.isDamage else { throw HoldfastError(.unavailable, error.message) }
            state.withLock { $0.areRowsBad = true }
            await damage.found(error.message)
        }
    }
}

extension ChunkKeeper {
    /// The chunks whose names begin with a byte. Blocks.
    func list(beginningWith first: UInt8) throws(HoldfastError) -> [ChunkID] {
        do {
            return try store.list(beginningWith: first)
        } catch {
            throw ChunkFault.store(error)
        }
    }
}
