internal import NIOCore
internal import ReplicaCore

/// The chunks of one version in a backup.
private struct BackupChunks: ChunkSource {
    let restoration: Restoration
    let objects: [ChunkID: String]

    func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        guard let object = objects[id] else {
            throw HoldfastError(.notFound, "The backup does not name the chunk \(id.hex).")
        }
        return try await restoration.reader.read(object, bytesMax: BackupLimits.chunkBytesMax)
    }

    func length(of id: ChunkID) async -> Int? { objects[id].flatMap { restoration.reader.storedBytes(of: $0) } }

    func localFile(of id: ChunkID) -> String? { nil }
}

extension Restoration {
    /// The version that a reference means in the backup, ready for an import that may bring a deleted version back.
    func version(_ reference: ModelReference, in contents: BackupContents) async throws(HoldfastError) -> (
        saved: BackupContents.Version, incoming: IncomingVersion
    ) {
        guard let saved = contents.version(reference), let list = saved.list else {
            let id = plan.base.id
            throw HoldfastError(
                .notFound, "Backup \(id) does not have \(reference). See what it has with: holdfast backup show \(id)")
        }
        // A backup of an earlier release does not say when a version was published.
        var version = ModelVersion(
            name: saved.name, version: saved.version, root: saved.root.hex, revision: saved.order, bytes: saved.bytes,
            files: Int(clamping: saved.files), chunks: Int(clamping: saved.chunks),
            publishedMilliseconds: saved.time ?? plan.base.lastWrite)
        (version.message, version.labels) = (saved.notes.message, saved.notes.labels)
        version.recordedOrigin = saved.knownOrigin
        let objects = Dictionary(try await reader.chunks(in: list).map { ($0.hash, $0.name) }) { $1 }
        var incoming = IncomingVersion(version, from: BackupChunks(restoration: self, objects: objects))
        (incoming.revives, incoming.progress) = (true, progress)
        return (saved, incoming)
    }
}

extension RestorePoint {
    /// A backup with this version: the newest one, unless its ID is given.
    init(having model: ModelReference, backup: String? = nil) {
        self.init(backup: backup)
        (isBackupAlone, self.model) = (true, model.description)
    }
}
