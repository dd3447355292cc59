/// Answers the other site: any node of a cluster does, and remembers nothing.
///
/// Invariants:
/// 1. The position in an answer is one that includes everything which was acknowledged before the poll came: the answer waits for a
///    read round. A node that lags, or a leader that was cut off, gives none.
/// 2. A question changes nothing that this site knows of the other one. Its leader asks the other site itself.
/// 3. A standby takes over only when the primary calls it. A copy of the standby sees the same grant, but gets no call.
package struct SiteSource<Node: SiteServices>: Sendable {
    let node: Node
    let settings: SiteSettings

    package init(node: Node, settings: SiteSettings = SiteSettings()) {
        self.node = node
        self.settings = settings
    }

    /// Says where this site stands, with as much of its feed as the other one takes. Keeps (1).
    package func answer(to poll: SitePoll, patience: Duration) async throws(Refusal) -> SitePollAnswer {
        try await node.barrier(patience: patience)
        if SiteLink.mayHandOver(poll.report, to: node.state.site) { try await takeOver() }
        let (view, relation) = try await node.look(at: poll.report.position)
        guard let own = view.report else {
            throw Refusal(.unavailable, "The cluster is still starting. Try again.")
        }
        try Self.admit(poll.report, to: view)
        let answer = try await node.read { rows in
            try SiteAnswer(
                to: poll.report, bytesMax: poll.bytesMax, as: view, own: own, relation: relation, rows: rows)
        }
        var whole = SitePollAnswer(
            answer: answer, endpoints: node.endpoints, heldBytes: view.progress.heldBytes,
            isPaused: view.record.pace.isPaused)
        whole.keys = node.keys
        let (changed, has) = (node.state.access.lastRevision, poll.report.position.revision)
        if SiteLink.follows(poll.report, view.record, own), changed > has, changed != poll.accessHeard {
            whole.accessNews = try await node.read { rows in try AccessNews(after: has, through: changed, rows: rows) }
        }
        return whole
    }

    /// Asks the former primary for its grant, and uses it. Keeps (2) and (3).
    private func takeOver() async throws(Refusal) {
        guard node.state.featureVersion >= FeatureVersion.fifth else { return }
        // With this code, the caller goes on to the next node.
        guard node.leads else { throw Refusal(.unavailable, "Only the standby's leader can take over.") }
        let view = try await node.view()
        guard let peer = view.record.peer, let own = view.report else { return }
        let answer = try await node.poll(peer, as: view).answer
        let commands = SiteLink.commands(
            on: answer, relation: .diverged, at: view.record, own: own, primaryEndpoints: [])
        for case .promote(let grant) in commands { try await node.propose(.promote(grant)) }
    }

    /// Answers a node that has the key of a replaced site. It gets no data, whatever name and role it claims.
    package func answer(toReplaced poll: SitePoll, patience: Duration) async throws(Refusal) -> SitePollAnswer {
        var poll = poll
        poll.report.site = .zero
        return try await answer(to: poll, patience: patience)
    }

    /// A site has only one other. If another cluster was enrolled in place of a standby, the standby gets an error. A
    /// primary or a fenced site gets an answer, because it must learn that it was replaced (`SiteAnswer.hasReplaced`).
    private static func admit(_ asker: SiteReport, to view: SiteView) throws(Refusal) {
        guard asker.role == .standby, let peer = view.record.peer, peer.site != asker.site else { return }
        throw Refusal(
            .preconditionFailed,
            "Another cluster was enrolled in place of this one.")
    }

    /// The chain hashes after some revisions; zero for one that the feed does not have. A member that lags would answer
    /// so where the two sites still agree, and the other one would rewind too far: hence the read round.
    package func hashes(after revisions: [UInt64], patience: Duration) async throws(Refusal) -> [Digest] {
        try await node.barrier(patience: patience)
        return try await node.read { rows in
            try revisions.map { try FeedReader.hash(after: $0, rows: rows) ?? .zero }
        }
    }

    /// Chunk IDs of an upload from an ordinal on, for a standby that is to have them; none at the end.
    package func chunks(
        of upload: UploadID, number: UInt64, from first: UInt64
    ) async throws(Refusal) -> [ChunkID] {
        try await node.read { [settings] rows in
            try ModelReader.chunks(of: upload, number: number, from: first, limit: settings.chunksMax, rows: rows)
                .map(\.id)
        }
    }

    /// What is being pushed, for a standby that would have it early.
    package func uploads() -> SiteUploads { SiteUploads(node.state) }

    /// Orphans after one, as many as fit an answer; none at the end.
    package func orphans(
        after rewind: UInt64, revision: UInt64
    ) async throws(Refusal) -> [(rewind: UInt64, orphan: Orphan)] {
        try await node.read { [settings] rows in
            var bytes = 0
            let found = try Orphan.list(
                after: rewind, revision: revision, limit: settings.orphansMax, rows: rows)
            return Array(
                found.prefix {
                    // The first always fits.
                    let fits = bytes < Limits.sitePollBytesMax
                    bytes += $0.orphan.entry.bytes.count
                    return fits
                })
        }
    }

    /// A client has seen an epoch elsewhere. Anybody may say so: this site waits until it has heard of it from the
    /// other one. Where it does not, that client alone is refused, and whatever it told of stops nobody else.
    package func hear(_ epoch: UInt64, of lineage: Lineage, patience: Duration) async throws(Refusal) {
        let end = node.now + min(patience, settings.hearingPatience).nanoseconds
        while true {
            let record = node.state.site
            guard record.role != .alone, lineage == record.lineage, epoch > record.seen else { return }
            guard node.now < end, await node.sleeps(settings.standbyPause) else {
                throw Refusal(
                    .unavailable,
                    "The other site may have taken over: this client has seen epoch \(epoch), and this "
                        + "site is in epoch \(record.epoch). Use the other site. Only if it is gone for good, "
                        + "type: holdfast site promote --force --accept-loss 0"
                        + " --endpoint \(node.endpoints.joined(separator: ","))")
            }
        }
    }
}

// What a standby is seeded from: this site's rows as of one revision.
extension SiteSource {
    /// Names the revision that a standby is brought to, and keeps history from there on for it.
    package func seedTarget(for asker: SiteReport, patience: Duration) async throws(Refusal) -> SeedTarget {
        try await node.barrier(patience: patience)
        let view = try await node.view()
        guard let peer = view.record.peer, peer.site == asker.site else {
            throw Refusal(.preconditionFailed, "This site fills only its own standby.")
        }
        // Where it stands the standby says itself: what is held for one that the feed still reaches is let go neither
        // by a word that comes late nor by a stranger's.
        let report = try await node.poll(peer, as: view).answer.report
        guard try await node.look(at: report.position).1 == .belowFloor else {
            throw Refusal(
                .preconditionFailed,
                "The standby need not be filled: the history reaches back to revision "
                    + "\(report.position.revision).")
        }
        let held = try await node.propose(.holdForSeed(site: report.site, epoch: report.epoch), patience: patience)
        guard case .done(let revision) = held else {
            throw Refusal(.incompatible, "The cluster did not answer with its revision.")
        }
        try await node.barrier(patience: patience)
        guard let target = try await node.read({ rows in try SeedTarget(at: revision, rows: rows) }) else {
            throw Refusal(.unavailable, "Revision \(revision) is no longer in the history. Try again.")
        }
        return target
    }

    /// Compares ranges of keys with those of the standby, and gives the rows of those that differ.
    package func seedOffers(on request: SeedRowsRequest, patience: Duration) async throws(Refusal) -> [SeedOffer] {
        try await node.barrier(patience: patience)
        let answer = try await node.read { [settings] rows in
            try SeedAnswer(
                to: request, bytesMax: settings.seedOffersBytesMax, leafBytesMax: settings.seedLeafBytesMax, rows: rows,
                hash: Node.Hash.self)
        }
        switch answer {
        case .notOfThisEpoch:
            throw Refusal(.preconditionFailed, "This site is not the primary of epoch \(request.epoch).")
        case .noLongerKept:
            throw Refusal(
                .reseedRequired,
                "The primary reached its limits, and no longer keeps revision \(request.target.revision) "
                    + "for the standby."
            )
        case .offers(let offers): return offers
        }
    }
}
