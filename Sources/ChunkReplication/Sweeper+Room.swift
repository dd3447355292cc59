internal import HoldfastBase
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// Disks that run full take deleted versions first.
extension Sweeper {
    /// Writes a chunk of so many bytes, once the cache has room. If the disk is full, makes room and tries again.
    func withRoom(for bytes: Int, _ write: () async throws(HoldfastError) -> Void) async throws(HoldfastError) {
        try await cache.waitForRoom(for: bytes)
        defer { cache.wrote(bytes) }
        for _ in 0..<ChunkLimits.roomTriesMax {
            do throws(HoldfastError) {
                return try await write()
            } catch {
                if error.code == .resourceExhausted, cache.awaitsBucket {
                    throw HoldfastError(
                        .unavailable,
                        "The disk is full. The node cannot evict chunks while the bucket is busy. Try again later.",
                        details: [ChunkFault.bucket: BucketDelay.busy.rawValue])
                }
                guard error.code == .resourceExhausted, await makeRoom(for: bytes) else { throw error }
            }
        }
        try await write()
    }

    /// Frees deleted versions, the one that was deleted first before the others, until so many bytes fit. Returns
    /// whether they do.
    @discardableResult
    func makeRoom(for bytes: Int) async -> Bool {
        do throws(HoldfastError) {
            try await roomTurn.take(1)
            defer { roomTurn.give(1) }
            while try await lacksRoom(for: bytes) {
                // The choice comes before the sweep. So members that run full together choose the same version.
                let next = try await nextToFree()
                if next == nil, try await waitsForLastFreed() { continue }
                guard next != nil || bell.isRinging else { return false }
                _ = try await sweep()
                guard try await lacksRoom(for: bytes) else { break }
                guard let next else { return false }
                try await free(next)
            }
            return true
        } catch {
            logger.warning(
                "The disk is full, and deleted versions cannot go now.", metadata: ["reason": "\(error.message)"])
            return false
        }
    }

    private func lacksRoom(for bytes: Int) async throws(HoldfastError) -> Bool {
        try await keeper.readers.run { () throws(HoldfastError) in
            options.lookAtDisk()
            return options.roomRefusal(bytes) != nil
        }
    }

    /// Nil if freeing a version would give this node no room, or if the cluster can go on without this node's room.
    private func nextToFree() async throws(HoldfastError) -> StoredVersion? {
        guard commands.isCaughtUpWithStart, !commands.isQuarantined else { return nil }
        let versions = try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.rows { try ModelReader.expendable(for: commands.node, of: commands.members, rows: $0) }
        }
        // A freed version is gone for all nodes, and another program may have filled this one disk.
        if versions.isEmpty { return nil }
        if await options.othersHaveRoom() { return nil }
        for model in versions {
            let deadline = NIODeadline.now() + ChunkLimits.appliedWait
            let bytes = try await keeper.ownBytes(
                of: model.name, [model.version], isNow: false, countsBucket: false, deadline: deadline)
            if bytes != 0 { return model }
        }
        return nil
    }

    /// Returns when the version's chunks may go here, or somebody has undeleted it.
    private func free(_ model: StoredVersion) async throws(HoldfastError) {
        let deadline = NIODeadline.now() + ChunkLimits.appliedWait
        let outcome = try await commands.propose(.free(model), deadline: deadline)
        if case .refused(let refusal) = outcome { throw ChunkFault.refused(refusal) }
        guard case .model(let now) = outcome else { throw HoldfastError.unexpected(outcome) }
        let isFreed = now.record.state == .freed
        if isFreed {
            logger.warning("The disk is full, so the deleted version \(model.name)@\(model.version) goes early.")
        }
        try await wait(until: deadline) { (isFreed ? $0.freedFloor : $0.revision) >= now.modRevision }
    }

    /// Somebody else may just have freed a version, whose chunks go once the standby has heard of it. Waits for that,
    /// but only once for each version, because the standby may be away. Returns whether it has waited.
    private func waitsForLastFreed() async throws(HoldfastError) -> Bool {
        let last = try await applied().lastFreed
        guard bell.awaited.exchange(last, ordering: .relaxed) != last else { return false }
        try await wait(until: .now() + ChunkLimits.appliedWait) { $0.freedFloor >= last }
        return true
    }

    /// Waits until the rows have come so far, and then asks for a sweep.
    private func wait(until deadline: NIODeadline, _ isReached: (AppliedState) -> Bool) async throws(HoldfastError) {
        while case let state = try await applied(), !isReached(state) {
            try await commands.waitApplied(state.index + 1, deadline: deadline)
        }
        bell.ring()
    }

    private func applied() async throws(HoldfastError) -> AppliedState {
        try await keeper.readers.run { () throws(HoldfastError) in try keeper.rows { try AppliedState(loading: $0) } }
    }
}
