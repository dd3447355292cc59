internal import OrderedTasks
internal import ReplicaCore

// What the procedures of a pair of sites have of a simulated node: chunks, and a link that nobody can depend on.
extension SimulatedServices: SiteServices {
    /// How long an answer over the link is waited for.
    private static let patience = Duration.seconds(3)
    private static let gatherPause = Duration.milliseconds(200)
    private static let gatherTries = 50

    private var sites: TwoSites {
        guard let sites = world.sites else { preconditionFailure("a cluster by itself runs no procedure of sites") }
        return sites
    }

    // MARK: The other site

    var endpoints: [String] { ended == nil ? sites.endpoints[own.place] : [] }

    /// The simulated link has no certificates.
    var keys: SiteKeys { SiteKeys() }

    func hear(_ epoch: UInt64) {
        guard ended == nil else { return }
        sites.checks.acknowledgements.learns(own, process.life, epoch)
        process.engine.heardEpoch = max(process.engine.heardEpoch, epoch)
    }

    func answer(to poll: SitePoll, from peer: SitePeer) async throws(Refusal) -> SitePollAnswer {
        try await ask({ "poll: \(poll.report.text)" }, { "answer: \($0.answer.text)" }) { source throws(Refusal) in
            try await source.answer(to: poll, patience: Self.patience)
        }
    }

    func hashes(after revisions: [UInt64], at peer: SitePeer) async throws(Refusal) -> [Digest] {
        try await ask({ "hashes of \(revisions)" }, { "\($0.count) hashes" }) { source throws(Refusal) in
            try await source.hashes(after: revisions, patience: Self.patience)
        }
    }

    func chunks(
        of upload: UploadID, number: UInt64, from first: UInt64, at peer: SitePeer
    ) async throws(Refusal) -> [ChunkID] {
        try await ask({ "list upload \(upload.low) from \(first)" }, { "\($0.count) chunks" }) {
            source throws(Refusal) in
            try await source.chunks(of: upload, number: number, from: first)
        }
    }

    func uploads(at peer: SitePeer) async throws(Refusal) -> SiteUploads {
        try await ask({ "uploads?" }, { "\($0.open.count) uploads" }) { source throws(Refusal) in
            source.uploads()
        }
    }

    func seedTarget(for report: SiteReport, at peer: SitePeer) async throws(Refusal) -> SeedTarget {
        try await ask({ "a seed from \(report.position.revision)?" }, { "seed to \($0.position.revision)" }) {
            source throws(Refusal) in
            try await source.seedTarget(for: report, patience: Self.patience)
        }
    }

    func seedOffers(on request: SeedRowsRequest, at peer: SitePeer) async throws(Refusal) -> [SeedOffer] {
        try await ask(
            { "\(request.leaves.count) ranges as of \(request.target.revision)" },
            { "ranges, the same or with so many rows: \($0.map { $0.rows?.count.description ?? "same" })" }
        ) { source throws(Refusal) in
            try await source.seedOffers(on: request, patience: Self.patience)
        }
    }

    /// Asks any node of the other site, which answers by its own procedure.
    private func ask<Reply: Sendable>(
        _ text: @escaping @Sendable () -> String, _ replyText: @escaping @Sendable (Reply) -> String,
        _ question: @escaping @Sendable (SiteSource<SimulatedServices>) async throws(Refusal) -> Reply
    ) async throws(Refusal) -> Reply {
        try await call(patience: Self.patience) { call, reply in
            send(to: sites.anyNode(of: 1 - own.place), call, text) { [own] there in
                let source = SiteSource(node: there, settings: there.sites.settings)
                there.run { () throws(Refusal) in
                    try await question(source)
                } then: { result in
                    there.send(to: own, call, { Self.text(result, replyText) }) { _ in reply(result) }
                }
            }
        }
    }

    private static func text<Reply>(_ result: Result<Reply, Refusal>, _ text: (Reply) -> String) -> String {
        switch result {
        case .success(let reply): text(reply)
        case .failure(let refusal): "refused: \(refusal.message)"
        }
    }

    private func send(
        to target: SiteNode, _ call: UInt64, _ text: @escaping @Sendable () -> String,
        _ arrives: @escaping @Sendable (SimulatedServices) -> Void
    ) {
        guard ended == nil else { return }
        sites.send(LinkMessage(from: own, to: target, number: call, text: text, arrives: arrives))
    }

    // MARK: Chunks

    /// Asks members, or the other site, again and again: whoever is asked may lack the chunk, or be silent.
    func gather(_ chunks: [ChunkID], from peer: SitePeer, isEarly: Bool) async throws(Refusal) {
        let epoch = state.site.epoch
        for _ in 0..<Self.gatherTries {
            guard leads, state.site.epoch == epoch else { break }
            let lacking = chunks.filter { !process.isSafe($0, since: nil) }
            if lacking.isEmpty { return }
            for chunk in lacking {
                if sites.dice.chance(perMille: 500) { process.fetch(chunk) } else { askForChunk(chunk) }
            }
            guard await sleeps(Self.gatherPause) else { break }
        }
        throw Refusal(.unavailable, "not every chunk can be had")
    }

    private func askForChunk(_ chunk: ChunkID) {
        let (call, own) = (nextCall(), own)
        send(to: sites.anyNode(of: 1 - own.place), call, { "chunk \(chunk.word3)?" }) { there in
            guard there.process.canRead(chunk) else { return }
            there.send(to: own, call, { "chunk \(chunk.word3)" }) { here in
                let process = here.process
                if !process.node.chunks.holds(chunk), !process.fetching.contains(chunk) {
                    process.write(chunk, for: nil)
                }
            }
        }
    }

    func receipts(for upload: UploadID, count: UInt64) async throws(Refusal) -> [Publication.Receipt] {
        guard ended == nil else { throw .stopping }
        let publication = Publication(
            upload: upload, name: "", version: nil, root: .zero, bytes: 0, chunks: count, files: 0, durableOn: [])
        process.publishes.removeAll { $0.publication.upload == upload }
        process.publishes.append(PublishRun(ticket: .nobody, publication: publication, isStaged: true))
        let call = nextCall()
        gathering.append((upload, call))
        defer { gathering.removeAll { $0.call == call } }
        for _ in 0..<Self.gatherTries {
            let end = await wait(call, for: Self.gatherPause) { process.askForReceipts() }
            if end == .done { return receipts.removeValue(forKey: upload) ?? [] }
            guard leads else { break }
            // The upload was closed meanwhile.
            guard process.publishes.contains(where: { $0.publication.upload == upload }) else { return [] }
        }
        throw Refusal(.unavailable, "the chunks are not on a quorum yet")
    }

    /// The simulated shelf removes what no row names, pinned or not: what came early may have to come again.
    func pin(_ chunks: [ChunkID]) -> any Sendable { chunks }

    /// A quorum holds every chunk of a version that the other site has published.
    func gathered(_ found: [Publication.Receipt], for upload: UploadID) {
        guard let call = gathering.first(where: { $0.upload == upload })?.call, waits.finish(call) else { return }
        receipts[upload] = found.sorted { $0.node < $1.node }
    }
}

extension SiteCommand {
    /// What the story calls it.
    var name: String {
        switch self {
        case .apply(let shipment): "apply \(shipment.entries.count) behind \(shipment.after.revision)"
        case .acknowledge(let word): "acknowledge \(word.position.revision)"
        case .stage(let stage): "stage \(stage.ids.count) of \(stage.name)@\(stage.version)"
        case .follow(let follow): "follow epoch \(follow.epoch) at \(follow.position.revision)"
        case .rewind(let rewind): "rewind \(rewind.from.revision) to \(rewind.revision)"
        case .fence(let epoch, _): "fence \(epoch)"
        case .grant(_, let to): "grant at \(to.revision)"
        case .promote(let grant): "promote to epoch \(grant.epoch)"
        case .force(let seen): "force above \(seen)"
        case .seed(let head): "seed from \(head.from.revision) to \(head.target.revision)"
        case .seedStep(let step):
            "step of \(step.spans.count) ranges, \(step.spans.reduce(0) { $0 + $1.rows.count }) rows"
        case .seedEnd(let revision): "end of the seed at \(revision)"
        case .seedClear: "removal of a seed's rows"
        default: "\(self)"
        }
    }
}
