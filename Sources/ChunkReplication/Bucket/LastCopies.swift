package import HoldfastBase
package import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// A node that leaves its cluster gives up its whole cache. So it first does what an eviction does: it reads the objects
/// of the chunks that no other member has. That can take hours, so it goes on between the leader's questions.
package final class LastCopies: Sendable {
    private typealias Check = Task<Result<Void, HoldfastError>, Never>

    private let fetcher: Fetcher
    private let state = Mutex<(check: Check, asked: NIODeadline)?>(nil)

    package init(_ chunks: NodeChunks) { fetcher = chunks.fetcher }

    /// Whether another member or a sound object has each chunk of this disk for which the others rely on the bucket.
    package func areNeedless(by deadline: NIODeadline) async throws(HoldfastError) -> Bool {
        let check = state.withLock { state in
            if let old = state, NIODeadline.now() > old.asked + ChunkLimits.soundTime {
                old.check.cancel()
                state = nil
            }
            let check = state?.check ?? Task { await Result.of(self.check) }
            state = (check, .now())
            return check
        }
        guard let result = await check.value(until: deadline) else { return false }
        // An answer counts once, because the objects may be gone before the next attempt to leave.
        state.withLock { $0 = nil }
        try result.get()
        return true
    }

    /// Ends the check.
    package func stop() async {
        let check = state.withLock { $0?.check }
        check?.cancel()
        _ = await check?.value
    }

    private func check() async throws(HoldfastError) {
        let keeper = fetcher.keeper
        for first in UInt8.min...UInt8.max {
            let ids = try await keeper.readers.run { () throws(HoldfastError) in
                try ChunkKeeper.asking { () throws(ChunkError) in try keeper.store.list(beginningWith: first) }
            }
            for start in stride(from: 0, to: ids.count, by: ChunkLimits.locateMax) {
                var left = try await unconfirmed(Array(ids[start...].prefix(ChunkLimits.locateMax)))
                // A bad object is doubted by now, so the leader stores it again, and the others fetch it.
                var pause = RetryPause()
                while !left.isEmpty {
                    let end = (state.withLock { $0?.asked } ?? .distantPast) + ChunkLimits.soundTime
                    guard !Task.isCancelled, .now() < end else { throw HoldfastError(wrapping: CancellationError()) }
                    await pause.wait(until: end)
                    left = try await unconfirmed(left)
                }
            }
        }
    }

    private func unconfirmed(_ ids: [ChunkID]) async throws(HoldfastError) -> [ChunkID] {
        let keeper = fetcher.keeper
        let rows = try await keeper.readers.run { () throws(HoldfastError) in
            var rows: [BucketRow] = []
            for id in ids {
                guard try keeper.isNamed(id), try keeper.holds(id) else { continue }
                if let row = try keeper.bucketRows({ try $0.row(of: id, in: $1) }) { rows.append(row) }
            }
            return rows
        }
        guard !rows.isEmpty else { return [] }
        let holders = await fetcher.locate(rows.map(\.object.chunk), at: fetcher.others).holders
        let sole = zip(rows, holders).filter { $1.isEmpty }.map(\.0)
        let left = Mutex(Set(sole.map(\.object.chunk)))
        await forEach(sole.filter { !$0.isDoubted }, window: ChunkLimits.trialsMax) { [fetcher] row in
            if await fetcher.bucket.confirms(row) { left.withLock { _ = $0.remove(row.object.chunk) } }
        }
        return left.withLock { Array($0) }
    }
}
