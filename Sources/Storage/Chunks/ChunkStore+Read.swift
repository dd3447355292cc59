internal import Glibc
package import ReplicaCore

/// A chunk opened for reading.
package struct ChunkFile: ~Copyable {
    private let file: OpenFile
    /// The size in bytes.
    package let byteCount: Int

    init(_ file: consuming OpenFile, byteCount: Int) {
        self.file = file
        self.byteCount = byteCount
    }

    /// Gives the descriptor to the caller, who closes it.
    package consuming func release() -> Int32 { file.release() }
}

/// What `verify` found.
package enum ChunkVerdict: Sendable, Equatable {
    /// The bytes are those that the name stands for.
    case whole
    /// The chunk is not here.
    case missing
    /// The bytes were wrong or could not be read; the file is in the quarantine under this path.
    case corrupted(movedTo: String)
}

extension ChunkStore {
    /// Reads a chunk into the front of `buffer` and answers its size. The bytes are not checked against the name.
    package func read(_ id: ChunkID, into buffer: UnsafeMutableRawBufferPointer) throws(ChunkError) -> Int {
        let file = try openFile(id)
        let count = try size(of: file)
        guard count <= buffer.count else {
            throw ChunkError(
                .bufferTooSmall, "Chunk \(id.hex) has \(count) bytes, but only \(buffer.count) were expected.")
        }
        do {
            return try file.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer.prefix(count)), at: 0)
        } catch {
            throw ChunkError(error, doing: "read a chunk")
        }
    }

    /// Opens a chunk.
    package func open(_ id: ChunkID) throws(ChunkError) -> ChunkFile {
        let file = try openFile(id)
        let count = try size(of: file)
        return ChunkFile(file, byteCount: count)
    }

    /// Reads a chunk and compares its digest with its name. A wrong one is moved to the quarantine, never deleted.
    package func verify(_ id: ChunkID) throws(ChunkError) -> ChunkVerdict {
        do throws(ChunkError) {
            if try digest(of: try openFile(id)) == id { return .whole }
        } catch {
            if error.cause == .missing { return .missing }
            throw error
        }
        return try quarantine(id)
    }

    private func quarantine(_ id: ChunkID) throws(ChunkError) -> ChunkVerdict {
        do {
            return try putAside(path(of: id), as: id.hex).map { .corrupted(movedTo: $0) } ?? .missing
        } catch {
            throw ChunkError(.damagedInPlace, error.sentence(doing: "move a damaged part of a model to the quarantine"))
        }
    }

    private func openFile(_ id: ChunkID) throws(ChunkError) -> OpenFile {
        let path = path(of: id)
        do throws(FileError) {
            if try FileTree.size(path) != nil { return try OpenFile(path, O_RDONLY) }  // Keeps (6).
        } catch {
            if !error.isMissing { throw ChunkError(error, doing: "open a chunk") }
        }
        try requireUnlocked()
        throw ChunkError.missing(path)
    }

    private func size(of file: borrowing OpenFile) throws(ChunkError) -> Int {
        do throws(FileError) {
            return try file.size()
        } catch {
            throw ChunkError(error, doing: "open a chunk")
        }
    }

    /// The digest of a file; nil if the device cannot read it, which is as bad as other bytes.
    private func digest(of file: borrowing OpenFile) throws(ChunkError) -> Digest? {
        var hash = SHA256()
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 18, alignment: 4096)
        defer { buffer.deallocate() }
        var offset = 0
        while true {
            do throws(FileError) {
                let count = try file.read(into: buffer, at: offset)
                hash.update(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
                offset += count
                if count < buffer.count { return hash.finish() }
            } catch {
                if error.isDeviceFault { return nil }
                throw ChunkError(error, doing: "verify a chunk")
            }
        }
    }
}
