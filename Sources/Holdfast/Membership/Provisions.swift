internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// Fetches what a complete member has beside the log and the chunks that are only on disks: every secret, and at a new
/// node the versions with an alias. The member that it replaces may have had the last copy of these.
struct Provisions: Sendable {
    let parts: NodeParts
    let s3: S3Secrets

    /// Whether the bucket's rows alone would make a node without a vote complete.
    private var fillsCache: Bool {
        let now = parts.state.now
        return now.bucket != nil && now.members.learners.contains(parts.identity.node)
    }

    /// Sets `NodeParts.hasProvisions`, once after each start.
    func run() async {
        repeat {
            let now = parts.state.now
            guard now.standing == .confirmed, now.members.contains(parts.identity.node) else { continue }
            do throws(HoldfastError) {
                try await gatherSecrets()
                if fillsCache, let bucket = now.bucket {
                    // The chunks that the bucket lacks get their room first.
                    guard parts.hasCaughtUp.load(ordering: .relaxed) else { continue }
                    try await parts.chunks.cacheAliased(readsBucket: try await parts.bucket.link.opened(bucket) != nil)
                }
                return parts.hasProvisions.store(true, ordering: .relaxed)
            } catch {
                parts.services.log(.notice, "This node is not complete yet.", ["reason": error.message])
                guard await parts.services.sleeps(.seconds(2)) else { return }
            }
        } while await parts.services.sleeps(.milliseconds(20))
    }

    /// Throws unless the node has all of it now. The leader asks before it changes the members.
    func require() async throws(HoldfastError) {
        // A new node may have the whole log, but not have applied the entries that name the secrets.
        if !parts.state.now.members.voters.contains(parts.identity.node) {
            try await parts.replica.barrier(deadline: .now() + .seconds(1))
        }
        try await gatherSecrets()
        guard fillsCache, !parts.hasProvisions.load(ordering: .relaxed) else { return }
        throw HoldfastError(.unavailable, "This node is still fetching the versions that have an alias.")
    }

    private func gatherSecrets() async throws(HoldfastError) {
        try await parts.backups.secrets.gather()
        try await s3.gather()
    }
}
