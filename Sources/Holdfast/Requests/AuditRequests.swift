internal import NIOCore
internal import ReplicaCore

/// Requests about the audit trail. Each site answers for itself.
enum AuditRequests {
    /// A page of the changes that have no revision yet.
    static let deferred = Request("audit.deferred", AuditQuestion.self, answers: AuditPage.self, for: .cluster(.audit))
    /// A page of the changes in the chain.
    static let changes = Request("audit.changes", AuditQuestion.self, answers: AuditPage.self, for: .cluster(.audit))
    /// Who has made each of these revisions, as far as the trail still has them.
    static let authors = Request("audit.authors", RevisionList.self, answers: AuditPage.self, for: .cluster(.audit))
    /// A page of one node's reads or refusals.
    static let log = Request("audit.log", AccessLogQuestion.self, answers: AuditPage.self, for: .cluster(.audit))
    /// Where the trail begins and ends.
    static let head = Request("audit.head", Nothing.self, answers: TrailHead.self, for: .cluster(.audit))
    /// A standby waits a moment for this revision, and signs what it has.
    static let sign = Request(
        "audit.sign", TrailRevision.self, answers: Nothing.self, for: .cluster(.audit), at: .leader)
    /// Do the values that are still kept fit their records?
    static let values = Request("audit.values", RevisionSpan.self, answers: FeedProof.Page.self, for: .cluster(.audit))
    /// A `TrailPage`.
    static let records = Request("audit.records", RecordSpan.self, answers: TrailBytes.self, for: auditorOrSite)
    /// The next signatures above a revision.
    static let signatures = Request(
        "audit.signatures", TrailRevision.self, answers: TrailBytes.self, for: auditorOrSite)

    private static let auditorOrSite = Access.either([.cluster(.audit), .otherSite])
    private static let signPatience = TimeAmount.seconds(2)

    static var handlers: [Handler] {
        [
            rows(deferred) { asked, rows in
                let found = try Trail.deferred(below: asked.below ?? .max, rows: rows)
                return AuditPage(
                    events: found.map { AuditEvent($0.value) }.filter(asked.filter.contains),
                    next: found.count < AuditLimits.pageItemsMax ? nil : found.last?.number,
                    revision: try AppliedState(loading: rows).revision)
            },
            rows(changes) { asked, rows in try changes(asked, rows) },
            rows(authors) { asked, rows in
                let base = try Trail.base(rows: rows).revision
                var page = AuditPage(events: [])
                for revision in asked.revisions.prefix(AuditLimits.pageRecordsMax) where revision > base {
                    for record in try Trail.records(after: revision - 1, through: revision, rows: rows) {
                        page.events += try AuditEvent.all(in: record).suffix(1)
                    }
                }
                return page
            },
            .task(log) { (asked, call) async throws(HoldfastError) in
                guard asked.node == call.parts.identity.node else {
                    let deadline = call.deadline - SiteService.answerTime
                    return try await call.parts.peers.ask(asked.node, log, asked, deadline: deadline)
                }
                return try await call.parts.accessLog.page(of: asked.part, below: asked.below, asked.filter)
            },
            .task(head) { (_, call) async throws(HoldfastError) in
                let (now, own) = (call.parts.state.now, call.parts.backups.configuration.keptTimes)
                let members = now.members.everyone
                let endpoints = call.parts.services.endpoints
                return try await read(call) { rows in
                    let (view, base) = (try SiteView(loading: rows), try Trail.base(rows: rows))
                    let gap = try Trail.gaps(rows: rows).last?.through
                    let stored = try call.parts.services.state.keptTimes.atLeast(.shared(in: rows))
                    let kept = stored.audit ?? own.audit ?? KeptTimes.auditDefault
                    return TrailHead(
                        site: view.site, isStandby: view.record.role == .standby, members: members,
                        endpoints: endpoints, otherSite: view.record.peer?.endpoints ?? [], keptMilliseconds: kept,
                        baseRevision: base.revision, baseHash: base.hash, revision: view.state.revision,
                        hash: view.state.feedHash,
                        signedRevision: try Trail.lastSignature(rows: rows)?.position.revision ?? 0,
                        gapRevision: gap?.revision, gapHash: gap?.hash)
                }
            },
            .siteLeader(sign) { (asked, site, deadline) async throws(HoldfastError) in
                let end = min(deadline - SiteService.answerTime, .now() + signPatience)
                while site.node.state.applied.revision < asked.revision, .now() < end, !Task.isCancelled {
                    await site.pause()
                }
                try await site.node.answering { () throws(Refusal) in try await site.witness.signNow() }
                return Nothing()
            },
            .task(values) { (asked, call) async throws(HoldfastError) in
                try await call.parts.site.verifier.rows(asked.first, through: asked.through)
            },
            rows(records) { asked, rows in
                TrailBytes(
                    try Trail.page(after: asked.after, through: asked.through, fromEnd: asked.fromEnd, rows: rows))
            },
            rows(signatures) { asked, rows in TrailBytes(try Trail.signatures(after: asked.revision, rows: rows)) },
        ]
    }

    private static func changes(_ asked: AuditQuestion, _ rows: borrowing any RowReader) throws -> AuditPage {
        var page = AuditPage(events: [])
        var newest: UInt64 = 0
        // `--verify` checks nothing below the base, so a record there may be forged.
        for record in try Trail.records(
            after: try Trail.base(rows: rows).revision, through: max(asked.below ?? .max, 1) - 1, newestFirst: true,
            rows: rows)
        where page.events.count < AuditLimits.pageRecordsMax {
            let events = try AuditEvent.all(in: record)
            page.events += events.reversed().filter(asked.filter.contains)
            newest = max(newest, events.last?.timeMilliseconds ?? 0)
            page.next = record.revision
        }
        // The clocks of leaders differ. So one old record does not end the search, but a whole page of them does.
        if newest < asked.filter.sinceMilliseconds ?? 0 { page.next = nil }
        return page
    }

    private static func rows<Input, Answer>(
        _ request: Request<Input, Answer>, _ body: @escaping @Sendable (Input, borrowing any RowReader) throws -> Answer
    ) -> Handler {
        .task(request) { (asked, call) async throws(HoldfastError) in
            try await read(call) { rows in try body(asked, rows) }
        }
    }

    private static func read<Answer: Sendable>(
        _ call: Call, _ body: @escaping @Sendable (borrowing any RowReader) throws -> Answer
    ) async throws(HoldfastError) -> Answer {
        let node = call.parts.services
        return try await node.answering { () throws(Refusal) in
            if call.consistency != .stale { try await node.barrier(patience: call.deadline.patience) }
            return try await node.read(body)
        }
    }
}

struct AuditQuestion: Codable, Sendable {
    var filter: AuditFilter
    /// The `next` of the page before.
    var below: UInt64?
}

struct AccessLogQuestion: Codable, Sendable {
    var node: UInt64
    var part: AccessLog.Part
    var filter: AuditFilter
    var below: UInt64?
}

struct AuditPage: Codable, Sendable {
    /// Newest first. A page may be empty although more follow.
    var events: [AuditEvent]
    /// Nil at the end.
    var next: UInt64?
    /// With deferred events: the newest revision at that moment.
    var revision: Revision?
}

/// What a site says about its trail.
struct TrailHead: Codable, Sendable {
    var site: SiteID?
    var isStandby: Bool
    var members: [UInt64]
    /// The addresses of this site, and those of the other one.
    var endpoints: [String]
    var otherSite: [String]
    var keptMilliseconds: UInt64
    var baseRevision: Revision
    var baseHash: Digest
    var revision: Revision
    var hash: Digest
    var signedRevision: Revision
    /// The end of the newest gap; nil if the site lacks no record.
    var gapRevision: Revision?
    var gapHash: Digest?
}

struct TrailRevision: Codable, Sendable {
    var revision: Revision
}

struct RecordSpan: Codable, Sendable {
    var after: Revision
    var through: Revision
    var fromEnd: Bool
}

/// A value in its binary form, because hashes and signatures cover that form.
struct TrailBytes: Codable, Sendable {
    var coded: Base64

    init(_ value: some Coded) { coded = Base64(value.encoded()) }
}
