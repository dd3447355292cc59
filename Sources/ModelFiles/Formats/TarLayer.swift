package import HoldfastBase
package import NIOCore
package import ReplicaCore
internal import Storage

/// A layer of an image: an uncompressed tar archive of some files and their folders. It is never stored, because any
/// range of it can be computed.
///
/// People pin images by digest. So neither the bytes of a layer nor the choice of its files may ever change.
package struct TarLayer: Sendable {
    /// In the order of their paths.
    package let files: [ModelFile]
    /// Where the headers of each file begin, and last, where the end of the archive begins.
    package let starts: [UInt64]

    /// Two blocks of zeros end an archive.
    private static let endBytes = 1_024
    /// Files up to this size share a layer.
    private static let smallBytesMax = 1 << 20
    /// Container runtimes stack about 125 layers at most.
    private static let layersMax = LayerDigests.countMax

    /// The layers of a version. Each large file has its own, so that versions share them. If there are too many for
    /// that, neighbours share a layer.
    package static func layers(of files: [ModelFile]) -> [TarLayer] {
        let (large, small) = (files.filter { $0.bytes > smallBytesMax }, files.filter { $0.bytes <= smallBytesMax })
        let count = min(large.count, layersMax - 1)
        let groups = (0..<count).map { Array(large[($0 * large.count / count)..<(($0 + 1) * large.count / count)]) }
        return (small.isEmpty && count > 0 ? groups : groups + [small]).map(TarLayer.init)
    }

    package init(_ files: [ModelFile]) {
        self.files = files
        var (starts, end) = ([UInt64(0)], UInt64(0))
        for index in files.indices {
            end += Self.headers(at: index, of: files).reduce(TarHeader.padded(files[index].bytes)) { $0 + $1.bytes }
            starts.append(end)
        }
        self.starts = starts
    }

    package var bytes: UInt64 { starts[files.count] + UInt64(Self.endBytes) }

    /// What stands before the content of a file: its folders that are new in the archive, and its own header.
    package func head(at index: Int) -> ByteBuffer {
        var buffer = ByteBuffer()
        for header in Self.headers(at: index, of: files) { header.write(to: &buffer) }
        return buffer
    }

    /// Where the content of a file begins.
    package func contentStart(at index: Int) -> UInt64 { starts[index + 1] - TarHeader.padded(files[index].bytes) }

    /// A hash of what the layer is made of. A pusher states the hashes of files, so models do not share keys.
    package func key(in name: String) -> Digest {
        SHA256.digest(of: name.utf8 + files.flatMap { "\0\($0.sha256) \($0.bytes) \($0.path)".utf8 })
    }

    /// The SHA-256 of the archive. It reads all its files, and checks the hashes that their push has stated.
    package func digest(reading model: Model) async throws(HoldfastError) -> Digest {
        var whole = SHA256()
        for (index, file) in files.enumerated() {
            var own = SHA256()
            whole = await whole.adding(head(at: index))
            for try await piece in try model.bytes(of: file.path) {
                async let next = { [own] in await own.adding(piece) }()
                whole = await whole.adding(piece)
                own = await next
            }
            guard own.finish().hex == file.sha256 else {
                throw HoldfastError(
                    .corrupted,
                    "'\(file.path)' of \(model.version.reference) does not have the SHA-256 that its push stated. "
                        + "Push it again.")
            }
            whole = await whole.adding(ByteBuffer(repeating: 0, count: Int(TarHeader.padded(file.bytes) - file.bytes)))
        }
        whole = await whole.adding(ByteBuffer(repeating: 0, count: Self.endBytes))
        return whole.finish()
    }

    private static func headers(at index: Int, of files: [ModelFile]) -> [TarHeader] {
        let path = Array(files[index].path.utf8)
        // In this order the files of a folder stand together. So a folder is new unless the file before is in it.
        let known = index == 0 ? 0 : zip(path, files[index - 1].path.utf8).prefix { $0 == $1 }.count
        let folders = (known..<path.count).filter { path[$0] == UInt8(ascii: "/") }
        return folders.map { TarHeader(path: path[...$0], contentBytes: 0) }
            + [TarHeader(path: path[...], contentBytes: files[index].bytes)]
    }
}
