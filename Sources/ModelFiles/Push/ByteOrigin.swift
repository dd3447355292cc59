internal import Glibc
internal import HoldfastBase
internal import NIOCore

/// Where the bytes of a `FileSource` come from.
protocol ByteOrigin: Sendable {
    /// Gives the next bytes; nil at the end.
    typealias Pull = () async throws -> ByteBuffer?

    /// Whether `open` takes another offset than 0.
    var canSeek: Bool { get }
    func open(at offset: UInt64) async throws -> Pull
}

/// The caller's own sequence.
struct SequenceOrigin<Bytes: AsyncSequence>: ByteOrigin where Bytes.Element == ByteBuffer {
    let sequence: @Sendable () async throws -> Bytes
    var canSeek: Bool { false }

    func open(at offset: UInt64) async throws -> Pull {
        var iterator = try await sequence().makeAsyncIterator()
        return { try await iterator.next() }
    }
}

/// Bytes in memory.
struct MemoryOrigin: ByteOrigin {
    let bytes: [UInt8]
    var canSeek: Bool { true }

    func open(at offset: UInt64) -> Pull {
        var rest = bytes[Int(offset)...]
        return {
            let block = rest.prefix(ModelLimits.blockBytes)
            rest = rest.dropFirst(block.count)
            return block.isEmpty ? nil : block.withUnsafeBytes { ByteBuffer(bytes: $0) }
        }
    }
}

extension FileStream: ByteOrigin {
    var canSeek: Bool { true }

    func open(at offset: UInt64) -> Pull {
        let rest = FileStream(model: model, file: file, range: (range.lowerBound + offset)..<range.upperBound)
        let iterator = rest.makeAsyncIterator()
        return { try await iterator.next() }
    }
}

/// A part of a temporary file. The file has no name, so it ends with its last reference, and with the process.
struct SpoolOrigin: ByteOrigin {
    let file: OpenModelFile
    let range: Range<UInt64>
    var canSeek: Bool { true }

    /// Writes all bytes of `origin` behind those of `last`, or into a new file in `directory`.
    init(_ origin: any ByteOrigin, after last: SpoolOrigin?, in directory: String?) async throws {
        let file = try await WorkThreads.models.run { () throws(HoldfastError) in
            if let last { last.file } else { try Self.makeFile(in: directory) }
        }
        let (pull, start) = (try await origin.open(at: 0), last?.range.upperBound ?? 0)
        var end = start
        while let bytes = try await pull() {
            try await WorkThreads.models.run { [end] () throws(HoldfastError) in
                try Array(buffer: bytes).withUnsafeBufferPointer { (bytes) throws(HoldfastError) in
                    try file.write(UnsafeRawBufferPointer(bytes), at: end)
                }
            }
            end += UInt64(bytes.readableBytes)
        }
        (self.file, range) = (file, start..<end)
    }

    func open(at offset: UInt64) -> Pull {
        var rest = (range.lowerBound + offset)..<range.upperBound
        return {
            let bytes = try await WorkThreads.models.run { [rest] () throws(HoldfastError) in
                var bytes = ByteBuffer()
                try file.read(count: min(rest.count, ModelLimits.blockBytes), at: rest.lowerBound, into: &bytes)
                return bytes
            }
            rest = rest.dropFirst(bytes.readableBytes)
            return bytes.readableBytes > 0 ? bytes : nil
        }
    }

    private static func makeFile(in directory: String?) throws(HoldfastError) -> OpenModelFile {
        // Not /tmp, which is often memory.
        let named = directory ?? getenv("TMPDIR").map { String(cString: $0) } ?? ""
        let path = (named.isEmpty ? "/var/tmp" : named) + "/holdfast-spool-\(UInt64.random(in: 0 ... .max))"
        let descriptor = Glibc.open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw fileError("create", path, errno) }
        let file = OpenModelFile(owning: descriptor, path: path)
        guard unlink(path) == 0 else { throw fileError("remove", path, errno) }
        return file
    }
}
