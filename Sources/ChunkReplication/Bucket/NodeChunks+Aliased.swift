package import HoldfastBase
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

extension NodeChunks {
    /// Fetches the versions with an alias, the newest first, until the cache is full. It skips chunks that are lost.
    ///
    /// - Parameter readsBucket: false if this node lacks the key. Then it asks only the members.
    package func cacheAliased(readsBucket: Bool) async throws(HoldfastError) {
        if cache.bytes == nil { try await cache.look() }
        let hasRoom = Mutex(true)
        let window = fetcher.bucketWindow
        for (record, _) in try await keeper.allKept().kept.reversed() where hasRoom.withLock({ $0 }) {
            let chunks = try await keeper.readers.run { [keeper] () throws(HoldfastError) in
                try keeper.rows { rows in
                    try ModelReader.hasAlias(record.upload, number: record.uploadNumber, rows: rows)
                        ? ModelReader.chunks(of: record, rows: rows) : []
                }
            }
            var rest = chunks.makeIterator()
            try await window.run(
                next: { hasRoom.withLock { $0 } ? rest.next() : nil }, bytes: { await length(of: $0) }
            ) { [self] id in
                let begun = NIODeadline.now()
                guard let bytes = try await absentBytes(of: id, readsBucket: readsBucket) else { return }
                guard try await cache.takeRoom(for: bytes.readableBytes) else { return hasRoom.withLock { $0 = false } }
                defer { cache.wrote(bytes.readableBytes) }
                try await keeper.keep(fetched: id, bytes, direct: keeper.direct.withLock { $0 })
                window.moved(bytes.readableBytes, since: begun)
            }
        }
    }

    /// Nil if this disk has the chunk, or nobody does.
    private func absentBytes(of id: ChunkID, readsBucket: Bool) async throws(HoldfastError) -> ByteBuffer? {
        if try await keeper.readers.run({ () throws(HoldfastError) in try self.keeper.holds(id) }) { return nil }
        if let bytes = await fetcher.borrow(id, patience: ChunkLimits.askWait) { return bytes }
        do throws(HoldfastError) {
            return readsBucket ? try await fetcher.bucket.read(id) : nil
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }
}
