package import HoldfastBase
internal import Logging
package import NIOCore
package import ReplicaCore
internal import Storage
internal import Synchronization

// A read goes to this disk, then to the peers, and then to the bucket.
extension NodeChunks: ChunkSource {
    /// Reads as a backup does, past the cache.
    package func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        try await read(id, caches: false, deadline: .now() + ChunkLimits.fetchWait)
    }

    /// The raw bytes of a chunk. It tries until the deadline. Bytes of this disk are not checked here.
    ///
    /// - Parameter caches: whether a chunk that the bucket has may take room on this disk.
    package func read(_ id: ChunkID, caches: Bool, deadline: NIODeadline) async throws(HoldfastError) -> ByteBuffer {
        if let bytes = try await keeper.read(id) { return bytes }
        await watch.lost(id)
        var pause = RetryPause()
        while true {
            if let bytes = try await readEvicted(id, caches: caches) { return bytes }
            do throws(HoldfastError) {
                try await fetcher.fetch(id)
            } catch {
                // A peer may be starting; one that says "deleted" is believed where nothing names the chunk here either.
                let isNamed = try await keeper.readers.run { () throws(HoldfastError) in try self.keeper.isNamed(id) }
                guard isNamed, error.code != .resourceExhausted, !ChunkFault.isNowhere(error),
                    NIODeadline.now() < deadline, !Task.isCancelled
                else { throw error }
                await pause.wait(until: deadline)
            }
            if let bytes = try await keeper.read(id) { return bytes }
        }
    }

    /// Nil if the chunk has no row, or its object is not whole. All who ask at once share one read, which runs in a
    /// task of its own, because it must not end with the first of them.
    private func readEvicted(_ id: ChunkID, caches: Bool) async throws(HoldfastError) -> ByteBuffer? {
        guard try await keeper.object(of: id)?.row.isDoubted == false else { return nil }
        let work = coldReads.withLock { reads in
            let work =
                reads[id]
                ?? Task {
                    defer { coldReads.withLock { $0[id] = nil } }
                    do throws(HoldfastError) {
                        return .success(try await readEvictedNow(id, caches: caches))
                    } catch {
                        return error.code == .notFound ? .success(nil) : .failure(error)
                    }
                }
            reads[id] = work
            return work
        }
        return try await work.value.get()
    }

    private func readEvictedNow(_ id: ChunkID, caches: Bool) async throws(HoldfastError) -> ByteBuffer? {
        var bytes = await fetcher.borrow(id, patience: ChunkLimits.borrowWait)
        if bytes == nil {
            if caches { keeper.counters.count { $0.bucketReads += 1 } }
            bytes = try await fetcher.bucket.read(id)
        }
        if caches, let bytes { await keep(id, bytes) }
        return bytes
    }

    /// The reader has its bytes, so a chunk that finds no room fails nothing.
    private func keep(_ id: ChunkID, _ bytes: ByteBuffer) async {
        do throws(HoldfastError) {
            let isAliased = try await keeper.readers.run { () throws(HoldfastError) in
                var known: [UInt64: Bool] = [:]
                return try self.keeper.hasAlias(id, known: &known)
            }
            guard try await cache.takeRoom(for: bytes.readableBytes, isAliased: isAliased) else { return }
            defer { cache.wrote(bytes.readableBytes) }
            try await keeper.keep(fetched: id, bytes, direct: keeper.direct.withLock { $0 })
        } catch {
            fetcher.logger.notice("This node could not cache a chunk.", metadata: ["reason": "\(error.message)"])
        }
    }

    /// The checked bytes of a chunk from some member's disk, without keeping them; nil if none gives them.
    package func obtain(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer? {
        if let bytes = try await keeper.read(id) {
            if await WorkThreads.models.compute({ SHA256.digest(of: bytes) }) == id { return bytes }
            _ = try await keeper.readers.run { () throws(HoldfastError) in try self.keeper.verify(id) }
            await watch.lost(id)
        }
        return await fetcher.borrow(id, patience: ChunkLimits.askWait)
    }

    /// Whether a reader at this node has pinned the chunk.
    package func isPinned(_ id: ChunkID) -> Bool { keeper.pins.contains(id) }

    /// Looks at this disk's copy; a bad one is replaced by a peer's.
    package func doubt(_ id: ChunkID) async { await check(id) }

    /// The path of the chunk's raw file, if it is here. One look at a directory on the calling thread.
    package func localFile(of id: ChunkID) -> String? { ChunkStore.file(of: id, in: keeper.store.path) }
}
