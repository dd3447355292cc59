internal import Glibc
internal import RaftCore
internal import ReplicaCore
internal import Storage

/// Inspects and restores a snapshot file of the early release. Both block on the disk, and return nil for other files.
enum SnapshotUpgrade {
    private typealias File = EarlySnapshot<SHA256>

    /// Checks every byte.
    static func inspect(_ path: String) throws(HoldfastError) -> SnapshotSummary? {
        do {
            return try checked(path)?.summary
        } catch {
            throw Upgrade.failure(error, at: path)
        }
    }

    /// Makes the directory of the only member of a new cluster. A damaged file touches nothing.
    static func restore(
        _ path: String, into target: String, node: UInt64, endpoint: String, cluster: String?, secret: FoundingSecret?
    ) throws(HoldfastError) -> SnapshotSummary? {
        do {
            guard case (let file, var summary)? = try checked(path) else { return nil }
            let lineage = try Identifier.random()
            let request = FormatRequest(
                node: node, cluster: cluster ?? file.cluster, token: "restored \(lineage.hex)",
                members: [.init(node: node, endpoint: endpoint)], nowMilliseconds: WallClock.milliseconds)
            try request.validate()
            let directory = try RestoreDirectory(at: target)
            summary.lackingModels = try fill(directory, from: file, lineage: lineage, node: node)
            try directory.format(request, rows: directory.work.rows) { layout, identity in
                try NodeKeys.found(layout, as: node, restoredWith: secret)
                // The rows hold entries of that term, so the log must not know an older one.
                try LogStore.format(
                    directory: layout.log, identity: identity.incarnation.low,
                    hardState: HardState(term: file.head.state.term))
            }
            try DataDirectory.open(at: target).seal(Int(FeatureVersion.fourth))
            (summary.lineage, summary.cluster, summary.members) = (lineage.hex, request.cluster, [node])
            return summary
        } catch {
            throw Upgrade.failure(error, at: path)
        }
    }

    /// Returns the versions that lack chunks.
    private static func fill(_ directory: RestoreDirectory, from file: File, lineage: Lineage, node: UInt64) throws
        -> [String]
    {
        let old = directory.work.staging
        try FileTree.makeDirectories(old)
        try file.forEachPiece { name, offset, piece in
            try OpenFile(old + "/" + name, O_WRONLY | O_CREAT).write(piece, at: Int(offset))
        }
        let rows = try Upgrade.convert(old, into: directory.work.rows)
        var batch = WriteBatch()
        try NewLineage.begin(lineage, member: node, leaps: true, rows: rows, into: &batch)
        try rows.write(batch)
        try rows.flush()
        try file.forEachChunk { id, chunk in
            _ = try chunk.withUnsafeBytes { try directory.chunks.write(id, $0, isVerified: true) }
        }
        return try ModelReader.lacking(
            at: ReadPoint(AppliedState(loading: rows)), rows: rows, holds: directory.chunks.contains)
    }

    private static func checked(_ path: String) throws -> (file: File, summary: SnapshotSummary)? {
        // The reader of today's files says what is wrong with a path that is no readable file.
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, access(path, R_OK) == 0 else { return nil }
        let opened = try OpenFile(path, O_RDONLY)
        let size = UInt64(status.st_size)
        guard let file = try File(bytes: size, read: { try opened.bytes(at: Int($0), count: $1) }) else { return nil }
        var chunkBytes: UInt64 = 0
        try file.forEachPiece { _, _, _ in }
        try file.forEachChunk { chunkBytes += UInt64($1.count) }
        let files = file.files.map { SnapshotManifest.File(name: $0.name, bytes: $0.bytes, digest: $0.digest) }
        let summary = SnapshotSummary(
            SnapshotManifest(cluster: file.cluster, head: file.head, files: files), fileBytes: size,
            chunks: file.chunks.count, present: file.hasChunks ? file.chunks.count : 0,
            chunkBytes: file.hasChunks ? chunkBytes : nil)
        return (file, summary)
    }
}
