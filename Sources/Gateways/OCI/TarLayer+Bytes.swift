internal import Holdfast
internal import NIOCore

extension TarLayer {
    /// A range of the archive. `open` gives exactly a range of a file.
    func bytes(in range: Range<UInt64>, open: @escaping @Sendable (ModelFile, Range<UInt64>) throws -> ByteSource)
        -> Pieces
    {
        Pieces(layer: self, open: open, position: range.lowerBound, end: range.upperBound)
    }

    /// The bytes of a range of a layer.
    struct Pieces: AsyncSequence, AsyncIteratorProtocol, Sendable {
        fileprivate let layer: TarLayer
        fileprivate let open: @Sendable (ModelFile, Range<UInt64>) throws -> ByteSource
        fileprivate var position: UInt64
        fileprivate let end: UInt64
        fileprivate var index = 0
        fileprivate var content: ByteSource?

        func makeAsyncIterator() -> Pieces { self }

        mutating func next() async throws -> ByteBuffer? {
            while position < end {
                var found = try await content?.next()
                if found == nil { found = try advance() }
                guard let found else { continue }
                position += UInt64(found.readableBytes)
                return found
            }
            return nil
        }

        /// The headers or zeros at the position. If content stands there, it opens that and returns nil.
        private mutating func advance() throws -> ByteBuffer? {
            content = nil
            while index < layer.files.count, layer.starts[index + 1] <= position { index += 1 }
            guard index < layer.files.count else { return ByteBuffer(repeating: 0, count: Int(end - position)) }
            let (file, next) = (layer.files[index], layer.starts[index + 1])
            let start = layer.contentStart(at: index)
            if position < start {
                let offset = Int(position - layer.starts[index])
                return layer.head(at: index).getSlice(at: offset, length: Int(Swift.min(start, end) - position))
            }
            guard position < start + file.bytes else {
                return ByteBuffer(repeating: 0, count: Int(Swift.min(next, end) - position))
            }
            content = try open(file, (position - start)..<Swift.min(file.bytes, end - start))
            return nil
        }
    }
}
