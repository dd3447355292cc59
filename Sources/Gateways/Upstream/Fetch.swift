internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// One file on its way from the upstream into the cluster, which any number of clients read meanwhile.
///
///     upstream ──▶ spool ──▶ push
///                    └─────▶ readers
///
/// Invariants:
/// 1. The spool has the file's last byte only if the hash is right.
/// 2. No reader gets the last byte of its range from the spool. It reads that from the cluster, with its own rights.
/// 3. The download begins when the cluster has agreed to take the file, and no reader can delay or end it.
/// 4. The spool ends with the fetch, whatever the readers do.
final class Fetch: Sendable {
    private struct State {
        var isWanted = false
        var spool: SpoolFile?
        var spooled: UInt64 = 0
        /// Counts the steps of the download and of the push.
        var steps = 0
        var outcome: Result<Void, any Error>?
    }

    private let state = Watched(State())

    /// Downloads the file, and has `model` keep it. The readers wait on until `end`.
    func run(
        _ source: UpstreamFile, of listing: Listing, isLost: Bool, into model: FetchedModel,
        spoolingIn directory: String
    )
        async throws
    {
        try await withThrowingTaskGroup(of: Bool.self) { [state] group in
            group.addTask {
                _ = try await state.wait { $0.isWanted }
                try await self.download(source, to: directory)
                return false
            }
            group.addTask {
                do {
                    try await model.keep(
                        source.file, of: listing, isLost: isLost, progress: { _ in state.update { $0.steps += 1 } }
                    ) {
                        state.update { $0.isWanted = true }
                        return Spooled(state: state, rest: 0..<source.file.bytes)
                    }
                } catch let error as HoldfastError {
                    var refusal = Refusal(fetching: error)
                    refusal.message = "The gateway cannot keep '\(source.file.path)' in the cluster. \(error.message)"
                    throw refusal
                }
                return true
            }
            for try await isKept in group where isKept { group.cancelAll(); break }
        }
    }

    private func download(_ source: UpstreamFile, to directory: String) async throws {
        let spool = try await offThePool { try SpoolFile(in: directory) }
        state.update { $0.spool = spool }
        for try await piece in source {
            let offset = state.value.spooled
            try await offThePool {
                // Other fetches and uploads take room meanwhile.
                do {
                    try spool.require(free: source.file.bytes - offset)
                } catch let refusal as Refusal where refusal.status == .insufficientStorage {
                    throw Refusal(
                        .insufficientStorage,
                        "The gateway's disk has no room for '\(source.file.path)' while it is fetched. Make room in "
                            + "'\(directory)', or use: holdfast model import hf://\(source.name)")
                }
                try spool.write(piece, at: offset)
            }
            state.update { ($0.spooled, $0.steps) = (offset + UInt64(piece.readableBytes), $0.steps + 1) }
        }
    }

    /// Tells the readers how it went.
    func end(_ outcome: Result<Void, any Error>) { state.update { ($0.outcome, $0.spool) = (outcome, nil) } }

    /// Reads a range. `kept` opens what is left of it once the cluster has the file.
    func read(_ range: Range<UInt64>, kept: @escaping @Sendable (Range<UInt64>) async throws -> ByteSource)
        -> ByteSource
    {
        var (rest, fromCluster) = (range, ByteSource?.none)
        return ByteSource(next: { [self] in
            if fromCluster == nil {
                if let piece = try await piece(of: rest, hasBegun: rest != range) {
                    rest = rest.dropFirst(piece.readableBytes)
                    return piece
                }
                fromCluster = try await kept(rest)
            }
            return try await fromCluster?.next()
        })
    }

    /// The first bytes of a range, but not its last one (invariant 2); nil once the file is kept.
    private func piece(of rest: Range<UInt64>, hasBegun: Bool) async throws -> ByteBuffer? {
        let (start, held) = (rest.lowerBound, rest.upperBound - min(rest.upperBound, Limits.heldBytes))
        while true {
            let before = state.value.steps
            let now = try await state.wait(until: .now() + TimeAmount(Limits.heldByteTime)) {
                $0.outcome != nil || min($0.spooled, held) > start
            }
            if let outcome = now.outcome {
                try outcome.get()
                return nil
            }
            guard let spool = now.spool, now.spooled > start else { continue }
            if held > start { return try await spool.piece(of: start..<min(now.spooled, held)) }
            // A first byte rules out a status that tells of an outage, so it needs a fetch that is alive.
            if rest.count > 1, hasBegun || now.steps > before { return try await spool.piece(of: start..<start + 1) }
        }
    }

    /// The bytes of the spool as they come.
    private struct Spooled: AsyncSequence, AsyncIteratorProtocol, Sendable {
        let state: Watched<State>
        var rest: Range<UInt64>

        func makeAsyncIterator() -> Spooled { self }

        mutating func next() async throws -> ByteBuffer? {
            guard let start = rest.first else { return nil }
            let now = try await state.wait { $0.spooled > start }
            guard let piece = try await now.spool?.piece(of: start..<now.spooled) else { throw CancellationError() }
            rest = rest.dropFirst(piece.readableBytes)
            return piece
        }
    }
}

extension SpoolFile {
    /// The first bytes of a range that was written.
    fileprivate func piece(of range: Range<UInt64>) async throws -> ByteBuffer {
        try await offThePool { try self.read(min(range.count, Limits.upstreamPieceBytes), at: range.lowerBound) }
    }
}
