internal import HoldfastBase
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization

// During a push, other members announce its chunks. This node then fetches them.
extension Fetcher {
    /// These chunks of an upload are at a member.
    struct Announcement: Sendable {
        var upload: UploadID
        var ranges: [Range<UInt64>]
    }

    /// The work for each member that has announced chunks.
    struct Inbox {
        var announcements: [NodeID: [Announcement]] = [:]
        var turns: [NodeID: ByteBudget] = [:]
        var draining: Set<NodeID> = []
    }

    /// A peer announces chunks that it has. The node fetches them while the push goes on. Never blocks. Announcements
    /// from nodes that are no members are ignored.
    func announced(_ upload: UploadID, _ ranges: [Range<UInt64>], by holder: NodeID) {
        guard commands.members.contains(holder) else { return }
        let begins = inbox.withLock { state -> Bool in
            if state.announcements[holder, default: []].count >= ChunkLimits.announcementsMax {
                keeper.counters.count { $0.droppedAnnouncements += 1 }
                return false
            }
            state.announcements[holder, default: []].append(Announcement(upload: upload, ranges: ranges))
            return state.draining.insert(holder).inserted
        }
        if begins { nest.spawn { await self.drain(holder) } }
    }

    /// Fetches what the holder announced until nothing waits. It does not wait for one announcement's chunks before it
    /// asks for those of the next.
    private func drain(_ holder: NodeID) async {
        await withDiscardingTaskGroup { group in
            while let batch = takeAnnouncements(of: holder) {
                for announcement in batch {
                    for id in await resolve(announcement) {
                        // This fails only when the node stops.
                        guard let turns = try? await takeTurn(at: holder) else { break }
                        group.addTask {
                            await self.fetch(announced: id, from: holder)
                            turns.give(1)
                        }
                    }
                }
            }
        }
    }

    /// Limits the tasks for a holder's announcements. The next `drain` may begin while those of the last one still run.
    private func takeTurn(at holder: NodeID) async throws(HoldfastError) -> ByteBudget {
        let turns = inbox.withLock { state in
            let known = state.turns[holder] ?? ByteBudget(bytes: ChunkLimits.peerChunks.upperBound)
            state.turns[holder] = known
            return known
        }
        try await turns.take(1)
        return turns
    }

    private func fetch(announced id: ChunkID, from holder: NodeID) async {
        do throws(HoldfastError) {
            // The bucket has it by now. The receipt tries that object, and fetches the chunk if it is bad.
            if let (row, record) = try await keeper.object(of: id), record.counts(row, since: nil) { return }
            try await fetch(id, from: [holder])
        } catch {
            // Whoever needs the chunk asks for it again: the publish, or the completeness after it.
            logger.debug(
                "This node could not fetch a chunk that another node announced.",
                metadata: ["chunk": "\(id)", "error": "\(error)"])
        }
    }

    private func takeAnnouncements(of holder: NodeID) -> [Announcement]? {
        inbox.withLock { state in
            let batch = state.announcements.removeValue(forKey: holder) ?? []
            if batch.isEmpty || Task.isCancelled {
                state.draining.remove(holder)
                return nil
            }
            return batch
        }
    }

    /// The chunks announced that this node's rows name; waits a little for rows that are not applied here yet.
    private func resolve(_ announcement: Announcement) async -> [ChunkID] {
        let deadline = NIODeadline.now() + announcementWait
        while true {
            let applied = commands.appliedIndex
            do throws(HoldfastError) {
                let (ids, isWhole) = try await keeper.readers.run { () throws(HoldfastError) in
                    try self.named(announcement)
                }
                if isWhole { return ids }
                do throws(HoldfastError) {
                    try await commands.waitApplied(applied + 1, deadline: deadline)
                } catch {
                    return ids
                }
            } catch {
                // Closed or not begun here: nothing to fetch.
                guard error.code == .notFound else {
                    logger.warning(
                        "This node could not look up the chunks that another node announced.",
                        metadata: ["error": "\(error)"])
                    return []
                }
                do throws(HoldfastError) {
                    try await commands.waitApplied(applied + 1, deadline: deadline)
                } catch {
                    return []
                }
            }
        }
    }

    /// Lists the chunks of an announcement. `isWhole` says whether the list is complete. Blocks.
    private func named(_ announcement: Announcement) throws(HoldfastError) -> (ids: [ChunkID], isWhole: Bool) {
        let number = try keeper.number(ofOpen: announcement.upload)
        var ids: [ChunkID] = []
        var isWhole = true
        for range in announcement.ranges {
            let count = min(range.count, ChunkLimits.rowsPage)
            let page = try keeper.chunks(of: announcement.upload, number: number, from: range.lowerBound, limit: count)
            let named = page.filter { range.contains($0.ordinal) }
            if named.count < count { isWhole = false }
            ids += named.map(\.id)
        }
        return (ids, isWhole)
    }
}
