internal import ChunkReplication
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Synchronization

/// The input of `backup.look`: a file that the leader has just read in the directory of a repository.
struct DirectoryLook: Codable, Sendable {
    var path: String
    var object: String
    var content: Base64
}

/// Its answer.
struct DirectorySight: Codable, Sendable {
    /// Nil if the node reads the same bytes, and may write there.
    var trouble: String?
}

// A directory that only some members see is on their own disks, so its backups would be lost with them.
extension BackupService {
    /// Throws if a member answers that it does not see this object of the directory as the leader does.
    ///
    /// - Returns: whether all members have answered.
    @discardableResult
    func requireShared(_ path: String, object: String, in vault: Vault) async throws(HoldfastError) -> Bool {
        let others = node.state.members.everyone.filter { $0 != node.commands.node }
        guard !others.isEmpty, node.state.featureVersion >= FeatureVersion.sixth else { return others.isEmpty }
        guard let content = try await vault.get(object, bytesMax: 4_096) else { return false }
        let asked = DirectoryLook(path: path, object: object, content: Base64(content.readableBytesView))
        let sights = Mutex<[UInt64: DirectorySight]>([:])
        await forEach(others, window: others.count) { [peers] member in
            // A member that is down must not prevent backups. It is asked again when it is back.
            let sight = try? await peers.ask(member, BackupRequests.look, asked, deadline: .now() + .seconds(5))
            sights.withLock { $0[member] = sight }
        }
        let troubles = sights.withLock { $0 }.compactMapValues(\.trouble)
        guard let (member, trouble) = troubles.min(by: { $0.key < $1.key }) else {
            return sights.withLock { $0.count } == others.count
        }
        throw HoldfastError(
            .preconditionFailed,
            "Node \(member) does not share the directory \(path) with node \(node.commands.node), so the backups could "
                + "be lost with one node. \(trouble) Mount the same directory on every node, or use a bucket: holdfast "
                + "backup init s3://BUCKET/PREFIX")
    }

    /// Answers `backup.look`.
    func look(_ asked: DirectoryLook, deadline: NIODeadline) async throws(HoldfastError) -> DirectorySight {
        let look = Task { [looking] in
            await Result.of { () async throws(HoldfastError) -> DirectorySight in
                // A mount that hangs takes only one thread.
                try await looking.take(1)
                defer { looking.give(1) }
                return DirectorySight(trouble: await Self.trouble(with: asked))
            }
        }
        defer { look.cancel() }
        guard let sight = await look.value(until: deadline) else {
            throw HoldfastError(.unavailable, "The directory \(asked.path) does not answer. Check its mount.")
        }
        return try sight.get()
    }

    private static func trouble(with asked: DirectoryLook) async -> String? {
        let store = DirectoryStore(path: asked.path, threads: BackupThreads.normal.work.pool)
        do throws(Refusal) {
            let content = try await store.get(asked.object, bytesMax: 4_096)
            guard content == ByteBuffer(bytes: asked.content.bytes) else { return "It sees other files there." }
            try await store.requireWritable()
            return nil
        } catch {
            return error.message
        }
    }
}
