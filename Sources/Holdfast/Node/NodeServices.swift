internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

/// Gives procedures this node's rows, proposals, chunks and engine, and its connections to the other site.
struct NodeServices: SiteServices {
    typealias Hash = SHA256

    let directory: DataDirectory
    let keyring: Keyring
    let replica: Replica
    let member: MemberState
    let commands: any CommandPlane
    let chunks: NodeChunks
    let secretsFile: SecretsFile
    let looks: DiskLooks
    let connections: SiteConnections
    let logger: Logger
    let beforeSeedRows: @Sendable () async -> Void
    /// Limits the speed of all bulk data that comes over the link.
    let pacer = LinkPacer()

    // MARK: State and time

    var state: ReplicatedState { member.now.replicated }

    var ledTerm: UInt64? {
        let leadership = member.now.leadership
        return leadership.role == .leader ? leadership.term : nil
    }

    var clocks: ClockReading { .now }

    func sleeps(_ time: Duration) async -> Bool {
        do {
            try await Task.sleep(for: time)
            return true
        } catch {
            return false
        }
    }

    /// Whether `read` succeeds in time. Before a move, the old place's server may be gone, or its mount may hang.
    func canRead(
        _ place: String, within time: TimeAmount, _ read: @escaping @Sendable () async throws(HoldfastError) -> Void
    ) async -> Bool {
        let reading = Task { await Result.of(read) }
        defer { reading.cancel() }
        let result = await reading.value(until: .now() + time)
        guard case .failure(let error)? = result else { return result != nil }
        log(.notice, "The leader cannot read \(place).", ["reason": error.message])
        return false
    }

    func start(_ work: @escaping @Sendable () async -> Void) -> Task<Void, Never> { Task { await work() } }

    func log(_ level: LogLevel, _ message: String, _ facts: [String: String]) {
        let level: Logger.Level =
            switch level {
            case .debug: .debug
            case .notice: .notice
            case .warning: .warning
            case .error: .error
            }
        logger.log(level: level, "\(message)", metadata: facts.mapValues { "\($0)" })
    }

    // MARK: Rows and proposals

    func read<Value: Sendable>(
        _ body: @escaping @Sendable (borrowing any RowReader) throws -> Value
    ) async throws(ReplicaCore.Refusal) -> Value {
        try await refusing { () throws(HoldfastError) in
            try await chunks.keeper.readers.run { [chunks] () throws(HoldfastError) in try chunks.keeper.rows(body) }
        }
    }

    func barrier(patience: Duration) async throws(ReplicaCore.Refusal) {
        try await refusing { () throws(HoldfastError) in
            try await replica.barrier(deadline: .now() + TimeAmount(patience))
        }
    }

    func propose(_ command: Command, patience: Duration) async throws(ReplicaCore.Refusal) -> Outcome {
        let role = state.site.role
        let outcome: Outcome
        do throws(ReplicaCore.Refusal) {
            outcome = try await refusing { () throws(HoldfastError) in
                try await commands.propose(command, deadline: .now() + TimeAmount(patience))
            }
        } catch {
            // A node answers a refused command with an error, but the procedures expect an outcome.
            guard [.preconditionFailed, .notFound, .alreadyExists].contains(error.code) else { throw error }
            return .refused(error)
        }
        if case .refused = outcome { return outcome }
        if case .site(let command) = command, let news = command.news(at: role) {
            logger.log(level: news.level, "\(news.sentence)", metadata: ["revision": "\(state.applied.revision)"])
        }
        return outcome
    }

    // MARK: The pair

    var endpoints: [String] {
        let now = member.now
        return now.members.everyone.compactMap { now.endpoint(of: $0) }
    }

    var keys: SiteKeys { SiteKeys(of: state, keyring) }

    func hear(_ epoch: UInt64) {
        replica.loop.execute { [replica] in replica.heardEpoch = max(replica.heardEpoch, epoch) }
    }

    // MARK: Chunks

    func gather(_ ids: [ChunkID], from peer: SitePeer, isEarly: Bool) async throws(ReplicaCore.Refusal) {
        let epoch = state.site.epoch
        try await refusing { () throws(HoldfastError) in
            let router = try connections.router(to: peer)
            try await chunks.gather(ids, isEarly: isEarly, at: self) { ids throws(HoldfastError) in
                try await connections.hints(for: ids, at: router)
            } from: { id, base, checks throws(HoldfastError) in
                guard leads, state.site.epoch == epoch else {
                    throw HoldfastError(
                        .unavailable, "This site no longer follows the site that published the version.")
                }
                return try await connections.chunk(id, base: base, checks: checks, from: router)
            }
        }
    }

    func receipts(for upload: UploadID, count: UInt64) async throws(ReplicaCore.Refusal) -> [Publication.Receipt] {
        try await refusing { () throws(HoldfastError) in
            let deadline = NIODeadline.now() + .seconds(60) + ChunkLimits.receiptWait(chunks: count)
            return try await chunks.receipts(for: upload, count: count, deadline: deadline)
        }
    }

    func pin(_ ids: [ChunkID]) -> any Sendable { chunks.pin(ids) }

    // MARK: Errors

    /// Does something for a procedure, which knows only the core's errors.
    func refusing<Value>(
        _ body: () async throws(HoldfastError) -> Value
    ) async throws(ReplicaCore.Refusal) -> Value {
        do throws(HoldfastError) {
            return try await body()
        } catch {
            throw ReplicaCore.Refusal(ErrorCode(rawValue: error.code.rawValue) ?? .unavailable, error.message)
        }
    }

    /// Returns once a quorum has confirmed that this node leads, and all that was committed is applied here. A node that
    /// only believes that it leads, or has just started, would answer from an old state.
    func confirmLeadership(deadline: NIODeadline) async throws(HoldfastError) {
        try await answering { () throws(ReplicaCore.Refusal) in
            try requireLeader()
            try await barrier(patience: deadline.patience)
            try requireLeader()
        }
    }

    /// Runs a procedure for a caller of this node. If another node leads, the error names it.
    func answering<Value>(
        _ body: () async throws(ReplicaCore.Refusal) -> Value
    ) async throws(HoldfastError) -> Value {
        do throws(ReplicaCore.Refusal) {
            return try await body()
        } catch {
            guard error.code == .notLeader else { throw HoldfastError(error) }
            let now = member.now
            var details: [String: String] = [:]
            if now.leadership.leader != noNode, now.leadership.role != .leader {
                details["leader"] = String(now.leadership.leader)
                details["endpoint"] = now.endpoint(of: now.leadership.leader)
            }
            throw HoldfastError(error, details: details)
        }
    }
}
