internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// A node's part in a pair of sites: it answers operators and the other site, and polls that one while it leads.
///
/// The work of several steps is in the procedures of `ReplicaCore/Procedures/Sites`. Here are the verbs, which the handlers of
/// `SiteRequests` and `LinkRequests` call.
final class SiteService: Sendable {
    let node: NodeServices
    let source: SiteSource<NodeServices>
    let leader: SiteLeader<NodeServices>
    let witness: TrailWitness<NodeServices>
    let standby: StandbyWatch
    let fork: SiteFork
    let looks: DiskLooks
    let bucket: BucketService
    let gate = SiteGate()
    let isDrilling = Mutex(false)
    /// How often in a row this leader has asked the other site without beginning the refs.
    let vainQuestions = Mutex(0)
    let settings = SiteSettings()
    let logger: Logger

    private static let pauseNanoseconds: UInt64 = 20_000_000
    /// The answer must be on its way before the caller gives up.
    static let answerTime = TimeAmount.milliseconds(300)
    /// How long the standby may take to reach the position that the primary had when a check began.
    static let levelTime = TimeAmount.seconds(5)
    /// How long to wait for members that apply what was published last.
    private static let lookPatience = TimeAmount.seconds(1)

    init(node: NodeServices, fork: SiteFork, looks: DiskLooks, bucket: BucketService, logger: Logger) {
        self.node = node
        self.fork = fork
        self.looks = looks
        self.bucket = bucket
        self.logger = logger
        source = SiteSource(node: node, settings: settings)
        leader = SiteLeader(node: node, settings: settings)
        witness = TrailWitness(node)
        standby = StandbyWatch(node: node, leader: leader)
    }

    /// Removes what a crash left of a drill, then polls the other site while this node leads, until the task is cancelled.
    func run() async {
        do throws(HoldfastError) {
            try await fork.sweep()
        } catch {
            logger.error(
                "The files of an old drill cannot be removed, so new drills will fail.",
                metadata: ["error": "\(error.message)"])
        }
        async let witnessed: Void = witness.run()
        async let vouched: Void = keepVouched()
        async let watched: Void = standby.run()
        async let begun: Void = awaitRefs()
        await leader.run()
        await begun
        await watched
        await vouched
        await witnessed
    }

    /// What the leader of a standby says may be lost, in seconds, if that is known; and how many published versions no
    /// quorum here holds.
    var figures: (recoveryPointSeconds: Double?, missingVersions: Int) {
        let missing = leader.lastMissing.count
        let point = missing == 0 ? leader.recoveryPoint(node.state.site) : nil
        return (point.map { Double($0) / 1_000_000_000 }, missing)
    }

    /// Closes the connections to the other site.
    func stop() { node.connections.close() }

    // MARK: Requests

    /// Waits for the first leader of a new cluster, which names its lineage a moment after it was elected.
    func waitForLineage(_ deadline: NIODeadline) async {
        let end = min(deadline, .now() + Self.levelTime)
        while node.state.lineage == nil, .now() < end, node.leads { await pause() }
    }

    /// Forgets the orphans of all rewinds through this one, a bounded number at a time.
    func dropOrphans(through rewind: UInt64, deadline: NIODeadline) async throws(HoldfastError) {
        if let record = node.state.bucket {
            try await node.answering { () throws(Refusal) in try await bucket.keeper.recordUndone(record) }
        }
        repeat {
            guard case .deleted(_, let count) = try await propose(.dropOrphans(rewind: rewind)), count > 0 else {
                return
            }
        } while NIODeadline.now() < deadline
    }

    /// Stops the link, or lets it go on.
    func setPaused(_ isPaused: Bool) async throws(HoldfastError) {
        var pace = try await view().record.pace
        pace.isPaused = isPaused
        try await propose(.pace(pace))
        logger.notice("An operator \(isPaused ? "paused" : "resumed") the link to the primary.")
    }

    /// Sets the rates of the link. A paused link stays paused.
    func setPace(_ wanted: SitePace) async throws(HoldfastError) {
        var pace = wanted
        pace.isPaused = try await view().record.pace.isPaused
        try await propose(.pace(pace))
        logger.notice("An operator changed the speed limit of the link.")
    }

    /// A client has seen an epoch elsewhere.
    func hear(_ word: SiteWord, deadline: NIODeadline) async throws(HoldfastError) {
        do throws(Refusal) {
            try await source.hear(word.epoch, of: word.lineage, patience: deadline.patience)
        } catch {
            throw HoldfastError(error, details: ["epoch": String(node.state.site.seen)])
        }
    }

    // MARK: What the verbs share

    /// The site as applied here.
    func view() async throws(HoldfastError) -> SiteView {
        try await node.answering { () throws(Refusal) in try await node.view() }
    }

    /// Proposes a command and throws what it is refused with.
    @discardableResult
    func propose(_ command: SiteCommand) async throws(HoldfastError) -> Outcome {
        try await node.answering { () throws(Refusal) in try await node.propose(command) }
    }

    /// Asks the other site where it stands.
    func poll(_ peer: SitePeer, as view: SiteView) async throws(HoldfastError) -> SiteReport {
        try await node.answering { () throws(Refusal) in try await node.poll(peer, as: view).answer.report }
    }

    /// Published versions that may lack chunks here.
    func missingVersions() async throws(HoldfastError) -> [String] {
        try await node.answering { () throws(Refusal) in try await leader.missingVersions() }
    }

    /// The same, but the members look at their disks first: files may have disappeared since their last reports, or
    /// before the first. An evicted version counts only after a listing of the bucket.
    func missingVersions(afterLooking deadline: NIODeadline) async throws(HoldfastError) -> [String] {
        var trusted = try await looks.evicted.onDiskThrough(since: .now())
        // The members need the rest of the time for their looks.
        let listingEnd = deadline - min(.nanoseconds((deadline - .now()).nanoseconds / 2), .seconds(10))
        if trusted < .max, looks.evicted.areReadable, try await bucket.isListed(by: listingEnd) { trusted = .max }
        defer { if .now() < deadline { bucket.forgetListing() } }
        // A member may still be applying what was published a moment ago.
        let end = min(deadline, .now() + Self.lookPatience)
        while true {
            let state = node.state
            let seen = await looks.quorumThrough(
                atLeast: state.publishedRevision, members: state.members, deadline: deadline)
            let confirmed = min(seen, trusted)
            if confirmed >= state.publishedRevision { return [] }
            if .now() >= end || Task.isCancelled {
                return try await node.answering { () throws(Refusal) in try await leader.versions(above: confirmed) }
            }
            await pause()
        }
    }

    func pause() async {
        // Cancelled or not, the loop ends by its conditions.
        try? await Task.sleep(nanoseconds: Self.pauseNanoseconds)
    }

    /// The first few of some names.
    static func list(_ names: [String]) -> String {
        names.prefix(3).joined(separator: ", ") + (names.count > 3 ? " and \(names.count - 3) more" : "")
    }
}

extension NIODeadline {
    /// What is left of it, for a procedure.
    var patience: Duration { .nanoseconds(max((self - .now()).nanoseconds, 0)) }
}
