internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage

/// A copy of this node that is tried out as a primary and thrown away: in place, on second names of the same files.
///
/// Invariants:
/// 1. Nothing of the node itself changes: the fork has a directory, a log, an identity and a lineage of its own, and belongs to no pair of
///    sites. It knows no other node's address, so nobody hears of it.
/// 2. The directory is gone when `run` returns, whatever came of it; what a crash leaves is removed at the next start.
struct SiteFork: Sendable {
    private let directory: DataDirectory
    private let rows: RowStore
    private let chunks: NodeChunks
    private let logger: Logger

    /// Revisions whose rows the fork hashes again: the newest ones. `site verify` does all of them.
    private static let revisionsChecked: UInt64 = 4_096

    /// Of why it failed, in replicated rows.
    private static let failureCharactersMax = 1_000

    init(directory: DataDirectory, rows: RowStore, chunks: NodeChunks, logger: Logger) {
        self.directory = directory
        self.rows = rows
        self.chunks = chunks
        self.logger = logger
    }

    private var path: String { directory.layout.drill }

    /// Removes what a crash left. Keeps (2).
    func sweep() async throws(HoldfastError) {
        try await chunks.keeper.readers.run { [directory, path] () throws(HoldfastError) in
            do throws(DirectoryError) {
                try directory.removeFork(at: path)
            } catch {
                throw HoldfastError(.unavailable, "The files of an old drill cannot be removed: \(error)")
            }
        }
    }

    /// Tries it out. What fails is in the result.
    ///
    /// - Parameter hash: the chain hash after a revision, as this node has it.
    func run(
        chunks sample: UInt64, hash: @Sendable (UInt64) async throws(HoldfastError) -> Digest
    ) async -> SiteDrill {
        var result = SiteDrill(
            begun: WallClock.milliseconds, milliseconds: 0, node: directory.identity.node, revision: 0, failure: "",
            chunks: 0)
        let begun = NIODeadline.now()
        do throws(HoldfastError) {
            try await sweep()
            try await tryOut(sample, hash, &result)
        } catch {
            result.failure = String(error.message.prefix(Self.failureCharactersMax))
        }
        result.milliseconds = UInt64(max((NIODeadline.now() - begun).nanoseconds, 0) / 1_000_000)
        do throws(HoldfastError) {
            try await sweep()
        } catch {
            logger.error(
                "A drill could not remove its directory.", metadata: ["path": "\(path)", "error": "\(error.message)"])
        }
        return result
    }

    private func tryOut(
        _ sample: UInt64, _ hash: @Sendable (UInt64) async throws(HoldfastError) -> Digest, _ result: inout SiteDrill
    ) async throws(HoldfastError) {
        let lineage = Lineage(UInt64.random(in: 1...(.max)), UInt64.random(in: 0...(.max)))
        // A chunk that left between the copy of the rows and that of the files would be in neither.
        let state = try await chunks.cache.keepingAll { () throws(HoldfastError) in
            try await chunks.keeper.readers.run {
                [directory, rows, path, chunks] () throws(HoldfastError) -> AppliedState in
                do throws(DirectoryError) {
                    let state = try directory.fork(
                        to: path, rows: rows, chunks: chunks.keeper.store, lineage: lineage,
                        nowMilliseconds: WallClock.milliseconds)
                    try NodeKeys.found(DataLayout(path), as: directory.identity.node)
                    return state
                } catch {
                    throw HoldfastError(opening: error, at: path)
                }
            }
        }
        // The fork reads evicted chunks from the bucket. It does not own it, so it changes nothing there.
        if let secrets = chunks.keeper.commands.bucket?.secrets.hex {
            try await BackupThreads.normal.run { [directory, path] in
                let own = try SecretsFile.read(directory.layout.backupSecrets).filter { $0.key == secrets }
                try PrivateFile.replace(DataLayout(path).backupSecrets) { Array(buffer: try JSONForm.encode(own)) }
            }
        }
        result.revision = state.revision
        try await HoldfastNode.tryOut(path) { (node) throws(HoldfastError) in
            try await look(at: node, state, lineage, hash)
            result.chunks = try await readModels(of: node, sample)
            let written = try await node.store.tryWriting()
            guard written == state.revision + 1 else {
                throw HoldfastError(
                    .corrupted, "The copy gave its first write revision \(written), after revision \(state.revision).")
            }
        }
    }

    /// Whether the fork is what this node is, and nothing that anybody could take for it.
    private func look(
        at node: HoldfastNode, _ state: AppliedState, _ lineage: Lineage,
        _ hash: @Sendable (UInt64) async throws(HoldfastError) -> Digest
    ) async throws(HoldfastError) {
        let status = try await node.store.status()
        let site = try await node.store.siteStatus()
        guard status.lineage == lineage.hex, site.role == .alone else {
            throw HoldfastError(
                .corrupted, "The copy is not a cluster of its own (role \(site.role.rawValue), ID \(status.lineage)).")
        }
        guard let own = status.nodes.first, own.revision == state.revision, own.feedHash == state.feedHash.hex else {
            throw HoldfastError(
                .corrupted, "The copy has other data than the node that it was made from.")
        }
        let expected = try await hash(state.revision)
        guard state.revision == 0 || expected == state.feedHash else {
            throw HoldfastError(.corrupted, "The copy has another history than the node at revision \(state.revision).")
        }
        guard let copy = node.chunks else { return }
        let verifier = SiteVerifier(chunks: copy)
        var next = state.revision > Self.revisionsChecked ? state.revision - Self.revisionsChecked + 1 : 1
        while next <= state.revision {
            let page = try await verifier.rows(next, through: state.revision)
            if let wrong = page.wrong {
                throw HoldfastError(.corrupted, "Revision \(wrong) is damaged: \(page.reason).")
            }
            next = page.next
        }
    }

    /// Verifies a sample of all chunks, and loads the newest version; answers how many chunks.
    private func readModels(of node: HoldfastNode, _ sample: UInt64) async throws(HoldfastError) -> UInt64 {
        guard let copy = node.chunks else { return 0 }
        let verifier = SiteVerifier(chunks: copy)
        let all = try await verifier.standing().chunks
        let stride = max(all / max(sample, 1), 1)
        var place: SiteVerifier.ChunkPlace? = SiteVerifier.ChunkPlace(ordinal: UInt64.random(in: 0..<stride))
        var checked: UInt64 = 0
        while let from = place, all > 0 {
            let page = try await verifier.chunks(from: from, stride: stride)
            if let bad = page.bad.first {
                throw HoldfastError(
                    .corrupted,
                    "A part of a model is missing or damaged (chunk \(bad.hex.prefix(12))). Repair it "
                        + "with: holdfast cluster scrub")
            }
            checked += page.checked
            place = page.next
        }
        if let newest = try await node.store.models().max(by: { $0.revision < $1.revision }) {
            try await node.store.tryLoading(newest)
        }
        return checked
    }
}
