internal import NIOCore
internal import ReplicaCore

/// Two sites: one writes, the other follows and can take over. Every verb is carried out by the leader of the cluster that is asked.
extension Store {
    /// What this cluster is in a pair of sites.
    public func siteStatus() async throws(HoldfastError) -> SiteStatus {
        try await router.call(SiteRequests.status, Nothing(), deadline: deadline).checked()
    }

    /// A token with which one other cluster may follow this one, once, within an hour.
    ///
    /// The first call makes one revision, so that the first administrator's token reaches the standby.
    public func enrollSite() async throws(HoldfastError) -> String {
        try await carryOut(SiteRequests.enroll, TokenLife(milliseconds: 3_600_000)).token
    }

    /// Makes this cluster, which must be new, the standby of another.
    ///
    /// - Parameters:
    ///   - endpoints: nodes of the primary, `HOST:PORT`; one that answers is enough. If this cluster cannot reach
    ///     the addresses that the primary's nodes have for each other, it keeps these instead.
    ///   - token: of `enrollSite` there.
    ///   - standby: where the primary reaches this cluster's nodes; nil for the addresses that they have for each other.
    ///   - allowUnencrypted: lets a cluster without encrypted directories follow one that has them.
    /// - Throws: `unauthenticated` for a wrong or expired token, `permissionDenied` for a used one;
    ///   `preconditionFailed` for a cluster that has a history, and if one site cannot reach the other.
    public func followSite(
        at endpoints: [String], token: String, standby: [String]? = nil, allowUnencrypted: Bool = false
    ) async throws(HoldfastError) {
        let place = PrimaryPlace(
            endpoints: endpoints, token: token, standby: standby, allowUnencrypted: allowUnencrypted)
        try await carryOut(SiteRequests.follow, place)
    }

    /// Hands the role of the primary to the other site; loses nothing. Returns when it has taken over and this one follows.
    ///
    /// - Throws: `unavailable` where the standby does not answer: nothing was begun. `preconditionFailed` where it does not get there in
    ///   time: given up, and this site writes on. After the standby was given leave there is no way back: `outcomeUnknown`.
    public func switchOverSite() async throws(HoldfastError) { try await carryOut(SiteRequests.switchOver, Nothing()) }

    /// Makes this standby, or fenced site, the primary without the other's leave. What it does not have is lost to it.
    ///
    /// A primary loses nothing. It goes on even if the other site was promoted by force before. But within a minute of its
    /// own forced promotion, the call changes nothing.
    ///
    /// - Parameter seconds: the loss that is accepted, in time; nil accepts one that nobody knows.
    /// - Returns: what the primary had withdrawn and works again, such as a policy. Tokens that this site knows as
    ///   revoked stay revoked.
    /// - Throws: `preconditionFailed` where more than that may be lost.
    @discardableResult
    public func promoteSite(acceptingLossOf seconds: Double?) async throws(HoldfastError) -> ReturningAccess {
        let loss = AcceptedLoss(
            milliseconds: UInt64(saturating: (seconds ?? 0) * 1_000), acceptsUnknownLoss: seconds == nil)
        return try await carryOut(SiteRequests.promote, loss)
    }

    /// What a forced promotion of this standby would bring back. After one: what nobody has withdrawn again.
    public func returningAccess() async throws(HoldfastError) -> ReturningAccess {
        try await router.call(SiteRequests.comeback, Nothing(), deadline: deadline)
    }

    /// Lets this site follow the other one again: what only this one has is kept as orphans, and undone. Returns when it follows.
    public func rejoinSite() async throws(HoldfastError) { try await carryOut(SiteRequests.rejoin, Nothing()) }

    /// What was undone by rewinds of this site and is kept, up to `limit` after one of them, in the order of the rewinds.
    public func siteOrphans(after last: SiteOrphan? = nil, limit: Int = 1_000) async throws(HoldfastError)
        -> [SiteOrphan]
    {
        var orphans: [SiteOrphan] = []
        while orphans.count < limit {
            let last = orphans.last ?? last
            let place = OrphanPlace(rewind: last?.rewind ?? 0, revision: last?.revision ?? 0)
            let page = try await router.call(SiteRequests.orphans, place, deadline: deadline).orphans
            if page.isEmpty { break }
            do throws(DecodeError) {
                for item in page { orphans.append(try SiteOrphan(item.rewind, Orphan(decoding: item.orphan.bytes))) }
            } catch {
                throw HoldfastError(.incompatible, "The site's orphans cannot be read: \(error)")
            }
        }
        return Array(orphans.prefix(limit))
    }

    /// Forgets the orphans of all rewinds through one (`SiteOrphan.rewind`); the chunks that only they named go with the next sweep.
    ///
    /// - Throws: `preconditionFailed` with `losses` if the primary lacks some of their versions, values or aliases.
    public func dropSiteOrphans(through rewind: UInt64, allowingLoss: Bool = false) async throws(HoldfastError) {
        if !allowingLoss {
            try await refuseLoss(of: "the orphans") { (store, last) throws(HoldfastError) in
                try await store.siteOrphans(after: last).filter { $0.rewind <= rewind }
            }
        }
        try await carryOut(SiteRequests.dropOrphans, RewindNumber(rewind: rewind))
    }

    /// What the feed may keep for a standby that does not keep up: bytes of entries, and their age. Past either it must be seeded anew.
    public func limitSite(bytes: UInt64, seconds: UInt64) async throws(HoldfastError) {
        let (milliseconds, isTooLong) = seconds.multipliedReportingOverflow(by: 1_000)
        try await carryOut(SiteRequests.limit, SiteCaps(bytes: bytes, milliseconds: isTooLong ? .max : milliseconds))
    }

    /// Stops the link, or lets it go on: nothing crosses while it is paused, but the two sites go on hearing of each other. At the standby.
    ///
    /// - Throws: `preconditionFailed` where this site is not the standby.
    public func pauseSite(_ isPaused: Bool) async throws(HoldfastError) {
        try await carryOut(isPaused ? SiteRequests.pause : SiteRequests.resume, Nothing())
    }

    /// How fast chunks may come over the link while this site is the standby; whether it is paused stays as it is.
    public func paceSite(_ pace: LinkPace) async throws(HoldfastError) { try await carryOut(SiteRequests.pace, pace) }

    /// Sends a request that may take all the time that the caller has.
    @discardableResult
    func carryOut<Input, Answer>(_ request: Request<Input, Answer>, _ input: Input) async throws(HoldfastError)
        -> Answer
    {
        let limit = deadline
        return try await router.call(request, input, deadline: limit, attempt: max(limit - .now(), .seconds(1)))
    }
}
