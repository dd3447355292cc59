/// What the procedures of a pair of sites use besides: questions to the other site, and the chunks here.
package protocol SiteServices: Services {
    /// Where the nodes of this cluster are, `HOST:PORT`.
    var endpoints: [String] { get }
    /// How the other site recognises them.
    var keys: SiteKeys { get }
    /// Another site has begun a higher epoch. From now on, this node acknowledges no write of a lower one.
    func hear(_ epoch: UInt64)

    // Questions to the other site. Any of its nodes may answer (`SiteSource`); `unavailable` if none does in time.

    func answer(to poll: SitePoll, from peer: SitePeer) async throws(Refusal) -> SitePollAnswer
    func hashes(after revisions: [UInt64], at peer: SitePeer) async throws(Refusal) -> [Digest]
    func chunks(
        of upload: UploadID, number: UInt64, from first: UInt64, at peer: SitePeer
    ) async throws(Refusal) -> [ChunkID]
    func uploads(at peer: SitePeer) async throws(Refusal) -> SiteUploads
    func seedTarget(for report: SiteReport, at peer: SitePeer) async throws(Refusal) -> SeedTarget
    func seedOffers(on request: SeedRowsRequest, at peer: SitePeer) async throws(Refusal) -> [SeedOffer]

    /// Brings these chunks here: from a member that has them, and only the rest from the other site, at the link's
    /// pace. Stops if this node no longer leads, or the site's epoch changes.
    ///
    /// - Parameter isEarly: their version is not published yet.
    func gather(_ chunks: [ChunkID], from peer: SitePeer, isEarly: Bool) async throws(Refusal)
    /// Names a quorum that has all chunks of an upload. The other members fetch what they lack from those who have it.
    func receipts(for upload: UploadID, count: UInt64) async throws(Refusal) -> [Publication.Receipt]
    /// Keeps chunks that no row names. They may be removed once the answer is gone.
    func pin(_ chunks: [ChunkID]) -> any Sendable
}

/// The first word of one site to the other, and all later ones: who I am and where I stand, and how much of the feed I
/// would take.
package struct SitePoll: Sendable {
    package var report: SiteReport
    /// Bytes of entries that the sender takes; 0 for none.
    package var bytesMax: UInt64
    /// Where the sender's nodes are.
    package var endpoints: [String]
    /// `AccessNews.through` of the list that the sender has.
    package var accessHeard: UInt64 = 0

    package init(report: SiteReport, bytesMax: UInt64, endpoints: [String]) {
        self.report = report
        self.bytesMax = bytesMax
        self.endpoints = endpoints
    }
}

/// The answer to a poll, with where the nodes of the site that answers are.
package struct SitePollAnswer: Sendable {
    package var answer: SiteAnswer
    package var endpoints: [String]
    /// Bytes of the feed that are kept for the standby: about what it lacks.
    package var heldBytes: UInt64
    /// An operator has paused the link at the site that answers.
    package var isPaused: Bool
    package var keys = SiteKeys()
    /// For the standby, if it lacks changes of tokens or roles and has not heard of the last one.
    package var accessNews: AccessNews?

    package init(answer: SiteAnswer, endpoints: [String], heldBytes: UInt64, isPaused: Bool = false) {
        self.answer = answer
        self.endpoints = endpoints
        self.heldBytes = heldBytes
        self.isPaused = isPaused
    }
}

extension SiteServices {
    /// The site as applied here.
    package func view() async throws(Refusal) -> SiteView {
        try await read { rows in try SiteView(loading: rows) }
    }

    /// The site as applied here, and how a position of the other site relates to its feed.
    package func look(at position: SitePosition) async throws(Refusal) -> (SiteView, SiteFeed.Relation) {
        try await read { rows in
            let view = try SiteView(loading: rows)
            return (view, try SiteFeed.relation(of: position, at: view.state, rows: rows))
        }
    }

    /// Proposes a command about this site, and throws what it is refused with.
    @discardableResult
    package func propose(
        _ command: SiteCommand, patience: Duration = .seconds(10)
    ) async throws(Refusal) -> Outcome {
        let outcome = try await propose(.site(command), patience: patience)
        if case .refused(let refusal) = outcome { throw refusal }
        return outcome
    }

    /// Asks the other site where it stands, and for as much of its feed as `bytesMax` allows. What this answers is all
    /// that a site believes of the other one.
    ///
    /// - Throws: `incompatible` if another cluster answers, or if the answer names an impossible epoch.
    package func poll(
        _ peer: SitePeer, as view: SiteView, bytesMax: UInt64 = 0
    ) async throws(Refusal) -> SitePollAnswer {
        guard let own = view.report else { throw Refusal(.unavailable, "The cluster is still starting. Try again.") }
        var poll = SitePoll(report: own, bytesMax: bytesMax, endpoints: endpoints)
        poll.accessHeard = view.record.accessNews.through
        let answer: SitePollAnswer
        do throws(Refusal) {
            answer = try await self.answer(to: poll, from: peer)
        } catch {
            let isUnknown = error.code == .unauthenticated || error.code == .preconditionFailed
            throw isUnknown && view.record.formerSite != nil ? Refusal(error.code, SiteLink.recovered) : error
        }
        let other = answer.answer.report
        guard other.site == peer.site else { throw .anotherCluster }
        // A replaced site must stop, whatever epochs the other two sites have begun without it.
        guard view.record.believes(other) || answer.answer.hasReplaced(own.site, view.record) else {
            throw Refusal(
                .incompatible,
                "The other site claims epochs \(other.epoch) and \(other.seen), but this site knows none "
                    + "above \(view.record.seen). No site gets so far ahead, so the other one was given false "
                    + "data. Set it up again as a new standby.")
        }
        return answer
    }

    /// Brings every chunk of an upload here.
    package func gather(
        all upload: UploadID, number: UInt64, from peer: SitePeer, window: Int
    ) async throws(Refusal) {
        var next: UInt64 = 0
        while true {
            let first = next
            let page = try await read { rows in
                try ModelReader.chunks(of: upload, number: number, from: first, limit: window, rows: rows)
            }
            guard let last = page.last else { return }
            try await gather(page.map(\.id), from: peer, isEarly: false)
            next = last.ordinal + 1
        }
    }
}

extension Refusal {
    /// Another cluster answers at the addresses of the other site.
    package static var anotherCluster: Refusal {
        Refusal(
            .incompatible,
            "At the addresses of the other site, another cluster answers. If that site was recovered or "
                + "restored, set up a new standby.")
    }
}
