internal import NIOCore

/// The bytes of a file that waits for its commit. They can be read many times, also after the spool has dropped them.
struct SpooledFile: AsyncSequence, Sendable {
    enum Content: Sendable {
        /// An object of Git LFS. Its hash was checked.
        case plain(SpoolFile, start: UInt64)
        /// A file of Xet. Its hash and size are the client's word.
        case terms([(xorb: Xorb, chunks: Range<Int>)])
    }

    let bytes: UInt64
    let content: Content

    func makeAsyncIterator() -> AsyncIterator { AsyncIterator(source: self) }

    struct AsyncIterator: AsyncIteratorProtocol {
        let source: SpooledFile
        var term = 0
        /// The bytes that were read, or the chunks of this term.
        var done = 0

        mutating func next() async throws -> ByteBuffer? {
            switch source.content {
            case .plain(let file, let start):
                let (count, offset) = (
                    Swift.min(Int(source.bytes) - done, Limits.spoolPieceBytes), start + UInt64(done)
                )
                guard count > 0 else { return nil }
                done += count
                return try await offThePool { try file.read(count, at: offset) }
            case .terms(let terms):
                guard term < terms.count else { return nil }
                let (xorb, chunks) = terms[term]
                let some = chunks.dropFirst(done).prefix(Limits.spoolPieceBytes / Limits.xorbChunkBytesMax)
                done += some.count
                if done == chunks.count { (term, done) = (term + 1, 0) }
                return try await offThePool { try xorb.read(some) }
            }
        }
    }
}
