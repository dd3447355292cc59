internal import Holdfast
internal import NIOCore

/// Looks at the bytes of a body while they arrive.
protocol Intake: Sendable {
    mutating func add(_ bytes: ByteBuffer) throws
}

extension RunningHash: Intake {}

extension WebBody {
    /// Shows the whole body to `intake`, on a thread that may block, and gives each piece to `keep`.
    func read<Reader: Intake>(
        upTo bytesMax: UInt64, into intake: Reader, keep: (ByteBuffer) async throws -> Void = { _ in }
    ) async throws -> (intake: Reader, bytes: UInt64) {
        var (intake, piece, count) = (intake, ByteBuffer(), UInt64(0))
        func pass() async throws {
            intake = try await offThePool { [intake, piece] in
                var next = intake
                try next.add(piece)
                return next
            }
            try await keep(piece)
            piece.clear()
        }
        for try await bytes in self {
            count += UInt64(bytes.readableBytes)
            guard count <= bytesMax else {
                throw Refusal(.payloadTooLarge, "The body has more than the \(bytesMax) bytes that it may have.")
            }
            piece.writeImmutableBuffer(bytes)
            if piece.readableBytes >= Limits.spoolPieceBytes { try await pass() }
        }
        if piece.readableBytes > 0 { try await pass() }
        return (intake, count)
    }
}
