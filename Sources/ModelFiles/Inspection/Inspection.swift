package import HoldfastBase
internal import NIOConcurrencyHelpers
internal import NIOCore
package import ReplicaCore
internal import Storage

/// One look at the bytes of a version. It believes nothing that the manifest says about them. It blocks, and so it has a
/// thread of its own.
package final class Inspection {
    let manifest: Manifest
    private let examiner = FileExaminer()
    private let fetch: (Manifest.Chunk, _ path: String) throws(HoldfastError) -> ByteBuffer
    /// The chunks that were read last: a look at a file goes to and fro between its two ends.
    private var recent: [(chunk: Manifest.Chunk, bytes: ByteBuffer)] = []
    private var seen: Set<ChunkID> = []

    private init(_ manifest: Manifest, fetch: @escaping (Manifest.Chunk, String) throws(HoldfastError) -> ByteBuffer) {
        self.manifest = manifest
        self.fetch = fetch
    }

    /// Runs `body` on a new thread. If the task is cancelled, the next read of a chunk fails.
    package static func run<Value: Sendable>(
        _ manifest: Manifest, from chunks: VerifiedChunks,
        _ body: @escaping @Sendable (Inspection) throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let thread = WorkThreads(count: 1)
        let isCancelled = NIOLockedValueBox(false)
        let result = await withTaskCancellationHandler {
            await Result.of { () async throws(HoldfastError) in
                try await thread.run { () throws(HoldfastError) in
                    try body(
                        Inspection(manifest) { (chunk, path) throws(HoldfastError) in
                            if isCancelled.withLockedValue({ $0 }) {
                                throw HoldfastError(wrapping: CancellationError())
                            }
                            return try wait(for: chunk.id, of: path, from: chunks)
                        })
                }
            }
        } onCancel: {
            isCancelled.withLockedValue { $0 = true }
        }
        await thread.stop()
        return try result.get()
    }

    /// What each file is. Throws if the manifest describes other tensors than the files have.
    ///
    /// - Parameter check: sees each file too, while its chunks are at hand.
    package func marks(alongside check: WholenessCheck? = nil) throws(HoldfastError) -> [FileMark] {
        var rest = manifest.tensors[...]
        for (index, file) in manifest.files.enumerated() {
            let claimed = rest.prefix { $0.file == index }
            rest = rest.dropFirst(claimed.count)
            var table = try examiner.table(of: bytes(of: file), named: file.path)
            for place in table.tensors.indices { table.tensors[place].file = index }
            // A client that does not know a type of tensor lists none.
            if file.kind == .plain, table.kind == .gguf { continue }
            guard file.kind == table.kind, file.notes == table.notes, claimed.elementsEqual(table.tensors) else {
                throw Self.lie("the tensors of '\(file.path)'")
            }
        }
        return try manifest.files.map { file throws(HoldfastError) in
            try check?.look(at: bytes(of: file), path: file.path, hasTable: file.kind != .plain)
            return try examiner.mark(of: bytes(of: file), named: file.path)
        }
    }

    /// The error for a manifest that says something else than the bytes.
    package static func lie(_ what: String) -> HoldfastError {
        HoldfastError(.preconditionFailed, "The model's list of files is wrong about \(what). Push the model again.")
    }

    /// The bytes of a file.
    func bytes(of file: Manifest.File) -> FileBytes {
        var (index, start) = (file.firstChunk, UInt64(0))
        return FileBytes(count: file.bytes) { [self] (wanted, offset) throws(HoldfastError) in
            var bytes: [UInt8] = []
            while bytes.count < wanted {
                let (chunk, position) = (manifest.chunks[index], offset + UInt64(bytes.count))
                examiner.work -= 1
                if position < start {
                    index -= 1
                    start -= UInt64(manifest.chunks[index].bytes)
                } else if position - start >= chunk.bytes {
                    index += 1
                    start += UInt64(chunk.bytes)
                } else {
                    try load(chunk, of: file).withUnsafeReadableBytes {
                        bytes += UnsafeRawBufferPointer(
                            rebasing: $0[Int(position - start)...].prefix(wanted - bytes.count))
                    }
                }
            }
            return bytes
        }
    }

    /// Reads a chunk, whatever it costs.
    func read(_ chunk: Manifest.Chunk, of file: Manifest.File) throws(HoldfastError) -> ByteBuffer {
        let bytes = try fetch(chunk, file.path)
        guard bytes.readableBytes == chunk.bytes else { throw Self.lie("the length of '\(file.path)'") }
        return bytes
    }

    private func load(_ chunk: Manifest.Chunk, of file: Manifest.File) throws(HoldfastError) -> ByteBuffer {
        if let known = recent.first(where: { $0.chunk == chunk }) { return known.bytes }
        guard examiner.work > 0 else { throw FileBytes.tooMuch }
        let bytes = try read(chunk, of: file)
        // A new chunk pays for the look at it. A manifest that names few chunks a million times runs out of work.
        let worth = max(bytes.readableBytes, InspectionLimits.headBytes)
        examiner.work += seen.insert(chunk.id).inserted ? worth : -worth / 8
        recent = recent.suffix(2) + [(chunk, bytes)]
        return bytes
    }

    private static func wait(
        for id: ChunkID, of path: String, from chunks: VerifiedChunks
    ) throws(HoldfastError) -> ByteBuffer {
        let answer = NIOLockedValueBox(Result<ByteBuffer, HoldfastError>.success(ByteBuffer()))
        let isDone = ConditionLock(value: false)
        Task {
            let result = await Result.of { () async throws(HoldfastError) in
                try await chunks.read(id, bytes: nil, of: path)
            }
            answer.withLockedValue { $0 = result }
            isDone.lock()
            isDone.unlock(withValue: true)
        }
        isDone.lock(whenValue: true)
        isDone.unlock()
        return try answer.withLockedValue { $0 }.get()
    }
}

extension Result where Failure == HoldfastError {
    /// What `body` returns or throws.
    package static func of(_ body: () async throws(HoldfastError) -> Success) async -> Result {
        do { return .success(try await body()) } catch { return .failure(error) }
    }
}
