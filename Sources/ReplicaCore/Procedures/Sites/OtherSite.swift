/// What the leader of a site knows of the other one, by its answers alone.
///
/// Nothing of it is replicated. A leader begins anew, and so does an epoch (`begin`): what another primary said, or
/// what was heard in another term, says nothing of what may be lost now.
package struct OtherSite: Sendable {
    /// How the other site is reached.
    package enum Link: Sendable {
        /// There is none, or nobody has asked it yet.
        case none
        case connected
        /// An operator has paused it, at either end.
        case paused
        case unreachable
        case diverged
        case reseedRequired
        case seeding
    }

    private struct Obstacle {
        var message: String
        var since: UInt64
        /// Whether the log says it.
        var isTold = false
    }

    private var term: UInt64?
    private var epoch: UInt64 = 0
    private var recovery = RecoveryPoint()
    package private(set) var link = Link.none
    package private(set) var report: SiteReport?
    /// Bytes of the feed that the primary keeps for the standby.
    package private(set) var heldBytes: UInt64 = 0
    /// An operator has enrolled another cluster in place of this site.
    package private(set) var isReplaced = false
    /// When the other site answered last.
    private var answeredAt: UInt64?
    /// Why this standby does not take the next revisions, though the primary answers.
    private var obstacle: Obstacle?
    /// Why the link carries nothing although somebody answers, and from when on a status says so.
    private var fault: (message: String, from: UInt64)?
    /// The freeze that is under way here, and when this leader saw it first.
    private var frozen: (id: Identifier, since: UInt64)?

    package init() {}

    /// Forgets everything but the link if another leader, or another epoch, has begun.
    mutating func begin(_ epoch: UInt64, in term: UInt64?) {
        guard self.term != term || self.epoch != epoch else { return }
        let link = link
        self = OtherSite()
        self.term = term
        self.epoch = epoch
        self.link = link == .none ? .unreachable : link
    }

    /// Takes an answer to a poll that was sent at a time. `view` is what this site was then.
    mutating func take(_ answer: SitePollAnswer, as view: SiteView, in term: UInt64?, sent: ClockReading, now: UInt64) {
        // The answer may arrive after this site has changed its role.
        guard self.term == term, epoch == view.record.epoch else { return }
        let report = answer.answer.report
        self.report = report
        answeredAt = now
        isReplaced = view.site.map { answer.answer.hasReplaced($0, view.record) } ?? false
        heldBytes = answer.heldBytes
        // A standby that lacks something says `diverged` of its primary, too: it alone is asked to be a prefix.
        let isPrimary = report.role == .primary
        switch answer.answer.relation {
        case .diverged where isPrimary: link = .diverged
        case .belowFloor where isPrimary: link = view.seed == nil ? .reseedRequired : .seeding
        case .prefix, .diverged, .belowFloor:
            link = answer.isPaused || view.record.pace.isPaused ? .paused : .connected
        }
        // A new leader may have asked for revisions that its own log then brought. No later one need ever come.
        if report.position == view.report?.position { obstacle = nil }
        // The earlier answers may be those of another copy of this primary.
        if link == .diverged, report.epoch == epoch { recovery = RecoveryPoint() }
        if SiteLink.bounds(answer.answer, at: view.record) {
            recovery.answered(sent: sent, revision: report.position.revision, durable: view.state.revision)
        }
    }

    mutating func seeds() { link = .seeding }

    /// Something failed that was begun at a time. What fails after an answer says nothing about the link.
    mutating func failed(_ error: Refusal, begun: UInt64) {
        if let answeredAt, answeredAt >= begun { return }
        if link != .none { link = error.code == .reseedRequired ? .reseedRequired : .unreachable }
        obstacle = nil
    }

    // MARK: What may be lost

    /// A piece of what a poll brought is applied here, and so on a quorum.
    mutating func applied(_ piece: SiteShipment, polled: ClockReading) {
        if epoch == piece.epoch { recovery.advanced(durable: piece.through, polled: polled) }
    }

    /// The recovery point in nanoseconds, as far as revisions go: missing chunks count besides.
    func recoveryPoint(_ record: SiteRecord, now: ClockReading) -> UInt64? {
        epoch == record.epoch && record.role == .standby ? recovery.nanoseconds(now: now) : nil
    }

    // MARK: What is in the way

    /// Notes why the link carries nothing; nil ends it. A fault that goes on keeps its first time.
    mutating func note(fault message: String?, from: UInt64) {
        let from = min(fault?.from ?? from, from)
        fault = message.map { ($0, from) }
    }

    /// Why the link carries nothing, once its time has come.
    func fault(now: UInt64) -> String? { fault.flatMap { now >= $0.from ? $0.message : nil } }

    /// The primary's next revisions were taken.
    mutating func goesOn() { obstacle = nil }

    /// They were not. Returns true if this has lasted, and nobody was told yet.
    mutating func isHindered(by error: Refusal, now: UInt64, patience: Duration) -> Bool {
        var obstacle = obstacle ?? Obstacle(message: error.message, since: now)
        obstacle.message = error.message
        let isNews = !obstacle.isTold && now - obstacle.since > patience.nanoseconds
        if isNews { obstacle.isTold = true }
        self.obstacle = obstacle
        return isNews
    }

    /// Why the next revisions are not taken, if that has lasted; empty otherwise.
    func obstacle(now: UInt64, patience: Duration) -> String {
        obstacle.flatMap { now - $0.since > patience.nanoseconds ? $0.message : nil } ?? ""
    }

    /// Whether a freeze has lasted too long without a grant. Nil says that there is none.
    mutating func isFrozenTooLong(_ switchover: Identifier?, now: UInt64, patience: Duration) -> Bool {
        guard let switchover else {
            frozen = nil
            return false
        }
        let since = frozen.flatMap { $0.id == switchover ? $0.since : nil } ?? now
        frozen = (switchover, since)
        return now - since > patience.nanoseconds
    }
}
