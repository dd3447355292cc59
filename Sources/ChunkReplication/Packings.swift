package import HoldfastBase
internal import Logging
package import NIOCore
package import ReplicaCore
internal import Synchronization

/// The packed forms and differences that a node has made or received lately, so that a hundred followers cost one computation.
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
        var made: Packing?

        var cost: Int { made.map { max($0.bytes?.storageCapacity ?? 0, ChunkLimits.packingBytesMin) } ?? 0 }
    }

    fileprivate let files: DeltaFiles
    /// The oldest stands first.
    private let entries = Mutex<[Entry]>([])
    /// The bases of the differences that were received. A standby's rows name none.
    private let bases = Mutex<(newer: [ChunkID: ChunkID], older: [ChunkID: ChunkID])>(([:], [:]))
    /// So many cover 128 GiB, in 4 MiB of memory.
    private static let basesMax = 32_768

    init(files: DeltaFiles) { self.files = files }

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
            entries[place].made = made
            trim(&entries)
        }
        return try result.get()
    }

    /// Keeps a difference for passing it on. If it gives wrong bytes, the caller must `forget` it.
    package func received(_ sent: WireChunk, of id: ChunkID, base: ChunkID, rawBytes: Int) {
        guard let bytes = sent.difference else { return }
        let made = Packing(bytes: bytes, rawBytes: rawBytes)
        let work = Work { .success(made) }
        entries.withLock { entries in
            entries.append(Entry(id: id, base: base, work: work, made: made))
            trim(&entries)
        }
        bases.withLock { bases in
            if bases.newer.count >= Self.basesMax { bases = ([:], bases.newer) }
            bases.newer[id] = base
        }
    }

    fileprivate func base(of id: ChunkID) -> ChunkID? { bases.withLock { $0.newer[id] ?? $0.older[id] } }

    /// Keeps (1).
    private func trim(_ entries: inout [Entry]) {
        var sum = entries.reduce(0) { $0 + $1.cost }
        while sum > ChunkLimits.packingsBytesMax {
            let oldest = entries.removeFirst()
            sum -= oldest.cost
            guard let base = oldest.base, let made = oldest.made, let bytes = made.bytes else { continue }
            files.keep(bytes, of: oldest.id, base: base, rawBytes: made.rawBytes)
        }
    }

    /// Keeps (2).
    package func forget(_ id: ChunkID) {
        entries.withLock { $0.removeAll { $0.id == id || $0.base == id } }
        files.forget(id)
    }
}

extension ChunkKeeper {
    /// The bytes of a base; nil if this disk does not give them, or if `check` fails. That costs only bytes, so it fails
    /// nothing.
    func base(_ id: ChunkID, logger: Logger, check: () async throws -> Bool = { true }) async -> ByteBuffer? {
        do {
            return try await check() ? read(id) : nil
        } catch {
            logger.warning(
                "This node cannot read a chunk, so it does without a difference.",
                metadata: ["chunk": "\(id)", "error": "\(error)"])
            return nil
        }
    }

    /// A chunk on this disk that resembles this one.
    package func likeness(of id: ChunkID) async throws(HoldfastError) -> ChunkID? {
        // A member whose rows are damaged still gives its chunks.
        guard !commands.isQuarantined else { return nil }
        return try await readers.run { [self] () throws(HoldfastError) in
            var base = packings.base(of: id)
            if base == nil { base = try rows { try ChunkBases.base(of: id, rows: $0) } }
            guard let base, try holds(base) else { return nil }
            return base
        }
    }
}

extension NodeChunks {
    /// As `ChunkKeeper.base`.
    ///
    /// - Parameter checks: first compares the bytes with their name, and puts a damaged file aside.
    package func base(_ id: ChunkID, checks: Bool = false) async -> ByteBuffer? {
        await keeper.base(id, logger: fetcher.logger) { checks ? try await inspect(id) : true }
    }

    /// The smallest form of a chunk for somebody who has `base`. A base that is not on this disk counts as none.
    ///
    /// - Parameter fetches: false for a member, which may itself be fetching the chunk for this node.
    package func packing(
        of id: ChunkID, base: ChunkID?, caches: Bool, fetches: Bool = true, deadline: NIODeadline
    ) async throws(HoldfastError) -> Packings.Packing {
        try await keeper.packings.packing(of: id, base: base) { [self] () async throws(HoldfastError) in
            if let base, let kept = await keeper.packings.files.packing(of: id, base: base) { return kept }
            let found = fetches ? try await read(id, caches: caches, deadline: deadline) : try await keeper.read(id)
            guard let raw = found else { throw ChunkFault.missing(id) }
            let earlier: ByteBuffer? = if let base { await self.base(base) } else { nil }
            let packed = await WorkThreads.models.compute { raw.packed(against: earlier) }
            return Packings.Packing(bytes: packed, rawBytes: raw.readableBytes)
        }
    }
}
