internal import NIOCore
internal import ReplicaCore

extension Store {
    /// Whether everything is all right, and what to do if not. It needs only the verb `status`, and asks for nothing
    /// that the token would be refused. It also answers without a quorum, and at a standby.
    ///
    /// - Throws: only if no node answers, or if the token may not see the status.
    public func overview() async throws(HoldfastError) -> Overview {
        let status = try await settledStatus()
        let brief = changing(router: router, timeout: min(timeout, Self.partPatience))
        async let members = brief.part { (store) async throws(HoldfastError) in
            try await store.router.call(ClusterRequests.members, Nothing(), .stale, deadline: store.deadline).members
        }
        async let site = brief.part { (store) async throws(HoldfastError) -> SiteStatus? in
            status.siteRole != nil && status.hasLeader ? try await store.siteStatus() : nil
        }
        async let vitals = brief.part { (store) async throws(HoldfastError) in try await store.vitals() }
        async let automation = brief.part { (store) async throws(HoldfastError) in try await store.automation() }
        let holdings = await brief.part { (store) async throws(HoldfastError) in
            try await store.router.call(
                OverviewRequests.holdings, Nothing(), deadline: store.deadline, attempt: CopiesRequests.attempt)
        }
        // Refusals count against a token, and may suspend it.
        let serving = await brief.part { (store) async throws(HoldfastError) -> ServingStatus? in
            try holdings.get().models == nil ? nil : try await store.serving(consistency: .stale)
        }
        return await OverviewFacts(
            now: WallClock.milliseconds, status: status, members: members, site: site, vitals: vitals,
            automation: automation, holdings: holdings, serving: serving
        ).overview
    }

    /// A node waits two seconds for another one's followers.
    private static let partPatience = TimeAmount.seconds(4)
    /// An ordinary election is over after 0.6 s, and is no reason to wake anybody.
    private static let electionPatience = TimeAmount.seconds(2)

    private func part<Value: Sendable>(
        _ ask: @Sendable (Store) async throws(HoldfastError) -> Value
    ) async -> Result<Value, HoldfastError> {
        do throws(HoldfastError) {
            return .success(try await ask(self))
        } catch {
            return .failure(error)
        }
    }

    /// The status after an election, and by a node that has a leader if the caller knows one.
    private func settledStatus() async throws(HoldfastError) -> ClusterStatus {
        var status = try await status()
        let end = NIODeadline.now() + min(timeout, Self.electionPatience)
        while !status.hasLeader, !status.has(.noQuorum), await router.pause(.milliseconds(200), until: end) {
            status = try await self.status()
        }
        // The node may be cut off from a cluster that works. A server's visitor gets the view of that server.
        let targets = router.state.withLock { $0.targets }
        guard !status.hasLeader, router.credential == nil, targets.count > 1 else { return status }
        let deadline = NIODeadline.now() + min(timeout, Self.electionPatience)
        return await withTaskGroup(of: ClusterStatus?.self) { [status] group in
            for target in targets {
                // If none has a leader, the first answer stands.
                group.addTask { try? await target.call(ClusterRequests.status, Nothing(), deadline: deadline) }
            }
            for await case let other? in group where other.hasLeader && other.lineage == status.lineage { return other }
            return status
        }
    }
}

extension ClusterStatus {
    /// Whether there is a leader, and it answers.
    var hasLeader: Bool { nodes.contains { $0.id == leader && $0.role != .unreachable } }

    func has(_ kind: ConditionFacts.Kind) -> Bool { conditions.contains { $0.id == kind.rawValue } }
}
