internal import NIOCore
internal import ReplicaCore

/// What an operator asks of a site. `LinkRequests` has what one site asks the other.
enum SiteRequests {
    /// What this site is, as its leader knows it.
    static let status = question("site.status", Nothing.self, answers: SiteStatus.self, for: .cluster(.status))
    /// Makes a token with which one other cluster may follow this one.
    static let enroll = verb("site.enroll", TokenLife.self, answers: SiteToken.self, for: .everything)
    /// Makes this cluster the standby of another one.
    static let follow = verb("site.follow", PrimaryPlace.self, for: .everything)
    /// Hands the role of the primary to the standby.
    static let switchOver = verb("site.switchover", Nothing.self)
    /// Makes this site the primary by force.
    static let promote = verb("site.promote", AcceptedLoss.self, answers: ReturningAccess.self)
    /// Which revoked tokens and withdrawn grants does a forced promotion bring back?
    static let comeback = question("site.comeback", Nothing.self, answers: ReturningAccess.self)
    /// Undoes what only this site has, and follows the other one again.
    static let rejoin = verb("site.rejoin", Nothing.self)
    /// The next revisions that a rejoin has undone.
    static let orphans = question(
        "site.orphans", OrphanPlace.self, answers: SiteOrphanList.self, for: .cluster(.snapshot))
    static let dropOrphans = verb("site.dropOrphans", RewindNumber.self)
    /// Sets how much of the feed the primary keeps for the standby.
    static let limit = verb("site.limit", SiteCaps.self)
    static let pause = verb("site.pause", Nothing.self)
    static let resume = verb("site.resume", Nothing.self)
    /// Sets how fast chunks cross. It neither pauses nor resumes the link.
    static let pace = verb("site.pace", LinkPace.self)
    /// Tries out a copy of the standby as a primary.
    static let drill = verb("site.drill", DrillSample.self, answers: SiteDrillResult.self)

    // The three steps of `site verify`.
    /// Where does this site stand, and what does the other one say of that revision?
    static let compare = question("site.compare", Nothing.self, answers: SiteVerifier.Comparison.self)
    /// Do the rows give the chain hashes of these revisions?
    static let verifyRows = question("site.verifyRows", RevisionSpan.self, answers: FeedProof.Page.self)
    /// Are the next chunks whole?
    static let verifyChunks = question("site.verifyChunks", ChunkSample.self, answers: SiteVerifier.ChunkPage.self)

    static var handlers: [Handler] {
        [
            .task(status) { (_, call) async throws(HoldfastError) in
                try await call.parts.services.confirmLeadership(deadline: call.deadline)
                let status = try await call.parts.site.status()
                return call.rights.seesNamesInStatus ? status : status.withoutNames
            },
            .siteLeader(enroll) { (asked, site, _) async throws(HoldfastError) in
                SiteToken(token: try await site.enroll(asked.milliseconds))
            },
            carryOut(follow) { (asked, site, deadline) async throws(HoldfastError) in
                try await site.follow(asked, deadline: deadline)
            },
            carryOut(switchOver) { (_, site, deadline) async throws(HoldfastError) in
                try await site.switchOver(deadline: deadline)
            },
            .siteLeader(comeback) { (_, site, _) async throws(HoldfastError) in try ReturningAccess(at: site.node.state)
            },
            .siteLeader(promote) { (asked, site, deadline) async throws(HoldfastError) in
                try await site.promote(asked.acceptsUnknownLoss ? nil : asked.milliseconds, deadline: deadline)
            },
            carryOut(rejoin) { (_, site, deadline) async throws(HoldfastError) in
                try await site.node.answering { () throws(Refusal) in
                    try await site.leader.rejoin(patience: deadline.patience)
                }
            },
            .siteLeader(orphans) { (asked, site, _) async throws(HoldfastError) in
                let found = try await site.node.answering { () throws(Refusal) in
                    try await site.source.orphans(after: asked.rewind, revision: asked.revision)
                }
                return SiteOrphanList(
                    orphans: found.map { .init(rewind: $0.rewind, orphan: Base64($0.orphan.encoded())) })
            },
            carryOut(dropOrphans) { (asked, site, deadline) async throws(HoldfastError) in
                try await site.dropOrphans(through: asked.rewind, deadline: deadline)
            },
            carryOut(limit) { (caps, site, _) async throws(HoldfastError) in try await site.propose(.limit(caps)) },
            carryOut(pause) { (_, site, _) async throws(HoldfastError) in try await site.setPaused(true) },
            carryOut(resume) { (_, site, _) async throws(HoldfastError) in try await site.setPaused(false) },
            carryOut(pace) { (asked, site, _) async throws(HoldfastError) in try await site.setPace(asked.core) },
            .siteLeader(drill) { (asked, site, _) async throws(HoldfastError) in
                SiteDrillResult(try await site.drill(chunks: asked.chunks))
            },
            .siteLeader(compare) { (_, site, _) async throws(HoldfastError) in try await site.compare() },
            .siteLeader(verifyRows) { (asked, site, _) async throws(HoldfastError) in
                try await site.verifier.rows(asked.first, through: asked.through)
            },
            .siteLeader(verifyChunks) { (asked, site, _) async throws(HoldfastError) in
                try await site.verifier.chunks(from: asked.from, stride: asked.stride)
            },
        ]
    }

    private static func question<Input, Answer>(
        _ name: String, _ input: Input.Type, answers: Answer.Type, for access: Access = .cluster(.sites)
    ) -> Request<
        Input, Answer
    > {
        Request(name, input, answers: answers, for: access, at: .leader)
    }

    private static func verb<Input, Answer>(
        _ name: String, _ input: Input.Type, answers: Answer.Type = Nothing.self, for access: Access = .cluster(.sites)
    )
        -> Request<Input, Answer>
    {
        Request(name, input, answers: answers, for: access, at: .leader, isWrite: true)
    }

    /// The handler of a verb whose answer is empty.
    private static func carryOut<Input>(
        _ request: Request<Input, Nothing>,
        _ body: @escaping @Sendable (Input, SiteService, NIODeadline) async throws(HoldfastError) -> Void
    ) -> Handler {
        .siteLeader(request) { (input, site, deadline) async throws(HoldfastError) in
            try await body(input, site, deadline)
            return Nothing()
        }
    }
}

extension Handler {
    /// Answers at the leader, once it has applied everything that was committed. The deadline of the body leaves time to send the answer.
    static func siteLeader<Input, Answer>(
        _ request: Request<Input, Answer>,
        _ body: @escaping @Sendable (Input, SiteService, NIODeadline) async throws(HoldfastError) -> Answer
    ) -> Handler {
        task(request) { (input, call) async throws(HoldfastError) in
            let (site, deadline) = (call.parts.site, call.deadline - SiteService.answerTime)
            try await site.node.confirmLeadership(deadline: call.deadline)
            if request.isWrite { await site.waitForLineage(deadline) }
            return try await body(input, site, deadline)
        }
    }
}

/// How long a token may be used.
struct TokenLife: Codable, Sendable {
    var milliseconds: UInt64
}

struct SiteToken: Codable, Sendable {
    var token: String
}

/// Where the primary is, and a token that it has made.
struct PrimaryPlace: Codable, Sendable {
    var endpoints: [String]
    var token: String
    /// Where the primary reaches this cluster; nil for the addresses that its members have for each other.
    var standby: [String]?
    var allowUnencrypted: Bool?
}

/// How much a forced promotion may lose. Neither field is optional, so a forgotten field accepts nothing.
struct AcceptedLoss: Codable, Sendable {
    var milliseconds: UInt64
    /// Accepts any loss, whatever `milliseconds` says.
    var acceptsUnknownLoss: Bool
}

/// The last orphan that the caller has.
struct OrphanPlace: Codable, Sendable {
    var rewind: UInt64
    var revision: Revision
}

/// At most `Limits.sitePollBytesMax` bytes and one more orphan. That fits a frame, also in base64.
struct SiteOrphanList: Codable, Sendable {
    struct Item: Codable, Sendable {
        var rewind: UInt64
        /// As in the rows.
        var orphan: Base64
    }

    var orphans: [Item]
}

struct RewindNumber: Codable, Sendable {
    var rewind: UInt64
}

/// About how many chunks a drill verifies.
struct DrillSample: Codable, Sendable {
    var chunks: UInt64
}

struct RevisionSpan: Codable, Sendable {
    var first: Revision
    var through: Revision
}

/// Every `stride`-th chunk from a place on.
struct ChunkSample: Codable, Sendable {
    var from: SiteVerifier.ChunkPlace
    var stride: UInt64
}
