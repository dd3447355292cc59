internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

extension HoldfastNode {
    /// Reads a snapshot file and checks every byte of it. Changes nothing; blocks on the disk.
    ///
    /// - Throws: `notFound`, or `corrupted` for a file that is damaged, cut off or no snapshot.
    public static func inspectSnapshot(at path: String) throws(HoldfastError) -> SnapshotSummary {
        try HoldfastError.snapshot(file: path) { () throws(SnapshotError) in
            let reader = try SnapshotFileReader(path)
            try reader.verifyFiles()
            let (names, hasBytes) = try reader.chunks()
            var bytes: UInt64 = 0
            var present = 0
            if hasBytes {
                try reader.forEachChunk { _, chunk in
                    bytes += UInt64(chunk.count)
                    present += 1
                }
            }
            return SnapshotSummary(
                reader.manifest, fileBytes: reader.bytes, chunks: names.count, present: present,
                chunkBytes: hasBytes ? bytes : nil)
        }
    }

    /// Makes a data directory of a snapshot file: the one member of a new cluster with everything that the file holds. Others join it as
    /// learners. Blocks on the disk.
    ///
    /// The new cluster has a history of its own from the first moment: a new lineage, a new bootstrap ID and a new
    /// incarnation. So no node of the old cluster takes it for a member, and it can never vote there. It has the open
    /// uploads without their chunks, and no client sessions. `SnapshotSummary.lackingModels` names the versions that
    /// the new cluster cannot deliver, because the file does not contain all their chunks.
    ///
    /// - Parameters:
    ///   - directory: none, or an empty one.
    ///   - id: the node's ID.
    ///   - endpoint: where it will be reached, `HOST:PORT`.
    ///   - cluster: the cluster's name; nil keeps the old one.
    /// - Throws: `alreadyExists` for a directory that is not empty, with nothing touched; `notFound`, `corrupted`, `incompatible` (a state
    ///   of a newer build), `resourceExhausted`.
    public static func restoreSnapshot(
        at path: String, directory: String, id: UInt64, endpoint: String, cluster: String? = nil
    ) throws(HoldfastError) -> SnapshotSummary {
        // First, so that a damaged file touches nothing.
        let summary = try inspectSnapshot(at: path)
        guard summary.featureVersion <= FeatureVersion.known else {
            throw HoldfastError(
                .incompatible,
                "A newer release wrote \(path): it has feature version \(summary.featureVersion), and this "
                    + "program knows \(FeatureVersion.known). Use that release, or a later one.")
        }
        let lineage = Lineage(UInt64.random(in: 1...(.max)), UInt64.random(in: 0...(.max)))
        let request = FormatRequest(
            node: id, cluster: cluster ?? summary.cluster, token: "restored \(lineage.hex)",
            members: [.init(node: id, endpoint: endpoint)], nowMilliseconds: WallClock.milliseconds)
        var lacking: [String] = []
        do {
            _ = try DataDirectory.format(at: directory, request) { layout, identity throws(DirectoryError) in
                do {
                    try NodeKeys.found(layout, as: identity.node)
                    lacking = try fill(layout, identity, from: path, lineage: lineage)
                } catch let error as DirectoryError {
                    throw error
                } catch {
                    throw DirectoryError(.inputOutput, "\(directory) could not be filled from \(path): \(error)")
                }
            }
            try DataDirectory.open(at: directory).seal(Int(summary.featureVersion))
        } catch {
            throw HoldfastError(opening: error, at: directory)
        }
        var restored = summary
        restored.lineage = lineage.hex
        restored.cluster = cluster ?? summary.cluster
        restored.members = [id]
        restored.lackingModels = lacking
        return restored
    }

    /// Writes everything except the identity, which is written when all of this is durable. Returns the versions that
    /// lack chunks.
    private static func fill(
        _ layout: DataLayout, _ identity: NodeIdentity, from path: String, lineage: Lineage
    ) throws -> [String] {
        let reader = try SnapshotFileReader(path)
        let staging = SnapshotStaging(layout)
        try reader.unpack(into: staging)
        var options = RowStoreOptions()
        options.createsIfMissing = false
        let staged = try staging.assemble(reader.manifest, options: options)
        var batch = WriteBatch()
        NewLineage.begin(lineage, member: identity.node, leaps: true, into: &batch)
        try staged.rows.write(batch)
        try staged.rows.flush()
        let chunks = try ChunkStore(path: layout.chunks, quarantine: layout.quarantine)
        try reader.forEachChunk { id, bytes throws(SnapshotError) in
            do throws(ChunkError) {
                // Checked when it was read.
                _ = try chunks.write(id, bytes, isVerified: true)
            } catch {
                throw SnapshotError(error.cause == .noSpace ? .noSpace : .inputOutput, error.message)
            }
        }
        let lacking = try ModelReader.lacking(
            at: ReadPoint(reader.manifest.head.state), rows: staged.rows, holds: chunks.contains)
        try staged.putInForce()
        // The rows hold entries of that term: the log must not know an older one, and begins behind them at the first start.
        let state = reader.manifest.head.state
        try LogStore.format(
            directory: layout.log, identity: identity.incarnation.low, hardState: HardState(term: state.term))
        return lacking
    }
}
