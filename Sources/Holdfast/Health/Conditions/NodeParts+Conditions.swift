internal import ChunkReplication
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

// Gathers the conditions of a node from its parts.
extension NodeParts {
    /// What is wrong here and, at the leader, with the cluster. The node looks again first, so the list misses nothing new.
    var conditions: [Condition] {
        let found = facts.conditions
        return conditionLog.withLock { log in
            log.add(found, now: WallClock.milliseconds)
            return log.conditions
        }
    }

    /// Looks for what is wrong; about once a second, on the control loop.
    func lookForConditions() {
        // A process that hangs may keep its connections.
        let connected = peers.connected.subtracting(spares.missing)
        let others = state.now.members.everyone.filter { $0 != identity.node && !connected.contains($0) }
        silentMembers.withLock { $0 = others }
        revisionAges.withLock { $0.note(state.now.applied.revision, at: .now()) }
        space.note(isStandby: state.now.site.role == .standby)
        let found = facts.conditions
        conditionLog.withLock { $0.update(found, now: WallClock.milliseconds) }
        let before = loggedConditions.withLock { exchange(&$0, with: Set(found.map(\.id))) }
        for new in found where !before.contains(new.id) && ConditionFacts.Kind(rawValue: new.id)?.isLogged == true {
            services.log(new.severity == .critical ? .error : .notice, new.text, ["command": new.command ?? ""])
        }
    }

    private var facts: ConditionFacts {
        let now = state.now
        var facts = ConditionFacts(node: identity.node, knowsLeader: now.leadership.leader != noNode)
        if let reason = now.quarantine {
            let cause = seal.directory.quarantineMark?.cause ?? .rows
            facts.quarantine = (reason, cause.command(on: identity.node))
        }
        (facts.isDiskFull, facts.freeBytes) = space.report
        facts.isStandby = now.site.role == .standby
        facts.missingBytes = chunks.completeness.missingBytes
        facts.trailComplaint = site.witness.complaint
        facts.abuse = abuse.conditions
        facts.measured = measuredConditions + refConditions
        facts.backups = backups.conditions
        facts.bucket = bucket.conditions
        facts.serving = servingConditions
        facts.isVoteWithheld = now.hasNoVote
        facts.failedRenewal = keyring.failure.map { ($0, Int(keyring.daysLeft)) }
        let growth = Growth(now.members, now.roster)
        // While the node applies its log again after a crash, the members are those of long ago.
        if now.applied.index >= now.startIndex {
            facts.claims = now.claims.current(configuration: now.roster.index)
            if growth.waitsForPartner == identity.node { facts.waitsForPartnerAt = now.endpoint(of: identity.node) }
        }
        if now.leadership.role == .leader {
            let lost = chunks.lostVersions
            facts.cluster = ConditionFacts.ClusterFacts(
                silentMembers: silentMembers.withLock { $0 }.map { ($0, now.endpoint(of: $0) ?? "") },
                fullQuorum: space.fullQuorum(of: now.members),
                areHistoriesTied: now.isFeedTied, isChangingMembers: now.members.isJoint, joining: growth.joining,
                featureVersion: now.featureVersion, knownFeatureVersion: seal.known,
                site: now.site.role == .alone ? nil : site.knownStatus(now.site, at: now.applied.revision),
                overdueRevision: revisionAges.withLock { $0.overdue }, hasLostPeer: now.site.hasLostPeer,
                lostVersions: lost.map { ($0.name, $0.version) }, lostCommit: lost.first?.fetched?.commit,
                isLastMember: now.members.everyone.count == 1 && now.roster.hasShrunk,
                spareAdvice: spareAdvice, automation: automation)
            facts.cluster?.endingTokens = state.access.endingTokens(
                at: WallClock.milliseconds, isPrimary: now.fence == nil)
        }
        return facts
    }
}

extension Roster {
    /// Whether a member has left, and no other has taken its place.
    fileprivate var hasShrunk: Bool {
        let replaced = Set(records.compactMap { $0.wish?.replaces })
        return records.contains { $0.isRemoved && !replaced.contains($0.node) }
    }
}
