internal import ChunkReplication
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// A member's part in the cluster's bucket. It fetches the key, runs the `BucketKeeper`, and brings everything back
/// when the cluster leaves.
final class BucketService: Sendable {
    struct State {
        /// Whether this node's directory is a copy; nil until the cluster has a bucket.
        var isCopy: Bool?
        /// The last `BucketRecord.leaving` for which everything was on this disk, and the members at that time.
        var broughtBack: (leaving: [UInt64]?, members: [UInt64]) = (nil, [])
        /// The last chunk whose file was verified for this leaving, so that a new attempt need not read all again.
        var verified: (leaving: [UInt64]?, through: ChunkID?) = (nil, nil)
        /// Why some chunks have not come back.
        var obstacle: (leaving: [UInt64]?, reason: String)?
        /// The first page of chunks that the last pass could not fetch.
        var failedPage = ChunkID.zero
        /// How the last renewal of the hold went, with the term and the secrets that it had.
        var renewal: (term: UInt64?, secrets: Identifier?, result: Result<BucketLedger, ReplicaCore.Refusal>)?
        /// While an import runs: whether the leader has tried to hold everything for it.
        var isHeldForImport: Bool?
        /// Why that has failed.
        var importHoldFailure: String?
        /// The chunks without rows that the last full check has found damaged.
        var damagedChunks: Set<ChunkID> = []
        /// The address of the last full check, and the damaged versions that it found. Deleted versions do not count.
        var damagedVersions: (url: String, names: [String])?
        /// How many full checks run.
        var fullChecks = 0
        /// Why the leader cannot delete what is due.
        var sweepFailure: String?
        /// Why it cannot update the records.
        var recordingFailure: String?
        /// The lifecycle rule that deletes the bucket's objects.
        var expiringRule: String?
        var listing: Listing?
    }

    let node: NodeServices
    let link: BucketLink
    let peers: Peers
    let backups: BackupService
    let space: SpaceWatch
    private let ownSettings: BucketSettings
    let cacheBytes: Int?
    let jobs = BackupJobs()
    /// Held while somebody sets or leaves the bucket.
    let changing = ByteBudget(bytes: 1)
    /// Held while a copy forgets its original's tokens.
    private let forgetting = ByteBudget(bytes: 1)
    private let recordWriters = RecordWriters()
    let state = Mutex(State())

    init(
        node: NodeServices, link: BucketLink, peers: Peers, backups: BackupService, space: SpaceWatch,
        configuration: NodeConfiguration
    ) {
        (self.node, self.link, self.peers, self.backups, self.space) = (node, link, peers, backups, space)
        (ownSettings, cacheBytes) = (BucketSettings(configuration), configuration.cacheBytes)
    }

    var settings: BucketSettings { ownSettings.following(node.state) }
    var keeper: BucketKeeper<BucketService> { BucketKeeper(at: self, settings: ownSettings, writers: recordWriters) }

    /// Runs until the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.keeper.run() }
            group.addTask { await self.keepBringingBack() }
            group.addTask { await self.handOverWhileCutOff() }
            group.addTask { await self.watchExpiry() }
            group.addTask { while await self.node.sleeps(.seconds(1)) { self.jobs.review(leads: self.node.leads) } }
            await keepLinked()
        }
        await jobs.stop()
        let listing = state.withLock { $0.listing?.task }
        listing?.cancel()
        _ = await listing?.value
        await node.looks.lastCopies.stop()
        await link.close()
    }

    private func keepLinked() async {
        var secrets: Identifier?
        repeat {
            let record = node.state.bucket
            if let old = exchange(&secrets, with: record?.secrets), old != secrets {
                backups.pruneAt.withLock { $0 = $0 ?? .now() }
                if record == nil { await link.close() }
            }
            guard let record else { continue }
            do throws(HoldfastError) {
                // The leader asks for this, and a silent bucket holds up the probe.
                _ = try await isCopied()
                try await fetchSecrets(of: record)
                await link.probe(record)
                if record.isOwn { _ = try await settleOrigin() }
            } catch {
                node.log(.debug, "This node could not look after the bucket.", ["reason": error.message])
            }
        } while await node.sleeps(.milliseconds(500))
    }

    /// Asks the other members for the key and the credentials, unless this node has them.
    func fetchSecrets(of record: BucketRecord) async throws(HoldfastError) {
        if try await link.opened(record) == nil { _ = try await backups.secrets.fetch(record.secrets) }
    }

    /// How this leader's last renewal of its hold went; nil before the first one.
    var renewal: Result<BucketLedger, ReplicaCore.Refusal>? {
        guard let last = state.withLock({ $0.renewal }), node.leads else { return nil }
        return last.term == node.ledTerm && last.secrets == node.state.bucket?.secrets ? last.result : nil
    }

    /// Whether the last listing still counts. A new leader knows that only after it has looked for the cluster's hold.
    func isCurrent(by deadline: NIODeadline) async -> Bool {
        while settings.holds, node.leads, renewal == nil {
            guard .now() < deadline, await node.sleeps(.milliseconds(10)) else { return false }
        }
        return node.state.bucket?.listedAt != 0
    }

    /// Notices a lifecycle rule that somebody has added since `bucket set`. The leader reads its hold all the time, and
    /// the server's answers announce such a rule.
    private func watchExpiry() async {
        while await node.sleeps(.seconds(5)) {
            guard let record = node.state.bucket, node.leads else {
                state.withLock { $0.expiringRule = nil }
                continue
            }
            do {
                let store = try await link.opened(record)?.vault.store as? S3Store
                let rule = try await store?.expiringRule(isSuspected: state.withLock { $0.expiringRule != nil })
                state.withLock { $0.expiringRule = rule }
            } catch {
                node.log(.debug, "The leader could not read the rules of the bucket.", ["reason": "\(error)"])
            }
        }
    }

    /// Gives the leadership to a voter that reaches the bucket, while this node does not.
    private func handOverWhileCutOff() async {
        var pause = Duration.seconds(2)
        while await node.sleeps(exchange(&pause, with: .seconds(2))) {
            guard case .failure(let reason) = renewal, let record = node.state.bucket,
                node.state.automation.pause == nil
            else { continue }
            for voter in node.state.members.voters where voter != node.commands.node && node.state.isComplete(voter) {
                do throws(HoldfastError) {
                    _ = try await peers.ask(
                        voter, BucketRequests.visit, SecretsName(id: record.secrets), deadline: .now() + .seconds(5))
                    // An outage for all nodes may just have ended.
                    if reason.code != .permissionDenied, (try? await link.open(record).claims()) != nil { break }
                    try await node.replica.ask { .transfer($0, to: voter) }
                    node.log(
                        .warning, "Node \(voter) leads now, because this node cannot use the bucket.",
                        ["reason": reason.message])
                    // If no node may write there, the leadership must not go round quickly.
                    pause = .seconds((try? await link.open(record).claims()) == nil ? 10 : 3_600)
                    break
                } catch {
                    node.log(.debug, "Node \(voter) cannot take over for the bucket.", ["reason": error.message])
                }
            }
        }
    }

    // MARK: Copies

    /// Whether this node's directory is a copy.
    func isCopied(adopting: Bool = false) async throws(HoldfastError) -> Bool {
        if !adopting, let known = state.withLock({ $0.isCopy }) { return known }
        let origin = DirectoryOrigin(path: node.directory.layout.bucketOrigin, owner: .zero)
        let isCopy = try await origin.isCopy(adopting: adopting)
        state.withLock { $0.isCopy = isCopy }
        return isCopy
    }

    /// Whether a quorum runs on copies; nil if too few answer. If one member is an original, this node has only moved.
    /// A new member looks like an original too, so the leader first makes that guess harmless.
    func settleOrigin() async throws(HoldfastError) -> Bool? {
        guard try await isCopied() else { return false }
        if let record = node.state.bucket {
            try await forgetting.take(1)
            defer { forgetting.give(1) }
            try await node.answering { () throws(ReplicaCore.Refusal) in try await keeper.forgetEarlierTokens(record) }
        }
        let said = await reports().compactMapValues(\.isCopy)
        if said.values.contains(false) { return try await isCopied(adopting: true) }
        return node.state.members.isQuorum(Array(said.keys)) ? true : nil
    }

    // MARK: Leaving

    /// The leaving for which this disk has everything. The cluster may have waited days for a member that is now removed,
    /// so a change of members calls for a new verification.
    var broughtBack: [UInt64]? {
        let last = state.withLock { $0.broughtBack }
        return last.members == node.state.members.everyone ? last.leaving : nil
    }

    private func keepBringingBack() async {
        while await node.sleeps(.milliseconds(500)) {
            guard let record = node.state.bucket, record.isLeaving, !node.commands.isQuarantined,
                broughtBack != record.leaving
            else { continue }
            do throws(HoldfastError) {
                let members = node.state.members.everyone
                let isResumed = state.withLock { $0.verified.leaving == record.leaving }
                try await bringBack(record)
                state.withLock { state in
                    (state.verified, state.obstacle) = ((nil, nil), nil)
                    // A resumed pass skips files that it may have verified days ago, so a full pass follows.
                    if !isResumed { state.broughtBack = (record.leaving, members) }
                }
            } catch {
                let reason = error.message + (error.details["object"].map { " " + $0 } ?? "")
                state.withLock { $0.obstacle = (record.leaving, reason) }
                _ = await node.sleeps(.seconds(2))
            }
        }
    }

    /// Verifies or fetches every needed chunk that the bucket may have. It goes on after a chunk that nobody has.
    private func bringBack(_ record: BucketRecord) async throws(HoldfastError) {
        let (keeper, fetcher) = (node.chunks.keeper, node.chunks.fetcher)
        var (next, lost) = (ChunkID?.some(.zero), HoldfastError?.none)
        while let first = next {
            guard node.state.bucket?.leaving == record.leaving else {
                throw HoldfastError(ReplicaCore.Refusal.bucketChanged)
            }
            let verified = state.withLock { $0.verified.leaving == record.leaving ? $0.verified.through : nil }
            let open = Set(node.state.uploads.all.map(\.number))
            let (named, last) = try await keeper.readers.run { () throws(HoldfastError) in
                let page = try keeper.rows { rows in
                    try Pins.pinned(
                        from: first, limit: ChunkLimits.ensureWindow, at: ReadPoint(AppliedState(loading: rows)),
                        rows: rows)
                }
                var named: [ChunkID] = []
                for id in page {
                    // An open upload may name chunks that nobody has sent yet.
                    let hasRow = try keeper.rows { try record.row(of: id, in: $0) != nil }
                    let isPublished = try keeper.isNamed(id, besides: open)
                    if hasRow || isPublished { named.append(id) }
                }
                return (named, page.last)
            }
            next = last?.successor
            // The check removes a damaged file, so the node fetches that chunk again below.
            for id in named where verified.map({ id > $0 }) ?? true {
                if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
                _ = try await keeper.readers.run { () throws(HoldfastError) in try keeper.verify(id) }
                state.withLock { $0.verified = (record.leaving, id) }
            }
            if let error = try await fetcher.ensure(named, from: []).error {
                if lost == nil { state.withLock { $0.failedPage = first } }
                guard error.code == .notFound else { throw error }
                lost = error
            } else if lost == nil {
                state.withLock { if first >= $0.failedPage { $0.obstacle = nil } }
            }
        }
        if let lost { throw lost }
    }
}

extension BucketService: BucketServices {
    func random() -> UInt64 { .random(in: 0 ... .max) }

    func open(_ record: BucketRecord) async throws(ReplicaCore.Refusal) -> any OpenBucket {
        // Rows that may be wrong decide nothing about objects.
        guard !node.commands.isQuarantined else { throw .notLeader }
        return try await node.refusing { () throws(HoldfastError) in
            LeadersBucket(bucket: try await link.open(record), node: node, link: link)
        }
    }

    func obtainable(_ chunks: [ChunkID]) async throws(ReplicaCore.Refusal) -> [ChunkID] {
        try await node.refusing { () throws(HoldfastError) in try await node.chunks.fetcher.obtainable(chunks) }
    }

    func isHeld(_ chunk: ChunkID) -> Bool { node.chunks.isPinned(chunk) }

    func isCopy(of record: BucketRecord) async throws(ReplicaCore.Refusal) -> Bool? {
        try await node.refusing { () throws(HoldfastError) in try await settleOrigin() }
    }

    func hasEverything(_ member: UInt64, leaving: [UInt64]) async -> Bool {
        await report(of: member)?.broughtBack == leaving
    }

    func backups(lacking versions: [StoredVersion]) async -> [[String]] {
        do throws(HoldfastError) {
            return try await backups.backups(lacking: versions)
        } catch {
            node.log(.warning, "The leader cannot tell which backups need the bucket.", ["reason": error.message])
            return versions.map { _ in ["(unknown: this cluster cannot read a repository, or lacks its key)"] }
        }
    }

    func needsFullRead(_ chunk: ChunkID) -> Bool {
        state.withLock { $0.fullChecks > 0 || $0.damagedChunks.contains(chunk) }
    }

    var isImporting: Bool { state.withLock { $0.isHeldForImport != nil } }

    func noteRenewal(_ result: Result<BucketLedger, ReplicaCore.Refusal>, of record: BucketRecord, forImport: Bool) {
        state.withLock { [term = node.ledTerm] state in
            state.renewal = (term, record.secrets, result)
            guard forImport, state.isHeldForImport == false else { return }
            state.isHeldForImport = true
            if case .failure(let error) = result { state.importHoldFailure = error.message }
        }
    }

    func noteRecording(_ failure: ReplicaCore.Refusal?) { state.withLock { $0.recordingFailure = failure?.message } }

    func noteSweep(_ failure: ReplicaCore.Refusal?) { state.withLock { $0.sweepFailure = failure?.message } }
}

extension BucketSettings {
    init(_ configuration: NodeConfiguration) {
        self.init()
        delayMilliseconds = UInt64(clamping: configuration.bucketDelayMilliseconds)
        checkMilliseconds = UInt64(max(configuration.scrubMilliseconds, 1))
        readBytesPerSecond = UInt64(max(configuration.bucketScrubBytesPerSecond, 1))
        readPercent =
            configuration.bucketScrubBytesPerSecond > 0 ? UInt64(clamping: configuration.bucketScrubPercent) : 0
        let times = configuration.keptTimes
        graceMilliseconds = times.grace ?? graceMilliseconds
        graceMillisecondsMax = times.graceMax ?? graceMillisecondsMax
        knowsGrace = configuration.isServer || times.grace != nil
        holds = configuration.holdsBucket
    }

    /// What the regular check downloads in 30 days, from a bucket of this size.
    func scrubBytesPerMonth(of bytes: UInt64) -> UInt64 {
        let round = Double(bytes) * Double(readPercent) / 100
        let seconds = round / Double(readBytesPerSecond) + Double(checkMilliseconds) / 1_000
        return UInt64(min(round * 30 * 86_400 / seconds, 1e19))
    }
}
