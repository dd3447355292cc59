internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// Chunks that come from another site.
extension NodeChunks {
    /// Brings these chunks here: what another member has from there, and only the rest from elsewhere, once, as `LinkChunk`s. No row needs to
    /// name them: a pin keeps them. Each is tried until the disk is full; throws why one of them cannot be had.
    func gather(
        _ ids: [ChunkID], isEarly: Bool, at node: NodeServices,
        from elsewhere: @escaping @Sendable (ChunkID) async throws(HoldfastError) -> ByteBuffer
    ) async throws(HoldfastError) {
        let missing = try await lacking(ids)
        guard !missing.isEmpty else { return }
        _ = try await fetcher.ensure(missing, from: [])
        var copy = keeper.fetching { [keeper] (id) throws(HoldfastError) in
            let pacer = node.pacer
            try await node.answering { () throws(Refusal) in
                try await pacer.turn(of: ChunkLimits.chunkBytesMax, at: node)
            }
            let answer = await Result.of { () async throws(HoldfastError) in try await elsewhere(id) }
            pacer.giveBack(ChunkLimits.chunkBytesMax - ((try? answer.get().readableBytes) ?? 0))
            let sent = try answer.get()
            let bytes = try await keeper.readers.run { () throws(HoldfastError) in try LinkChunk.decode(sent) }
            keeper.counters.count { figures in
                figures.siteChunks += 1
                if isEarly { figures.siteEarlyChunks += 1 }
                figures.siteBytes += UInt64(bytes.readableBytes)
                figures.siteWireBytes += UInt64(sent.readableBytes)
            }
            return bytes
        }
        let failure = Mutex<HoldfastError?>(nil)
        copy.failed = { (_, error) throws(HoldfastError) in
            if error.code == .resourceExhausted { throw error }
            failure.withLock { $0 = error }
        }
        try await copy.copy(lacking(missing))
        if let error = failure.withLock({ $0 }) { throw error }
    }

    /// Those that are not here, each once, in their order.
    private func lacking(_ ids: [ChunkID]) async throws(HoldfastError) -> [ChunkID] {
        try await keeper.readers.run { [keeper] () throws(HoldfastError) in
            var seen: Set<ChunkID> = []
            var lacking: [ChunkID] = []
            for id in ids where seen.insert(id).inserted {
                if try !keeper.holds(id) { lacking.append(id) }
            }
            return lacking
        }
    }

    /// Receipts of a quorum for all chunks of an upload; the other members fetch what they lack from those who have it.
    func receipts(
        for upload: UploadID, count: UInt64, deadline: NIODeadline
    ) async throws(HoldfastError) -> [Publication.Receipt] {
        try await publisher.collector.collect(upload, count: count, deadline: deadline).map(\.logged)
    }
}
