// A standby that the feed does not reach any more is brought to the primary's state as of one revision: see
// `SeedRecord`.
//
// ```
//  no seed ─▶ target from the primary ─▶ seed
//  filling ─▶ hash ranges of what is here ─▶ the primary compares ─▶ rows of those that differ
//                 └─ chunks of the versions in them, as for a shipment ─▶ seedStep
//  filled ──▶ seedEnd
// ```
// All that is remembered is replicated: whoever leads next goes on where the seed is.
extension SiteLeader {
    /// Goes on with a seed for about a second; true where there is more to do at once.
    func seedOn(_ view: SiteView, own: SiteReport, from peer: SitePeer) async throws(Refusal) -> Bool {
        let end = node.now + settings.seedTime.nanoseconds
        var view = view
        while node.now < end, node.leads, !Task.isCancelled {
            switch SeedMove(at: view) {
            case .begin: try await beginSeed(view, own, peer)
            case .clear: return true
            case .end(let seed):
                try await node.propose(.seedEnd(revision: seed.target.revision))
                node.log(
                    .notice, "This site is filled, and follows the primary.",
                    [
                        "revision": "\(seed.target.revision)", "rows": "\(seed.rows)", "bytes": "\(seed.bytes)",
                    ])
                return true
            case .fill(let seed):
                do throws(Refusal) {
                    try await fill(seed, from: peer)
                } catch {
                    guard error.code == .reseedRequired else { throw error }
                    // The primary cannot keep that history any longer; what is here already is not asked for again.
                    try await beginSeed(view, own, peer)
                }
            }
            view = try await node.view()
        }
        return true
    }

    private func beginSeed(_ view: SiteView, _ own: SiteReport, _ peer: SitePeer) async throws(Refusal) {
        let target = try await node.seedTarget(for: own, at: peer)
        try await node.propose(
            .seed(
                SeedHead(
                    epoch: view.record.epoch, from: view.position, target: target.position, feedRow: target.feedRow)))
        node.log(.notice, "This site is being filled from the primary.", ["revision": "\(target.position.revision)"])
    }

    private func fill(_ seed: SeedRecord, from peer: SitePeer) async throws(Refusal) {
        let revision = seed.target.revision
        let request = try await node.read { [settings] rows in
            try SeedRowsRequest(
                of: seed, limit: settings.seedLeavesMax, keysMax: settings.seedLeafKeysMax, rows: rows,
                hash: Node.Hash.self)
        }
        let offers = try await node.seedOffers(on: request, at: peer)
        guard !offers.isEmpty else { throw Refusal(.unavailable, "The node that answers at the primary is behind.") }
        let spans = try await node.read { rows in
            try SeedReader.spans(for: offers, from: seed.next, through: revision, rows: rows)
        }
        for var step in SeedStep.steps(
            of: spans, from: seed.next, revision: revision, bytesMax: settings.seedStepBytesMax)
        {
            try node.requireLeader()
            let publishes = try Self.publishes(of: step)
            let lacking = try await node.read { rows in
                try publishes.filter { try !ModelReader.hasPublished($0.record, rows: rows) }
            }
            step.durableOn = try await bring(lacking, from: peer)
            try await node.propose(.seedStep(step))
        }
    }

    /// The versions that a step publishes.
    private static func publishes(of step: SeedStep) throws(Refusal) -> [SiteShipment.Publish] {
        do throws(DecodeError) {
            var publishes: [SiteShipment.Publish] = []
            for span in step.spans { publishes += try span.publishes() }
            return publishes
        } catch {
            throw Refusal(.corrupted, "A version of the primary cannot be read: \(error)")
        }
    }

    /// Removes what a seed has staged that this site gave up: it makes no revision before.
    func clearSeed() async throws(Refusal) {
        while node.leads, !Task.isCancelled {
            guard case .clear(let seed) = SeedMove(at: try await node.view()) else { return }
            let below = try await node.read { [settings] rows in
                try Applier.clearBound(of: seed, rowsMax: settings.seedClearRowsMax, rows: rows)
            }
            try await node.propose(.seedClear(from: seed.clearsFrom, below: below))
        }
    }
}
