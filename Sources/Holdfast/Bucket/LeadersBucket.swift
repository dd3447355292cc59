internal import ChunkReplication
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore

/// The bucket as `BucketKeeper` uses it: the bytes of chunks come from the members' disks.
struct LeadersBucket: OpenBucket {
    typealias Refusal = ReplicaCore.Refusal

    let bucket: ChunkBucket
    let node: NodeServices
    /// Hears of objects that cannot be read. Nil for a place that the cluster does not use yet.
    var link: BucketLink?

    var serverMilliseconds: UInt64? {
        (bucket.vault.store as? S3Store)?.serverSeconds.map { UInt64(clamping: $0) &* 1_000 }
    }

    func name(of object: BucketObject) -> String { bucket.name(of: object) }
    func name(of claim: BucketClaim) -> String { bucket.name(of: claim) }
    func keyedHash(_ bytes: [UInt8]) -> UInt64 { bucket.keyedHash(bytes) }
    func tag(inName name: String) -> UInt64 { bucket.tag(inName: name) }

    func claims() async throws(Refusal) -> [BucketClaim] { try await node.refusing(bucket.claims) }

    func put(_ claim: BucketClaim) async throws(Refusal) {
        try await node.refusing { () throws(HoldfastError) in try await bucket.put(claim) }
    }

    func store(_ object: BucketObject, from source: BucketObject?) async throws(Refusal) -> BucketRow? {
        try await node.refusing { () throws(HoldfastError) in
            if let source { return try await bucket.store(try await bucket.read(source), as: object) }
            guard let bytes = try await node.chunks.obtain(object.chunk) else { return nil }
            let begun = NIODeadline.now()
            let row = try await bucket.store(bytes, as: object)
            link?.writes.moved(bytes.readableBytes, since: begun)
            return row
        }
    }

    func window(for chunks: [ChunkID]) async -> Int? {
        // The longest ones might all be under way together.
        let lengths = await node.chunks.keeper.lengths(of: chunks).map { $0 ?? .max }
        return link?.writes.width(for: lengths.sorted(by: >))
    }

    func row(of object: BucketObject) async throws(Refusal) -> BucketRow? {
        do throws(Refusal) {
            return try await node.refusing { () throws(HoldfastError) in try await bucket.row(of: object) }
        } catch {
            if error.code == .notFound { return nil }
            link?.noteFailure(of: object.chunk)
            throw error
        }
    }

    func isReadable(_ row: BucketRow) async throws(Refusal) -> Bool {
        do throws(Refusal) {
            return try await node.refusing { () throws(HoldfastError) in try await bucket.isReadable(row) }
        } catch {
            link?.noteFailure(of: row.object.chunk)
            throw error
        }
    }

    func list(of chunk: ChunkID) async throws(Refusal) -> [ListedObject] {
        try await node.refusing { () throws(HoldfastError) in try await bucket.list(of: chunk) }
    }

    func list(_ part: BucketPart?) async throws(Refusal) -> [ListedObject] {
        do throws(Refusal) {
            let objects = try await node.refusing { () throws(HoldfastError) in try await bucket.list(part) }
            link?.noteListing(failure: nil)
            return objects
        } catch {
            link?.noteListing(failure: error.message)
            throw error
        }
    }

    func delete(_ names: [String]) async throws(Refusal) {
        try await node.refusing { () throws(HoldfastError) in try await bucket.vault.delete(names) }
    }

    func names(below prefix: String) async throws(Refusal) -> [String] {
        try await node.refusing { () throws(HoldfastError) in try await bucket.vault.list(prefix).map(\.name) }
    }

    func document(at name: String) async throws(Refusal) -> [UInt8]? {
        try await node.refusing { () throws(HoldfastError) in try await bucket.document(at: name) }
    }

    /// Stops retrying when this node stops leading. A retry could restore a record that the next leader has erased.
    func put(_ document: [UInt8], at name: String) async throws(Refusal) {
        guard let term = node.ledTerm else { throw .notLeader }
        let result = await withTaskGroup(of: Result<Void, HoldfastError>?.self) { group in
            group.addTask {
                await Result.of { () throws(HoldfastError) in try await bucket.put(document, at: name) }
            }
            group.addTask {
                while await node.sleeps(.milliseconds(100)), node.ledTerm == term {}
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
        guard let result else { throw .notLeader }
        try await node.refusing { () throws(HoldfastError) in try result.get() }
    }
}
