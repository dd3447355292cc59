internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore

/// Requests about where the versions are. Any node answers them, also without a quorum.
enum CopiesRequests {
    /// Where is this version?
    static let version = Request(
        "model.copies", CopiesQuestion.self, answers: VersionCopies.self, for: .somewhere(.pull),
        on: { .model(.pull, $0.name) })
    /// What does your node have?
    static let node = Request("node.copies", Nothing.self, answers: CopiesReport.self, for: .members)
    /// This node is about to be removed. If you are that node: are your chunks still needed?
    static let leaving = Request("node.leaving", LeavingQuestion.self, answers: LeavingReport.self, for: .members)
    /// What does your site have, if it has this history?
    static let site = Request("site.copies", SiteCopiesQuestion.self, answers: CopiesReport.self, for: .otherSite)
    /// Fetch this chunk from the other site, unless this site has it.
    static let fetch = Request(
        "site.fetchChunk", ChunkName.self, answers: Nothing.self, for: .cluster(.snapshot), at: .leader,
        isOfPrimary: true)

    /// How long a node waits for the other site, which may wait a second for its own members.
    static let sitePatience = TimeAmount.milliseconds(2_500)
    /// A caller must wait longer than that, or it learns nothing while the other site is down.
    static let attempt = sitePatience + .milliseconds(1_500)

    static var handlers: [Handler] {
        [
            .task(version) { (asked, call) async throws(HoldfastError) in
                await call.parts.waitForSurvey(through: asked.revision)
                let found = try await call.parts.whereabouts(of: asked)
                guard var copies = found.versions.first.map(found.copies) else {
                    throw HoldfastError(.notFound, "This node has no such version. See: holdfast model list")
                }
                if !call.rights.allows(.cluster(.status)) { copies.places = [] }
                return copies
            },
            .task(node) { (_, call) async throws(HoldfastError) in try await call.parts.ownCopies() },
            .task(leaving) { (asked, call) async throws(HoldfastError) in
                let copies = call.parts.services.looks.lastCopies
                guard asked.node == call.parts.identity.node else {
                    copies.noteCheck(at: asked.node)
                    return LeavingReport(mayDropCache: false)
                }
                // A node with a full disk cannot catch up, so it checks what its rows name.
                let (isFull, _) = call.parts.space.report
                return LeavingReport(
                    mayDropCache: try await copies.areNeedless(
                        beside: asked.members, at: isFull ? 0 : asked.index, by: .now() + .milliseconds(250)))
            },
            .task(site) { (asked, call) async throws(HoldfastError) in
                var report = try await call.parts.whereabouts(isForOtherSite: true).report
                try await call.parts.requireHistory(of: asked.position)
                report.position = call.parts.position
                report.through = min(report.through, try await call.parts.undeletedThrough(since: asked.position))
                return report
            },
            .task(fetch) { (asked, call) async throws(HoldfastError) in
                guard let peer = call.parts.state.now.site.peer else {
                    throw HoldfastError(.notFound, "The cluster has no second site.")
                }
                let services = call.parts.services
                try await services.answering { () throws(Refusal) in
                    try await services.gather([asked.id], from: peer, isEarly: false)
                }
                return Nothing()
            },
        ]
    }
}

struct ChunkName: Codable, Sendable {
    var id: ChunkID
}

struct SiteCopiesQuestion: Codable, Sendable {
    var position: CopiesReport.Position?
}

struct LeavingQuestion: Codable, Sendable {
    var node: UInt64
    /// As the leader knows them.
    var members: [UInt64]
    /// What the leader has applied.
    var index: UInt64
}

struct LeavingReport: Codable, Sendable {
    var mayDropCache: Bool
}

struct CopiesQuestion: Codable, Sendable {
    var name: String
    var version: String
    /// The revision that published it. A node that is behind waits a moment.
    var revision: Revision
}

extension NodeParts {
    /// Where one version is, or all that are listed. It reads two rows for each version, and none for a chunk.
    ///
    /// - Parameter isForOtherSite: does not ask that site, and adds the versions that it may have undeleted.
    func whereabouts(of one: CopiesQuestion? = nil, isForOtherSite: Bool = false) async throws(HoldfastError)
        -> Whereabouts
    {
        let now = state.now
        let (members, peer) = (now.members.everyone, isForOtherSite ? nil : now.site.peer)
        // A short command has not looked yet.
        if members.count == 1 { try await backups.refresh() }
        async let otherSite = copies(at: peer)
        var found = try await services.answering { () throws(Refusal) in
            try await services.read { rows in
                let all: [StoredVersion] =
                    if let one {
                        try ModelReader.resolve(name: one.name, version: one.version, rows: rows).map { [$0] } ?? []
                    } else {
                        try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows)
                            .filter { $0.origin.kind != .cache }
                    }
                var found = Whereabouts(
                    versions: all.filter { !$0.record.isDeleted || isForOtherSite && $0.record.state == .deleted },
                    members: members, nodes: [:],
                    bucket: try BucketRecord.read(from: rows))
                for record in found.versions.map(\.record)
                where try found.bucket?.hasWhole(record.upload, number: record.uploadNumber, in: rows) == true {
                    found.stored.insert(record.uploadNumber)
                }
                for record in found.versions.map(\.record) where try !ModelReader.hasPublished(record, rows: rows) {
                    found.withoutLists.insert(record.uploadNumber)
                }
                return found
            }
        }
        // After the rows, so that the leader has applied every version in them.
        async let others = copies(at: members.filter { $0 != identity.node })
        let own = try await ownCopies()
        found.nodes = await others
        found.nodes[identity.node] = own
        let withoutLists = found.withoutLists
        for node in Array(found.nodes.keys) { found.nodes[node]?.lacking.formUnion(withoutLists) }
        found.otherSite = await otherSite
        found.repositories = backups.repositories
        return found
    }

    fileprivate func ownCopies() async throws(HoldfastError) -> CopiesReport {
        guard !chunks.isQuarantined else { return CopiesReport(readsBucket: false, serves: false) }
        await waitForSurvey(through: state.now.publishedRevision)
        let (look, survey) = (try await services.looks.evicted.recent(), chunks.latestSurvey)
        var report = CopiesReport()
        if let survey {
            let age = UInt64(clamping: (NIODeadline.now() - min(survey.began, look.began)).nanoseconds / 1_000_000)
            report = CopiesReport(
                through: min(survey.revision, look.revision),
                lookedMilliseconds: max(WallClock.milliseconds, age) - age,
                lacking: Set(survey.lacking), evicted: Set(look.versions.map(\.upload)))
        }
        if let record = services.state.bucket {
            report.hasBucketKey = try await bucket.link.opened(record) != nil
            let end = NIODeadline.now() + ChunkLimits.quickLook * 2
            report.hasTriedBucket = await services.looks.evicted.hasTriedBucket(after: look, by: end)
            // Until the node has scanned its cache, it does not know which chunks it needs from the bucket.
            if look.revision == 0, record.objects > 0 { report.hasTriedBucket = false }
            if report.hasTriedBucket, !look.versions.isEmpty { report.hasTriedBucket = await bucket.isCurrent(by: end) }
            report.readsBucket = report.hasBucketKey && services.looks.evicted.areReadable
        }
        (report.applied, report.losses) = (state.now.applied.revision, services.state.bucket?.losses)
        return report
    }

    /// The node looks at a version a moment after it was published.
    fileprivate func waitForSurvey(through revision: Revision) async {
        let end = NIODeadline.now() + ChunkLimits.quickLook
        while (chunks.latestSurvey?.revision ?? 0) < revision, .now() < end, await services.sleeps(.milliseconds(10)) {}
    }

    private func copies(at members: [UInt64]) async -> [UInt64: CopiesReport] {
        let deadline = NIODeadline.now() + NodeReport.patience
        return await withTaskGroup(of: (UInt64, CopiesReport?).self) { [peers] group in
            for member in members {
                // A member that does not answer has no report.
                group.addTask {
                    (member, try? await peers.ask(member, CopiesRequests.node, Nothing(), deadline: deadline))
                }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    private func copies(at peer: SitePeer?) async -> CopiesReport? {
        guard let peer else { return nil }
        do throws(HoldfastError) {
            let said = try await services.connections.router(to: peer).call(
                CopiesRequests.site, SiteCopiesQuestion(position: position),
                deadline: .now() + CopiesRequests.sitePatience)
            try await requireHistory(of: said.position)
            if state.now.site.role == .primary, said.position?.revision ?? 0 > position.revision {
                // This node may only be behind its leader.
                try await replica.barrier(deadline: .now() + .milliseconds(500))
                guard said.position?.revision ?? 0 <= position.revision else {
                    throw HoldfastError(.preconditionFailed, "The other site is ahead, so it follows another cluster.")
                }
            }
            return said
        } catch {
            return CopiesReport(failure: error.message)
        }
    }

    fileprivate var position: CopiesReport.Position {
        let applied = state.now.applied
        return CopiesReport.Position(revision: applied.revision, hash: applied.feedHash)
    }

    /// A report names versions by their revisions, which mean other versions in another history. The site that is ahead
    /// can tell.
    fileprivate func requireHistory(of other: CopiesReport.Position?) async throws(HoldfastError) {
        guard let other else { return }
        let differs = try await services.answering { () throws(Refusal) in
            try await services.read { rows in
                let own = try AppliedState(loading: rows)
                guard other.revision < own.revision else {
                    return other.revision == own.revision && other.hash != own.feedHash
                }
                // A revision that the feed no longer has proves nothing.
                return try other.revision > 0 && FeedReader.hash(after: other.revision, rows: rows) != other.hash
            }
        }
        if differs { throw HoldfastError(.preconditionFailed, "The two sites have different histories.") }
    }

    /// A report says nothing of deleted versions. So it counts only below the first that the other site may still list.
    fileprivate func undeletedThrough(since other: CopiesReport.Position?) async throws(HoldfastError) -> UInt64 {
        guard let revision = other?.revision, revision < position.revision else { return .max }
        return try await services.answering { () throws(Refusal) in
            try await services.read { rows in
                try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows)
                    .filter { $0.record.isDeleted && $0.modRevision > revision }
                    .map { max($0.publishedRevision, 1) - 1 }.min() ?? .max
            }
        }
    }
}
