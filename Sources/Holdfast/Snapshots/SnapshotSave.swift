internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

/// The cluster behind a store as a source of state snapshots: one node gives all parts, the one that made the checkpoint.
private struct RoutedSnapshots: SnapshotPlane {
    let router: Router

    /// The router knows the nodes; to the fetch they are one.
    var sources: [NodeID] { [1] }

    func manifest(
        atLeast index: LogIndex, from node: NodeID, deadline: NIODeadline
    ) async throws(HoldfastError) -> SnapshotManifest {
        let answer = try await router.call(
            NodeRequests.snapshot, LogPlace(index: index), deadline: deadline, attempt: SnapshotLimits.makeWait)
        return try SnapshotManifest.decode(answer.manifest.bytes)
    }

    func part(_ part: SnapshotPart, from node: NodeID, deadline: NIODeadline) async throws(HoldfastError) -> ByteBuffer
    {
        var body = ByteBuffer()
        part.encode(into: &body)
        return try await router.send(
            .snapshotPart, body, to: .any, deadline: deadline, attempt: SnapshotLimits.partWait)
    }
}

extension Store {
    /// Saves the present state into one file: every key with its history, and the models with their bytes. The file
    /// contains everything that was acknowledged before the call.
    ///
    /// If no member has a chunk, the save goes on. `SnapshotSummary.lackingModels` names the versions that need the
    /// chunk.
    ///
    /// The file gets its name once it is whole and durable. An interrupted save goes on where it stopped, as long as the node keeps what
    /// it was reading: its parts lie in `PATH.partial` meanwhile.
    ///
    /// - Parameters:
    ///   - withChunks: false leaves the models' bytes out. They are most of the file. A cluster restored from such a file
    ///     has no bytes of any model.
    ///   - consistency: `.stale` saves what one node has, also at a standby or without a quorum. The file may then lack
    ///     the newest writes.
    ///   - progress: hears how many of the models' chunks are saved.
    /// - Throws: `alreadyExists` if there is a file at `path`; `unavailable` where no node can be reached, `corrupted` if what came is not
    ///   what the node named. If the file cannot be written, the error has the detail `file`.
    public func saveSnapshot(
        to path: String, withChunks: Bool = true, consistency: ReadConsistency = .linearizable,
        progress: (@Sendable (_ chunks: Int, _ of: Int) -> Void)? = nil
    ) async throws(HoldfastError) -> SnapshotSummary {
        guard !SnapshotFile.exists(path) else {
            throw HoldfastError(.alreadyExists, "The file \(path) exists already. Choose another name.")
        }
        // This names the newest acknowledged revision, and brings the requests that follow to a node that has it.
        let acknowledged: Revision
        do throws(HoldfastError) {
            acknowledged = try await list(.prefix(""), limit: 1, consistency: consistency).revision
        } catch {
            guard error.code == .permissionDenied else { throw error }
            throw HoldfastError(
                .permissionDenied, "This token may not save a backup. Use a token with the role backup.")
        }
        let status = try await status()
        let index = status.nodes.map(\.commit).max() ?? 0
        try HoldfastError.snapshot(file: path) { () throws(SnapshotError) in try SnapshotFile.makeParts(of: path) }
        let threads = ChunkThreads(count: 1)
        let staging = SnapshotStaging(SnapshotFile.parts(of: path))
        let fetch = SnapshotFetch(
            plane: RoutedSnapshots(router: router), staging: staging, threads: threads, options: RowStoreOptions(),
            cluster: status.cluster, lineage: { Lineage(hex: status.lineage) }, seal: { _ in },
            counters: SnapshotCounters(), logger: router.logger)
        let result: Result<SnapshotSummary, HoldfastError>
        do throws(HoldfastError) {
            result = .success(
                try await fetch.gather(.atLeast(index)) { manifest throws(HoldfastError) in
                    guard manifest.head.state.revision >= acknowledged else {
                        throw HoldfastError(
                            .unavailable, "The node that answers now lacks the newest writes. Try again.")
                    }
                    return try await save(manifest, staging, threads, to: path, withChunks: withChunks, progress)
                })
        } catch {
            result = .failure(error)
        }
        await threads.stop()
        return try result.get()
    }

    private func save(
        _ manifest: SnapshotManifest, _ staging: SnapshotStaging, _ threads: ChunkThreads, to path: String,
        withChunks: Bool, _ progress: (@Sendable (Int, Int) -> Void)?
    ) async throws(HoldfastError) -> SnapshotSummary {
        // The list is read before anything is written: it is checked by opening the files as rows.
        let chunks = try await threads.run { () throws(HoldfastError) in
            try HoldfastError.snapshot(file: path) { () throws(SnapshotError) in try staging.chunks(of: manifest) }
        }
        var bytes: UInt64 = 0
        let writer = try HoldfastError.snapshot(file: path) { () throws(SnapshotError) in
            let writer = try SnapshotFileWriter(path, manifest, from: staging)
            try writer.add(chunks: chunks, bytes: withChunks)
            return writer
        }
        var missing: Set<ChunkID> = []
        for (done, id) in (withChunks ? chunks : []).enumerated() {
            progress?(done, chunks.count)
            let chunk: ByteBuffer
            do throws(HoldfastError) {
                chunk = try await chunkSource.readChunk(id)
            } catch {
                // No member has this chunk. The backup is all the more important for everything else.
                guard ChunkFault.isGone(error) else { throw error }
                missing.insert(id)
                try HoldfastError.snapshot(file: path) { () throws(SnapshotError) in try writer.addMissing() }
                continue
            }
            guard chunk.withUnsafeReadableBytes({ SHA256.digest(of: $0) }) == id else {
                await chunkSource.doubt(id)
                throw HoldfastError(.corrupted, "A part of a model arrived damaged (chunk \(id)). Try again.")
            }
            bytes += UInt64(chunk.readableBytes)
            try HoldfastError.snapshot(file: path) { () throws(SnapshotError) in
                try chunk.withUnsafeReadableBytes { (buffer) throws(SnapshotError) in try writer.add(chunk: buffer) }
            }
        }
        let absent = missing
        return try HoldfastError.snapshot(file: path) { () throws(SnapshotError) -> SnapshotSummary in
            let lacking = absent.isEmpty ? [] : try staging.versions(of: manifest, lacking: absent)
            let size = try writer.finish()
            try SnapshotFile.removeParts(of: path)
            var summary = SnapshotSummary(
                manifest, fileBytes: size, chunks: chunks.count, present: withChunks ? chunks.count - absent.count : 0,
                chunkBytes: withChunks ? bytes : nil)
            summary.lackingModels = lacking
            return summary
        }
    }
}

extension HoldfastError {
    /// Runs work on a state snapshot and says its failure in the words of the public interface.
    ///
    /// - Parameter file: the caller's own file, if the work is on that.
    static func snapshot<Value>(
        file: String? = nil, _ body: () throws(SnapshotError) -> Value
    ) throws(HoldfastError) -> Value {
        do throws(SnapshotError) {
            return try body()
        } catch {
            var failure = HoldfastError(error)
            failure.details["file"] = file
            throw failure
        }
    }
}
