internal import HoldfastBase
internal import NIOCore
internal import ReplicaCore

/// Walks through the chunks of a `FileStream`. It prepares the next ones while it gives out the present one.
///
/// Invariants:
/// 1. `ahead` belongs to the first of `pieces`, in order.
/// 2. A node has allowed the read of each chunk when the reader comes to it, or a moment earlier.
/// 3. It holds nothing that another reader waits for.
actor RangeReader {
    private enum Content {
        case file(CheckedFile)
        case memory(ByteBuffer)
    }

    private let stream: FileStream
    /// The chunks behind the present one.
    private var pieces: ArraySlice<Model.Piece>
    /// Each gives the checked file of a chunk, or nil if the chunk must be fetched.
    private var ahead: [Task<CheckedFile?, Never>] = []
    private var present: (piece: Model.Piece, content: Content)?
    private var position: UInt64
    private var window = WindowSize(chunks: ModelLimits.streamChunks)

    init(_ stream: FileStream) {
        self.stream = stream
        pieces = stream.model.pieces(of: stream.file, covering: stream.range)[...]
        position = stream.range.lowerBound
    }

    deinit { for task in ahead { task.cancel() } }

    /// The bytes up to the end of the next block; nil at the end of the range. One call at a time.
    func next() async throws(HoldfastError) -> ByteBuffer? {
        do throws(HoldfastError) {
            while position < stream.range.upperBound {
                guard let (piece, content) = present, position < piece.end else {
                    present = nil
                    present = try await advance()
                    continue
                }
                let start = Int(position - piece.start)
                let block = start / ModelLimits.blockBytes
                let end = min((block + 1) * ModelLimits.blockBytes, stream.part(of: piece).upperBound)
                let bytes: ByteBuffer? =
                    switch content {
                    case .file(let file): await file.read(start..<end)
                    case .memory(let chunk): chunk.getSlice(at: chunk.readerIndex + start, length: end - start)
                    }
                if let bytes {
                    position += UInt64(end - start)
                    return bytes
                }
                // The file has changed since it was checked.
                present = (piece, .memory(try await fetch(piece)))
            }
            return nil
        } catch {
            throw ChunkFault.reading(stream.model.version, error)
        }
    }

    private func advance() async throws(HoldfastError) -> (Model.Piece, Content) {
        let (begun, width) = (NIODeadline.now(), window.bytes / ModelLimits.chunkBytesMax)
        for piece in pieces.prefix(1 + width).dropFirst(ahead.count) {  // Keeps (1).
            ahead.append(Task.detached { [stream] in await stream.prepare(piece, width: width) })
        }
        let piece = pieces.removeFirst()
        if let file = await ahead.removeFirst().value {
            try await stream.model.chunks.source.permit(piece.chunk.id, bytes: stream.part(of: piece).count)  // (2)
            return (piece, .file(file))
        }
        let bytes = try await fetch(piece)
        window.moved(bytes.readableBytes, in: .now() - begun, now: .now())
        // A node that lacked the chunk has it now, and a slow consumer should not keep it in memory.
        return (piece, await stream.checkedFile(of: piece).map(Content.file) ?? .memory(bytes))
    }

    private func fetch(_ piece: Model.Piece) async throws(HoldfastError) -> ByteBuffer {
        // A node that falls silent takes the whole time of one attempt. Before the first byte, a quick error is better.
        var attempts = position > stream.range.lowerBound ? ModelLimits.readAttemptsMax : 1
        while true {
            if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
            do throws(HoldfastError) {
                return try await stream.model.recent.take(
                    piece.chunk, of: stream.file.path, using: stream.part(of: piece).count)
            } catch {
                attempts -= 1
                guard attempts > 0, [.unavailable, .deadlineExceeded, .overloaded].contains(error.code) else {
                    throw error
                }
            }
        }
    }
}

extension FileStream {
    /// The bytes of a chunk that belong to the range.
    fileprivate func part(of piece: Model.Piece) -> Range<Int> {
        let (from, to) = (Swift.max(range.lowerBound, piece.start), Swift.min(range.upperBound, piece.end))
        return Int(from - piece.start)..<Int(to - piece.start)
    }

    fileprivate func checkedFile(of piece: Model.Piece) async -> CheckedFile? {
        await CheckedFile.check(piece.chunk, part: part(of: piece), at: model.chunks.source)
    }

    /// Checks the chunk's file, or else begins to fetch the chunk.
    fileprivate func prepare(_ piece: Model.Piece, width: Int) async -> CheckedFile? {
        if let checked = await checkedFile(of: piece) { return checked }
        if !Task.isCancelled { model.recent.expect(piece.chunk, of: file.path, width: width) }
        return nil
    }
}
