internal import NIOCore
internal import ReplicaCore

// Questions to the other site.
extension NodeServices {
    /// How long to wait for an answer.
    private static let patience = TimeAmount.seconds(3)
    /// Two megabytes of rows are read and hashed for one answer, and sent.
    private static let seedPatience = TimeAmount.seconds(30)
    /// How long to wait while the members of the other site look for their chunk files.
    static let lookPatience = TimeAmount.seconds(20)

    func answer(to poll: SitePoll, from peer: SitePeer) async throws(ReplicaCore.Refusal) -> SitePollAnswer {
        do throws(ReplicaCore.Refusal) {
            var answer = try await ask(peer, LinkRequests.poll, poll)
            connections.stated.withLock { [answer] in $0 = answer.endpoints }
            // The site answers at addresses that it does not know as its own, such as load balancers. So an operator
            // has given them, and the site's own ones lead nowhere from here.
            if Set(answer.endpoints).isDisjoint(with: peer.endpoints) { answer.endpoints = peer.endpoints }
            return answer
        } catch {
            throw connections.isReplaced(peer) ? .anotherCluster : error
        }
    }

    func hashes(after revisions: [UInt64], at peer: SitePeer) async throws(ReplicaCore.Refusal) -> [Digest] {
        let hashes = try await ask(peer, LinkRequests.hashes, RevisionList(revisions: revisions)).hashes
        guard hashes.count == revisions.count else {
            throw ReplicaCore.Refusal(
                .incompatible, "The other site sent \(hashes.count) hashes for \(revisions.count) revisions.")
        }
        return hashes
    }

    func chunks(
        of upload: UploadID, number: UInt64, from first: UInt64, at peer: SitePeer
    ) async throws(ReplicaCore.Refusal) -> [ChunkID] {
        try await ask(peer, LinkRequests.chunks, SiteChunksRequest(upload: upload, number: number, first: first))
    }

    func uploads(at peer: SitePeer) async throws(ReplicaCore.Refusal) -> SiteUploads {
        try await ask(peer, LinkRequests.uploads, Nothing())
    }

    func seedTarget(for report: SiteReport, at peer: SitePeer) async throws(ReplicaCore.Refusal) -> SeedTarget {
        try await ask(peer, LinkRequests.seed, report, patience: Self.seedPatience)
    }

    func seedOffers(
        on request: SeedRowsRequest, at peer: SitePeer
    ) async throws(ReplicaCore.Refusal) -> [SeedOffer] {
        let offers = try await ask(peer, LinkRequests.rows, request, patience: Self.seedPatience)
        if offers.contains(where: { $0.rows?.isEmpty == false }) { await beforeSeedRows() }
        return offers
    }

    /// Published versions that may lack chunks at the other site, by its own word. Its members look at their disks
    /// first.
    func missingVersions(at peer: SitePeer, by deadline: NIODeadline) async throws(ReplicaCore.Refusal) -> [String] {
        let missing = try await refusing { () throws(HoldfastError) in
            try await connections.router(to: peer).call(
                LinkRequests.missingVersions, Nothing(), deadline: min(deadline, .now() + Self.lookPatience),
                attempt: Self.lookPatience)
        }
        return Array(missing.versions.prefix(SiteStatus.namesMax))
    }

    /// What keeps the standby from following, by its own word.
    func trouble(at peer: SitePeer) async throws(ReplicaCore.Refusal) -> StandbyTrouble {
        let said = try await ask(peer, LinkRequests.trouble, Nothing())
        func short(_ text: String) -> String { String(decoding: text.utf8.prefix(1_024), as: UTF8.self) }
        var fault = said.fault
        if fault.isEmpty, let polled = said.primary, Set(polled).isDisjoint(with: endpoints) {
            fault = "The standby follows \(polled.joined(separator: ", ")), so this cluster may be a copy of that one."
        }
        return StandbyTrouble(fault: short(fault), obstacle: short(said.obstacle), traffic: said.traffic)
    }

    /// The feature version that the other site uses; nil if its release does not say.
    func featureVersion(at peer: SitePeer) async throws(ReplicaCore.Refusal) -> UInt32? {
        try await ask(peer, LinkRequests.trouble, Nothing()).featureVersion
    }

    private func ask<Input, Answer>(
        _ peer: SitePeer, _ request: Request<Input, Answer>, _ input: Input, patience: TimeAmount = patience
    ) async throws(ReplicaCore.Refusal) -> Answer {
        try await refusing { () throws(HoldfastError) in
            try await connections.router(to: peer).call(request, input, deadline: .now() + patience)
        }
    }

    private func ask<Input, Answer>(
        _ peer: SitePeer, _ request: BinaryRequest<Input, Answer>, _ input: Input, patience: TimeAmount = patience
    ) async throws(ReplicaCore.Refusal) -> Answer {
        try await refusing { () throws(HoldfastError) in
            try await connections.router(to: peer).call(request, input, deadline: .now() + patience)
        }
    }
}
