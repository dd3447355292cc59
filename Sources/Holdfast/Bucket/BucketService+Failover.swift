internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// A standby lists its bucket before it takes over, because the other site may have the last copy of a lost object.
extension BucketService {
    /// A listing outlasts the command that has begun it, so that a repeated command need not begin again.
    struct Listing {
        var task: Task<Bool, Never>
        /// Until when a command may take its result.
        var end: NIODeadline
    }

    /// Returns whether a listing has succeeded. For a large bucket, five seconds without a failure count as a success,
    /// because a failover cannot wait longer.
    ///
    /// - Throws: `unavailable` if the listing is still under way at the deadline. The next call waits for the same one.
    func isListed(by deadline: NIODeadline) async throws(HoldfastError) -> Bool {
        guard let record = node.state.bucket else { return true }
        let task = state.withLock { state in
            if let known = state.listing, .now() < known.end { return known.task }
            let task = Task { await self.list(record) }
            state.listing = Listing(task: task, end: .distantFuture)
            return task
        }
        if record.objects >= ChunkLimits.fewObjects {
            return await task.value(until: min(deadline, .now() + .seconds(5))) ?? true
        }
        if let result = await task.value(until: deadline) { return result }
        throw HoldfastError(
            .unavailable,
            "The standby is still listing its bucket. Repeat the command, or give it a longer --timeout.")
    }

    /// A command has had its answer, so the next one needs a new listing unless this one is still under way.
    func forgetListing() { state.withLock { if $0.listing?.end != .distantFuture { $0.listing = nil } } }

    private func list(_ record: BucketRecord) async -> Bool {
        defer { state.withLock { $0.listing?.end = .now() + ChunkLimits.listedTime } }
        do throws(ReplicaCore.Refusal) {
            _ = try await keeper.list(record)
            return true
        } catch {
            node.log(.warning, "The leader cannot list the bucket.", ["reason": error.message])
            return false
        }
    }
}
