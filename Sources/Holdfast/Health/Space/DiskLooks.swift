internal import ChunkReplication
internal import NIOCore
internal import RaftCore
internal import ReplicaCore

/// Asks members to look for their chunk files now. The leader does this before a member leaves the cluster. The
/// members' earlier reports do not suffice, because files may have disappeared since. An evicted version counts only
/// if the member can read the bucket.
struct DiskLooks: Sendable {
    let node: NodeID
    let chunks: NodeChunks
    let peers: Peers
    let evicted: EvictedVersions
    let lastCopies: LastCopies

    /// The oldest look, in milliseconds, that an answer may be based on, whatever the question allows.
    private static let ageMax: UInt64 = 600_000

    /// Answers another member: up to which revision this node has everything that was published. The look behind the
    /// answer is no older than the question allows.
    func answer(_ ageMilliseconds: UInt64) async throws(HoldfastError) -> UInt64 {
        try await ownThrough(since: .now() - .milliseconds(Int64(min(ageMilliseconds, Self.ageMax))))
    }

    /// Asks one member.
    func through(at member: NodeID, since: NIODeadline, deadline: NIODeadline) async throws(HoldfastError) -> UInt64 {
        if member == node { return try await ownThrough(since: since) }
        let age = UInt64(max((NIODeadline.now() - since).nanoseconds, 0) / 1_000_000)
        return try await peers.ask(member, NodeRequests.look, DiskLook(ageMilliseconds: age), deadline: deadline)
            .through
    }

    /// Up to which revision a quorum has every chunk now, as its members' disks show. Waits only until a quorum confirms `wanted`.
    func quorumThrough(atLeast wanted: UInt64, members: Members, deadline: NIODeadline) async -> UInt64 {
        let since = NIODeadline.now()
        let nodes = members.everyone
        let (answers, answer) = AsyncStream<Completeness?>.makeStream()
        for node in nodes {
            Task {
                let through = try? await self.through(at: node, since: since, deadline: deadline)
                answer.yield(through.map { Completeness(node: node, incarnation: .zero, through: $0) })
            }
        }
        var confirmed: [Completeness] = []
        var left = nodes.count
        for await next in answers {
            if let next { confirmed.append(next) }
            left -= 1
            if left == 0 || HeldVersions.through(confirmed, members: members) >= wanted { break }
        }
        return HeldVersions.through(confirmed, members: members)
    }

    private func ownThrough(since: NIODeadline) async throws(HoldfastError) -> UInt64 {
        let survey = try await chunks.look(since: since)
        let served = try await evicted.servedThrough(since: since)
        return chunks.isQuarantined ? 0 : min(survey.through, served)
    }
}
