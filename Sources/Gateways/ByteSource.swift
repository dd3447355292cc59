internal import NIOCore

/// The bytes of one answer, piece by piece.
///
/// It is `Sendable` because it has one reader, which awaits each `next()` before it makes another call or hands the
/// source to another task.
final class ByteSource: @unchecked Sendable {
    /// Gives the next piece, and nil at the end.
    let next: () async throws -> ByteBuffer?

    init(next: @escaping () async throws -> ByteBuffer?) { self.next = next }

    /// Reads a sequence from its start.
    init<Pieces: AsyncSequence & SendableMetatype>(_ pieces: Pieces) where Pieces.Element == ByteBuffer {
        var iterator = pieces.makeAsyncIterator()
        next = { try await iterator.next() }
    }

    /// All that is left.
    func collect() async throws -> ByteBuffer {
        var whole = ByteBuffer()
        while let piece = try await next() { whole.writeImmutableBuffer(piece) }
        return whole
    }
}
