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
/// 4. A reader holds some bytes back, and sends them one by one while nothing else comes. So its client does not give up.
final class Fetch: Sendable {
    private struct State {
        var isWanted = false
        /// The file is kept, and there will be no download.
        var isGivenUp = false
        var spool: PartFile?
        var spooled: UInt64 = 0
        /// The first bytes of ranges that the download has not reached, by where they begin. Empty while they are fetched.
        var leads: [UInt64: ByteBuffer] = [:]
        var given = Doubts.Given()
        /// Whether a reader has sent bytes of a lead, which are not in the spool.
        var hasGivenLead = false
        var outcome: Result<Void, any Error>?
    }

    let source: UpstreamFile
    private let doubts: Doubts
    private let state = Watched(State())
    private let recordWrongBytes: @Sendable () async -> Void

    init(_ source: UpstreamFile, doubts: Doubts, recordWrongBytes: @escaping @Sendable () async -> Void) {
        (self.source, self.doubts, self.recordWrongBytes) = (source, doubts, recordWrongBytes)
    }

    /// Downloads the file, and has `model` keep it. The readers wait on until `end`.
    func run(isLost: Bool, into model: FetchedModel, spoolingIn directory: String) async throws {
        try await withThrowingTaskGroup(of: Bool.self) { [state, source] group in
            group.addTask {
                _ = try await state.wait { $0.isWanted }
                try await self.download(as: "\(model.name) \(source.file.entry)", to: directory)
                return false
            }
            group.addTask {
                do {
                    try await model.keep(source.file, of: source.commit, isLost: isLost, progress: { _ in }) {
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
            // Another gateway may keep the file first. Readers have bytes of this download, so it must be checked too.
            for try await isKept in group where isKept {
                let isWanted = state.update { state in
                    if state.hasGivenLead { state.isWanted = true }
                    if !state.isWanted { state.isGivenUp = true }
                    return state.isWanted
                }
                if !isWanted { group.cancelAll(); break }
            }
        }
    }

    private func download(as key: String, to directory: String) async throws {
        var source = source
        let part = try await PartFile(key, of: source.file, in: directory, isNeeded: true)
        source.part = part
        doubts.noteStored(try await part.size(), of: source.file, in: part.path, areRight: false)
        state.update { $0.spool = source.part }
        do {
            for try await piece in source { state.update { $0.spooled += UInt64(piece.readableBytes) } }
            // Their readers may have left, and may come back for the rest.
            for (start, lead) in state.value.leads where lead.readableBytes > 0 {
                let stored = try await part.piece(of: start..<start + UInt64(lead.readableBytes))
                guard stored == lead else { throw source.wrong("content") }
            }
            doubts.noteStored(source.file.bytes, of: source.file, in: part.path, areRight: true)
        } catch let refusal as Refusal where refusal.status == .insufficientStorage {
            part.remove()
            throw Refusal(
                .insufficientStorage,
                "The gateway does not have enough disk space to fetch '\(source.file.path)'. Free some space in "
                    + "'\(directory)', or use: holdfast model import hf://\(source.name)")
        }
    }

    /// Tells the cluster if readers may have wrong bytes. Call this before they are cut, because they resume at once,
    /// and maybe at another gateway.
    func report(_ outcome: Result<Void, any Error>) async {
        if Self.isWrong(outcome), state.value.spooled > 0 || !state.value.leads.isEmpty { await recordWrongBytes() }
    }

    private static func isWrong(_ outcome: Result<Void, any Error>) -> Bool {
        guard case .failure(let error as HoldfastError) = outcome else { return false }
        return error.details[UpstreamFile.wrongDetail] != nil
    }

    /// Tells the readers how it went.
    func end(_ outcome: Result<Void, any Error>) {
        let isWrong = Self.isWrong(outcome)
        state.update { state in
            if state.spooled < source.file.bytes || isWrong {
                doubts.note(state.given, of: source.file, in: isWrong || state.hasGivenLead ? nil : state.spool?.path)
            }
            (state.outcome, state.spool) = (outcome.mapError { Refusal(fetching: $0) }, nil)
        }
    }

    // MARK: Readers

    /// What the readers have got so far.
    var given: Doubts.Given { state.value.given }

    /// Passes on a resumed download. Its client may already have unchecked bytes of this fetch.
    /// So the download gets its last byte only after this fetch has checked the file's hash. Keeps (4).
    func holding(_ source: ByteSource, _ range: Range<UInt64>) -> ByteSource {
        var (position, held) = (range.lowerBound, ByteBuffer?.none)
        var hasBegun = false
        return ByteSource(next: { [self] in
            defer { hasBegun = true }
            if held == nil { held = try await source.next() }
            guard var piece = held.take() else { return nil }
            while position + UInt64(piece.readableBytes) == range.upperBound, state.value.outcome == nil {
                let due = NIODeadline.now() + (hasBegun ? TimeAmount(Limits.heldByteTime) : .zero)
                let now = try await state.wait(until: due) { $0.outcome != nil }
                guard now.outcome == nil, piece.readableBytes > 1 || !hasBegun else { continue }
                let first = piece.readSlice(length: min(1, piece.readableBytes - 1)) ?? ByteBuffer()
                (held, piece) = (piece, first)
            }
            position += UInt64(piece.readableBytes)
            // The client may break off again. Noting its position makes its next request wait too.
            if !give(through: position, of: range), case .failure = state.value.outcome {
                throw Refusal(
                    .serviceUnavailable,
                    "An earlier download of this file could not be checked, and this one may resume it. Try again.")
            }
            return piece
        })
    }

    /// Reads a range. Its first piece is empty if the answer should begin before there are bytes.
    ///
    /// - Parameters:
    ///   - headBy: until then, a fetch that shows no sign of life can still end with a status.
    ///   - kept: opens what is left of the range once the cluster has the file.
    func read(
        _ range: Range<UInt64>, headBy: NIODeadline,
        kept: @escaping @Sendable (Range<UInt64>) async throws -> ByteSource
    ) -> ByteSource {
        var reader = Reader(fetch: self, range: range, rest: range, headBy: headBy, kept: kept)
        return ByteSource(next: { try await reader.next() })
    }

    private struct Reader {
        let fetch: Fetch
        let range: Range<UInt64>
        /// What has not been taken from the spool or the cluster.
        var rest: Range<UInt64>
        /// Nil once the answer has begun.
        var headBy: NIODeadline?
        let kept: @Sendable (Range<UInt64>) async throws -> ByteSource
        let begun = NIODeadline.now()
        var fromCluster: ByteSource?
        /// The first bytes of `rest`, which were sent from a lead, and must turn out to be right.
        var early = ByteBuffer()

        mutating func next() async throws -> ByteBuffer? {
            while true {
                var piece: ByteBuffer?
                do {
                    if fromCluster == nil {
                        switch try await step() {
                        case .spooled(let bytes): piece = bytes
                        case .waiting(let bytes): return bytes
                        case .kept: fromCluster = try await kept(rest)
                        }
                    }
                    if let fromCluster { piece = try await fromCluster.next() }
                    guard var piece else { return nil }
                    let count = min(early.readableBytes, piece.readableBytes)
                    guard
                        piece.getSlice(at: piece.readerIndex, length: count)
                            == early.getSlice(at: early.readerIndex, length: count)
                    else { throw fetch.source.wrong("content") }
                    (rest, headBy) = (rest.dropFirst(piece.readableBytes), nil)
                    early.moveReaderIndex(forwardBy: count)
                    piece.moveReaderIndex(forwardBy: count)
                    if piece.readableBytes > 0 { return piece }
                } catch {
                    if early.readableBytes > 0, !Task.isCancelled {
                        fetch.doubts.note(fetch.state.value.given, of: fetch.source.file, in: nil)
                        await fetch.report(.failure(error))
                    }
                    throw error
                }
            }
        }

        private enum Step { case spooled(ByteBuffer), waiting(ByteBuffer), kept }

        /// Keeps (2) and (4).
        private mutating func step() async throws -> Step {
            let (start, end, sent) = (rest.lowerBound, rest.upperBound, early.readableBytes)
            let due = NIODeadline.now() + TimeAmount(Limits.heldByteTime)
            while true {
                let now = try await fetch.state.wait(
                    until: min(.now() + TimeAmount(Limits.readerTick), headBy ?? .distantFuture)
                ) {
                    $0.outcome != nil || min($0.spooled, end) > start + Limits.heldBytes
                }
                if let outcome = now.outcome {
                    try outcome.get()
                    return .kept
                }
                let free = max(min(now.spooled, end), Limits.heldBytes) - Limits.heldBytes
                let next = start + UInt64(sent)
                let isDue = headBy == nil && .now() >= due && next + 1 < end
                if let spool = now.spool, free > start || isDue && now.spooled > next {
                    let wanted = start..<(free > start ? free : next + 1)
                    guard fetch.give(through: wanted.upperBound, of: range) else { continue }
                    return .spooled(try await spool.piece(of: wanted))
                }
                // Once all bytes are there, the cluster's verdict is near, and a refusal should get its status.
                if let deadline = headBy, .now() >= deadline || (1..<fetch.source.file.bytes).contains(now.spooled) {
                    headBy = nil
                    return .waiting(ByteBuffer())
                }
                if isDue, let byte = now.leads[start]?.getSlice(at: sent, length: 1),
                    fetch.give(through: next + 1, of: range, isLead: true)
                {
                    early.writeImmutableBuffer(byte)
                    return .waiting(byte)
                }
                if .now() >= begun + TimeAmount(Limits.leadTime), start > now.spooled || !now.isWanted, rest.count > 1 {
                    fetch.lead(rest.dropLast().prefix(Int(Limits.heldBytes)))
                }
            }
        }
    }

    /// Notes that a reader is about to send bytes. False if the fetch is over.
    private func give(through end: UInt64, of range: Range<UInt64>, isLead: Bool = false) -> Bool {
        state.update { state in
            guard !state.isGivenUp else { return false }
            if isLead { state.hasGivenLead = true }
            state.given.end = max(state.given.end, end)
            if state.given.ranges.count < Limits.doubtedRangesMax { state.given.ranges.insert(range) }
            return state.outcome == nil
        }
    }

    /// Fetches the first bytes for a reader that the download will not reach soon.
    private func lead(_ range: Range<UInt64>) {
        let isNew = state.update { state in
            guard state.leads[range.lowerBound] == nil, state.leads.count < Limits.leadsMax else { return false }
            state.leads[range.lowerBound] = ByteBuffer()
            return true
        }
        guard isNew else { return }
        // If this fails, the reader only waits in silence. The download itself reports what is wrong with the upstream.
        _ = Task { [source, state] in
            var lead = UpstreamRange(range, of: source)
            while let piece = try await lead.next() {
                state.update { _ = $0.leads[range.lowerBound]?.writeImmutableBuffer(piece) }
            }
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
