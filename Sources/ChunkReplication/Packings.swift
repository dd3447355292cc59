package import HoldfastBase
internal import Logging
package import NIOCore
package import ReplicaCore
internal import Synchronization

/// The packed forms and differences that a node has made lately, so that a hundred followers cost one computation.
///
/// Invariants:
/// 1. The finished ones take at most `ChunkLimits.packingsBytesMax` together.
/// 2. What was made from a chunk goes when that chunk is found damaged, or is removed.
package final class Packings: Sendable {
    /// A chunk for the wire.
    package struct Packing: Sendable {
        /// Nil if packing does not pay.
        package var bytes: ByteBuffer?
        package var rawBytes: Int
    }

    private typealias Work = Task<Result<Packing, HoldfastError>, Never>

    private struct Entry {
        var id: ChunkID
        var base: ChunkID?
        var work: Work
        var cost = 0
    }

    /// The oldest stands first.
    private let entries = Mutex<[Entry]>([])

    /// The packing of a chunk. `make` runs in a task of its own, because it must not end with the first of its callers.
    fileprivate func packing(
        of id: ChunkID, base: ChunkID?, make: @escaping @Sendable () async throws(HoldfastError) -> Packing
    ) async throws(HoldfastError) -> Packing {
        let work = entries.withLock { entries in
            if let known = entries.last(where: { $0.id == id && $0.base == base }) { return known.work }
            let work = Work {
                do throws(HoldfastError) { return .success(try await make()) } catch { return .failure(error) }
            }
            entries.append(Entry(id: id, base: base, work: work))
            return work
        }
        let result = await work.value
        entries.withLock { entries in
            guard let place = entries.lastIndex(where: { $0.work == work }), entries[place].cost == 0 else { return }
            guard case .success(let made) = result else { return _ = entries.remove(at: place) }
            entries[place].cost = max(made.bytes?.storageCapacity ?? 0, ChunkLimits.packingBytesMin)
            var sum = entries.reduce(0) { $0 + $1.cost }
            while sum > ChunkLimits.packingsBytesMax { sum -= entries.removeFirst().cost }  // Keeps (1).
        }
        return try result.get()
    }

    /// Keeps (2).
    func forget(_ id: ChunkID) { entries.withLock { $0.removeAll { $0.id == id || $0.base == id } } }
}

extension NodeChunks {
    /// The bytes of a base; nil if this disk does not give them. That costs only bytes, so it fails nothing.
    ///
    /// - Parameter checks: first compares them with their name, and puts a damaged file aside.
    package func base(_ id: ChunkID, checks: Bool = false) async -> ByteBuffer? {
        do throws(HoldfastError) {
            if checks, try await !inspect(id) { return nil }
            return try await keeper.read(id)
        } catch {
            fetcher.logger.warning(
                "This node cannot read a chunk, so it does without a difference.",
                metadata: ["chunk": "\(id)", "error": "\(error)"])
            return nil
        }
    }

    /// The smallest form of a chunk for somebody who has `base`. A base that is not on this disk counts as none.
    package func packing(
        of id: ChunkID, base: ChunkID?, caches: Bool, deadline: NIODeadline
    ) async throws(HoldfastError) -> Packings.Packing {
        try await keeper.packings.packing(of: id, base: base) { [self] () async throws(HoldfastError) in
            let raw = try await read(id, caches: caches, deadline: deadline)
            let earlier: ByteBuffer? = if let base { await self.base(base) } else { nil }
            let packed = await WorkThreads.models.compute { raw.packed(against: earlier) }
            return Packings.Packing(bytes: packed, rawBytes: raw.readableBytes)
        }
    }
}
