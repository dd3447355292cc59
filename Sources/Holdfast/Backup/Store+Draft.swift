internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

extension Store {
    /// Fetches the cluster's rows into a directory, for a backup that this process writes. What an interrupted call has
    /// left in the directory is used again.
    func draft(
        _ options: BackupOptions, _ consistency: ReadConsistency, in directory: String,
        after earlier: Catalog? = nil
    ) async throws(HoldfastError) -> BackupDraft {
        let report: MemberSettings
        do throws(HoldfastError) {
            report = try await router.call(BackupRequests.nodes, Nothing(), deadline: deadline)
        } catch {
            guard error.code == .permissionDenied else { throw error }
            throw HoldfastError(
                .permissionDenied, "This token may not save a backup. Use a token with the role backup.")
        }
        // This names the newest acknowledged revision, and brings the requests that follow to a node that has it.
        let acknowledged = try await list(.prefix(""), limit: 1, consistency: consistency).revision
        let status = try await status()
        let (threads, staging) = (WorkThreads(count: 1), SnapshotStaging(DataLayout(directory)))
        let fetch = SnapshotFetch(
            plane: RoutedSnapshots(router: router), staging: staging, threads: threads, options: RowStoreOptions(),
            cluster: status.cluster, lineage: { Lineage(hex: status.lineage) }, seal: { _ in },
            counters: SnapshotCounters(), logger: router.logger)
        let state: SnapshotManifest
        do throws(HoldfastError) {
            state = try await fetch.gather(.atLeast(status.nodes.map(\.commit).max() ?? 0)) { $0 }
            await threads.stop()
        } catch {
            await threads.stop()
            throw error
        }
        guard state.head.state.revision >= acknowledged else {
            throw HoldfastError(.unavailable, "The node that answers now lacks the newest writes. Try again.")
        }
        var draft: BackupDraft
        do throws(HoldfastError) {
            draft = try await BackupThreads.normal.run {
                try staging.view(state) { rows in
                    var draft = try BackupDraft(
                        state, rows: rows, path: staging.path, time: report.time, options: options,
                        source: chunkSource, threads: .normal)
                    if let earlier { try draft.compare(with: earlier, rows: rows) }
                    return draft
                }
            }
        } catch {
            guard error.code == .corrupted else { throw error }
            throw HoldfastError(
                .corrupted,
                "A node has sent a damaged database. \(error.message) Repair the node first: holdfast cluster scrub")
        }
        draft.nodes = report.nodes
        if consistency != .linearizable { draft.manifest.time = draft.manifest.lastWrite }
        return draft
    }
}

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
