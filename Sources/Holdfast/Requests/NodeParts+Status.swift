internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// What a member says of itself to another one.
struct NodeReport: Codable, Sendable {
    var node: ClusterStatus.Node
    /// The highest revision that published a model, as far as the node has applied.
    var publishedRevision: Revision
    /// The replicated feature version as far as the node has applied.
    var featureVersion: UInt32 = 0
    /// What is wrong there and, if it leads, with the cluster.
    var conditions: [Condition] = []
}

extension NodeReport {
    /// How long a node waits for another's word about itself.
    static let patience = TimeAmount.milliseconds(1_000)

    /// Asks a member. One that does not answer is `unreachable`.
    init(of member: NodeID, at endpoint: String, through peers: Peers, deadline: NIODeadline) async {
        let silent = NodeReport(
            node: ClusterStatus.Node(id: member, endpoint: endpoint, role: .unreachable), publishedRevision: 0)
        do throws(CallFailure) {
            let report = try await peers.call(member, NodeRequests.status, Nothing(), deadline: deadline)
            // A node can report only about itself.
            self = report.node.id == member ? report : silent
        } catch {
            self = silent
        }
    }

    /// Whether the node answers, and hears from a leader.
    fileprivate var knowsLeader: Bool {
        node.role != .unreachable && !conditions.contains { $0.id == ConditionFacts.Kind.noLeader.rawValue }
    }
}

// What this node knows of itself, and what the others say.
extension NodeParts {
    /// What this node says of itself.
    var report: NodeReport {
        let now = state.now
        let isQuarantined = now.quarantine != nil
        let (through, missing) = isQuarantined ? (0, chunks.completeness.missingBytes) : chunks.completeness
        let (isFull, freeBytes) = space.report
        var node = ClusterStatus.Node(
            id: identity.node, endpoint: endpoint, role: Self.role(now, identity.node), applied: now.applied.index,
            commit: max(now.commit, now.applied.index), revision: now.applied.revision,
            completeRevision: min(through, now.applied.revision),
            complete: now.standing == .confirmed && !isQuarantined && missing == 0 && through >= now.applied.revision,
            missingBytes: missing,
            quarantined: isQuarantined, feedHash: now.applied.feedHash.hex)
        if services.looks.evicted.areUnverified { node.complete = false }
        node.full = isFull
        node.certificateDaysLeft = Int(keyring.daysLeft.rounded())
        node.freeBytes = freeBytes
        node.usedBytes = diskUse.bytes
        node.roomBytes = space.roomBytes
        if chunks.keeper.form() == .packed { node.packsChunks = true }
        if now.members.everyone != [identity.node], !hasProvisions.load(ordering: .relaxed) { node.complete = false }
        node.voteWithheld = now.hasNoVote || now.standing == .started || now.isMoving
        node.protocolVersion = TransportLimits.protocolVersionMax
        node.featureVersion = seal.known
        return NodeReport(
            node: node, publishedRevision: now.publishedRevision, featureVersion: now.featureVersion,
            // Other conditions stay for two looks. This one would contradict the leader that the status names.
            conditions: conditions.filter {
                $0.id != ConditionFacts.Kind.noLeader.rawValue || now.leadership.leader == noNode
            })
    }

    /// What all members say.
    func clusterStatus() async -> ClusterStatus {
        // A short command has not looked yet.
        if diskUse.bytes == nil, state.now.members.everyone.count == 1 { await diskUse.look() }
        await backups.prepareStatus()
        let own = report
        let now = state.now
        let deadline = NIODeadline.now() + NodeReport.patience
        let reports = await withTaskGroup(of: NodeReport.self) { group in
            for node in now.members.everyone where node != identity.node {
                group.addTask {
                    await NodeReport(
                        of: node, at: now.endpoint(of: node) ?? "", through: self.peers, deadline: deadline)
                }
            }
            // A node that waits to be added is no member: it shows what it knows of them.
            var reports = now.members.contains(identity.node) ? [own] : []
            for await report in group { reports.append(report) }
            return reports
        }
        // A node that has not yet applied the last publish lacks it, though it knows of nothing that it lacks.
        let needed = reports.map(\.publishedRevision).max() ?? 0
        let nodes = reports.map { report in
            var node = report.node
            node.complete = node.complete && node.completeRevision >= needed
            if node.featureVersion == 0, let stated = versions.of(node.id) {
                // A node that does not answer now has said it in its welcome.
                node.protocolVersion = stated.protocolVersion
                node.featureVersion = stated.featureVersion
            }
            return node
        }.sorted { $0.id < $1.id }
        var status = ClusterStatus(
            cluster: identity.cluster, lineage: now.lineage?.hex ?? "", term: now.leadership.term,
            leader: now.leadership.leader == noNode ? nil : now.leadership.leader,
            revision: nodes.map(\.revision).max() ?? 0, nodes: nodes)
        status.featureVersion = reports.map(\.featureVersion).max() ?? 0
        status.siteRole = now.site.role == .alone ? nil : SiteStatus.Role(now.site.role)
        // A leader that is still in office after this wait hears from a quorum, however slowly the others report.
        let answering = nodes.filter { $0.role != .unreachable }.map(\.id)
        let lack =
            answering.contains(state.now.leadership.leader)
            ? nil : Condition.noQuorum(of: now.members, answering: answering)
        if lack != nil { status.leader = nil }
        let said = reports.flatMap(\.conditions)
        // The leader knows more about a silent node: what the spares will do.
        let silences = said.filter { $0.id == ConditionFacts.Kind.nodeSilent.rawValue }
        let lines = nodes.filter { node in node.role != .unreachable || !silences.contains { $0.node == node.id } }
        let seen = (lack.map { [$0] } ?? []) + lines.compactMap(\.condition)
        let time = WallClock.milliseconds
        let found = said.adding(seen, now: time).compactMap { condition -> Condition? in
            guard condition.id == ConditionFacts.Kind.nodeSilent.rawValue, let silent = condition.node else {
                return condition
            }
            // The leader's condition outlasts the silence by two looks.
            if reports.contains(where: { $0.node.id == silent && $0.knowsLeader }) { return nil }
            return condition.withoutHastyAdvice(
                at: now.endpoint(of: silent) ?? "",
                successor: now.members.everyone.first { now.roster[$0]?.wish?.replaces == silent }, now: time)
        }
        status.conditions = Condition.Severity.allCases.flatMap { severity in found.filter { $0.severity == severity } }
        return status
    }

    private static func role(_ now: MemberState.Values, _ node: UInt64) -> ClusterStatus.Node.Role {
        switch now.leadership.role {
        case .leader: .leader
        case .candidate, .preCandidate: .candidate
        // A node that joins is not in its own rows until it has caught up.
        case .follower: now.members.learners.contains(node) || !now.members.contains(node) ? .learner : .follower
        }
    }
}
