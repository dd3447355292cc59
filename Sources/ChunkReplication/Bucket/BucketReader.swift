package import HoldfastBase
internal import Logging
package import NIOCore
package import ReplicaCore
internal import Synchronization

/// Reads and tries the objects of the bucket, and tells the cluster about those that are not whole.
package final class BucketReader: Sendable {
    private struct State {
        /// An object that was found bad, and whose row may not say so yet.
        var bad: BucketObject?
        /// Until then, senders do not wait for a bucket that was too slow for the last one.
        var slowUntil = NIODeadline.distantPast
        /// The reads for uploads that are under way.
        var trials: [BucketObject: Task<Bool, Never>] = [:]
    }

    let keeper: ChunkKeeper
    let logger: Logger
    private let state = Mutex(State())
    private let budget = ByteBudget(bytes: ChunkLimits.fetchBytesMax)

    init(keeper: ChunkKeeper, logger: Logger) { (self.keeper, self.logger) = (keeper, logger) }

    /// The checked bytes of a chunk; nil if it has no row. It also tries an object that is doubted.
    ///
    /// - Throws: as `BucketPlane.read`.
    package func read(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer? {
        guard let plane = keeper.bucket, let (row, record) = try await keeper.object(of: id) else { return nil }
        do throws(HoldfastError) {
            return try await plane.read(row, of: record)
        } catch {
            await failed(row, of: record, error)
            throw error
        }
    }

    /// The checked bytes of a chunk from any of its objects, after `read` has given none; nil if there is none.
    func search(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer? {
        guard let plane = keeper.bucket, let record = keeper.commands.bucket else { return nil }
        let row = try await keeper.object(of: id)?.row
        if let bytes = try await plane.search(id, besides: row?.object, of: record) { return bytes }
        guard let row, !row.isDoubted else { return nil }
        try await plane.requireClaims(of: record)
        do throws(HoldfastError) {
            // The leader may have replaced a bad object by this one since the caller's read.
            return try await plane.read(row, of: record)
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }

    // MARK: Trying rows

    /// Whether the bucket gives the object of a row that counts. It reads every byte, to find corruption.
    func confirms(_ row: BucketRow) async -> Bool {
        guard let plane = keeper.bucket, let record = keeper.commands.bucket else { return false }
        do throws(HoldfastError) {
            let uploads = try await keeper.readers.run { () throws(HoldfastError) in
                try self.keeper.openUploads(naming: row.object.chunk)
            }
            let bytes = min(Int(row.rawBytes), ChunkLimits.chunkBytesMax)
            try await budget.take(bytes)
            defer { budget.give(bytes) }
            _ = try await plane.read(row, of: record)
            keeper.tried.withLock { tried in
                for upload in uploads { tried[upload, default: []].insert(row.object.random) }
            }
            return true
        } catch {
            await failed(row, of: record, error)
            return false
        }
    }

    /// Tries the rows on which an open upload would rest, several at once. Those that are under way at the deadline
    /// go on. Returns the chunks whose rows it could not confirm by then.
    ///
    /// - Parameter repeats: also reads the objects that were tried before.
    @discardableResult
    package func tryRows(of ids: [ChunkID], repeats: Bool = false, until deadline: NIODeadline)
        async throws(HoldfastError) -> Set<ChunkID>
    {
        guard keeper.commands.bucket != nil else { return [] }
        let due = try await keeper.readers.run { [keeper] () throws(HoldfastError) in
            var due: [BucketRow] = []
            // In one order, so that the next call meets the reads that this one leaves under way.
            for id in Set(ids).sorted() where try !keeper.holds(id) {
                guard let row = try keeper.countingRow(of: id, since: nil) else { continue }
                if try !keeper.hasTried(row) || repeats { due.append(row) }
            }
            return due
        }
        guard !due.isEmpty else { return [] }
        let (confirmed, sink) = AsyncStream<ChunkID>.makeStream()
        let work = Task {
            await forEach(due, window: ChunkLimits.trialsMax) { row in
                if NIODeadline.now() < deadline, await self.trial(of: row).value {
                    sink.yield(row.object.chunk)
                }
            }
        }
        await work.value(until: deadline)
        sink.finish()
        var left = Set(due.map(\.object.chunk))
        for await id in confirmed { left.remove(id) }
        return left
    }

    /// A slow read outlasts its caller, who asks again. That must not begin a second download.
    private func trial(of row: BucketRow) -> Task<Bool, Never> {
        state.withLock { state in
            let trial =
                state.trials[row.object]
                ?? Task {
                    defer { self.state.withLock { $0.trials[row.object] = nil } }
                    return await self.confirms(row)
                }
            state.trials[row.object] = trial
            return trial
        }
    }

    /// Those of the chunks that a sender may skip. While the bucket is down, these are only the ones on this disk,
    /// because the leader may have to read a chunk before it publishes.
    package func present(_ ids: [ChunkID]) async throws(HoldfastError) -> Set<ChunkID> {
        let isSlow = state.withLock { NIODeadline.now() < $0.slowUntil }
        let deadline = NIODeadline.now() + (isSlow ? .zero : ChunkLimits.trialWait)
        // A push that is resumed asks batch by batch again. Only its last look at all chunks relies on memory.
        let repeats = ids.count <= ModelLimits.batchChunksMax
        let left = try await tryRows(of: ids, repeats: repeats, until: deadline)
        if !isSlow, !left.isEmpty, NIODeadline.now() >= deadline {
            state.withLock { $0.slowUntil = .now() + ChunkLimits.trialWait * 2 }
        }
        let works = keeper.commands.bucket.map { keeper.bucket?.works($0) == true } == true
        return try await keeper.readers.run { [keeper] () throws(HoldfastError) in
            var present: Set<ChunkID> = []
            for id in ids where try works && !left.contains(id) ? keeper.isSafe(id, since: nil) : keeper.holds(id) {
                present.insert(id)
            }
            return present
        }
    }

    // MARK: Doubting

    /// Whether this node has seen a bad object that the rows may not show yet.
    var hasSeenBad: Bool { state.withLock { $0.bad != nil } }

    /// Tries that object again, until it is sound or its row is doubted.
    func settleBad() async throws(HoldfastError) {
        guard let bad = state.withLock({ $0.bad }) else { return }
        if let row = try await keeper.object(of: bad.chunk)?.row, row.object == bad, !row.isDoubted {
            guard await confirms(row) else { return }
        }
        state.withLock { if $0.bad == bad { $0.bad = nil } }
    }

    private func failed(_ row: BucketRow, of record: BucketRecord, _ error: HoldfastError) async {
        keeper.tried.withLock { for upload in Array($0.keys) { $0[upload]?.remove(row.object.random) } }
        guard error.code == .notFound, !row.isDoubted else { return }
        state.withLock { $0.bad = row.object }
        do throws(HoldfastError) {
            try await keeper.bucket?.requireClaims(of: record)
        } catch {
            return logger.debug("This node does not doubt an object yet.", metadata: ["error": "\(error)"])
        }
        logger.warning("\(error.message)", metadata: ["chunk": "\(row.object.chunk)"])
        await tell(.doubt([row.object]), record)
    }

    /// Proposes something that is found out and proposed again if this fails.
    func tell(_ command: BucketCommand, _ record: BucketRecord) async {
        do throws(HoldfastError) {
            let outcome = try await keeper.commands.propose(
                .bucket(record.number, command), deadline: .now() + ChunkLimits.askWait)
            if case .refused(let refusal) = outcome { throw ChunkFault.refused(refusal) }
        } catch {
            logger.debug("The leader has not taken news about the bucket.", metadata: ["error": "\(error)"])
        }
    }
}
