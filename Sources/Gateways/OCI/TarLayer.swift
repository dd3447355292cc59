internal import Holdfast
internal import NIOCore

/// A layer of an image: an uncompressed tar archive of some files and their folders. It is never stored, because any
/// range of it can be computed.
///
/// People pin images by digest. So neither the bytes of a layer nor the choice of its files may ever change.
struct TarLayer: Sendable {
    /// In the order of their paths.
    let files: [ModelFile]
    /// Where the headers of each file begin, and last, where the end of the archive begins.
    private let starts: [UInt64]

    /// Two blocks of zeros end an archive.
    static let endBytes = 1_024
    /// Files up to this size share a layer.
    private static let smallBytesMax = 1 << 20
    /// Container runtimes stack about 125 layers at most.
    private static let layersMax = 100

    /// The layers of a version. Each large file has its own, so that versions share them. If there are too many for
    /// that, neighbours share a layer.
    static func layers(of files: [ModelFile]) -> [TarLayer] {
        let (large, small) = (files.filter { $0.bytes > smallBytesMax }, files.filter { $0.bytes <= smallBytesMax })
        let count = min(large.count, layersMax - 1)
        let groups = (0..<count).map { Array(large[($0 * large.count / count)..<(($0 + 1) * large.count / count)]) }
        return (small.isEmpty && count > 0 ? groups : groups + [small]).map(TarLayer.init)
    }

    init(_ files: [ModelFile]) {
        self.files = files
        var (starts, end) = ([UInt64(0)], UInt64(0))
        for index in files.indices {
            end += Self.headers(at: index, of: files).reduce(TarHeader.padded(files[index].bytes)) { $0 + $1.bytes }
            starts.append(end)
        }
        self.starts = starts
    }

    var bytes: UInt64 { starts[files.count] + UInt64(Self.endBytes) }

    /// What stands before the content of a file: its folders that are new in the archive, and its own header.
    func head(at index: Int) -> ByteBuffer {
        var buffer = ByteBuffer()
        for header in Self.headers(at: index, of: files) { header.write(to: &buffer) }
        return buffer
    }

    /// A range of the archive. `open` gives exactly a range of a file.
    func bytes(in range: Range<UInt64>, open: @escaping @Sendable (ModelFile, Range<UInt64>) throws -> ByteSource)
        -> Pieces
    {
        Pieces(layer: self, open: open, position: range.lowerBound, end: range.upperBound)
    }

    private static func headers(at index: Int, of files: [ModelFile]) -> [TarHeader] {
        let path = Array(files[index].path.utf8)
        // In this order the files of a folder stand together. So a folder is new unless the file before is in it.
        let known = index == 0 ? 0 : zip(path, files[index - 1].path.utf8).prefix { $0 == $1 }.count
        let folders = (known..<path.count).filter { path[$0] == .slash }
        return folders.map { TarHeader(path: path[...$0], contentBytes: 0) }
            + [TarHeader(path: path[...], contentBytes: files[index].bytes)]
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
            let start = next - TarHeader.padded(file.bytes)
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
