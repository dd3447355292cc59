internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// The parts of a node that answer requests; the handlers of the `RequestTable` use them.
final class NodeParts: Sendable {
    let identity: NodeIdentity
    let endpoint: String
    let replica: Replica
    let state: MemberState
    let peers: Peers
    let chunks: NodeChunks
    let integrity: IntegrityService
    let orphans: NodeOrphans
    let snapshots: SnapshotShelf
    let seal: FeatureSeal
    let versions: PeerVersions
    let space: SpaceWatch
    let diskUse: DiskUse
    let abuse: AbuseWatch
    let services: NodeServices
    let site: SiteService
    let accessLog: AccessLog
    let backups: BackupService
    let metricsText: @Sendable ([Condition]) -> String
    private let log = Mutex(ConditionLog())
    /// The kinds of condition that the last regular look found.
    private let logged = Mutex<Set<String>>([])
    /// The members without a connection at the last regular look. Only the control loop may ask `peers` for them.
    private let silent = Mutex<[NodeID]>([])

    init(
        identity: NodeIdentity, endpoint: String, replica: Replica, state: MemberState, peers: Peers,
        chunks: NodeChunks, integrity: IntegrityService, orphans: NodeOrphans, snapshots: SnapshotShelf,
        seal: FeatureSeal, versions: PeerVersions, space: SpaceWatch, diskUse: DiskUse, abuse: AbuseWatch,
        services: NodeServices,
        site: SiteService, accessLog: AccessLog, backups: BackupService,
        metricsText: @escaping @Sendable ([Condition]) -> String
    ) {
        self.identity = identity
        self.endpoint = endpoint
        self.replica = replica
        self.state = state
        self.peers = peers
        self.chunks = chunks
        self.integrity = integrity
        self.orphans = orphans
        self.snapshots = snapshots
        self.seal = seal
        self.versions = versions
        self.space = space
        self.diskUse = diskUse
        self.abuse = abuse
        self.services = services
        self.site = site
        self.accessLog = accessLog
        self.backups = backups
        self.metricsText = metricsText
    }

    var keyring: Keyring { services.keyring }

    /// What is wrong here and, at the leader, with the cluster. The node looks again first, so the list misses nothing new.
    var conditions: [Condition] {
        let found = facts.conditions
        return log.withLock { log in
            log.add(found, now: WallClock.milliseconds)
            return log.conditions
        }
    }

    /// Looks for what is wrong; about once a second, on the control loop.
    func lookForConditions() {
        let connected = peers.connected
        let others = state.now.members.everyone.filter { $0 != identity.node && !connected.contains($0) }
        silent.withLock { $0 = others }
        let found = facts.conditions
        log.withLock { $0.update(found, now: WallClock.milliseconds) }
        let before = logged.withLock { exchange(&$0, with: Set(found.map(\.id))) }
        for new in found where !before.contains(new.id) && ConditionFacts.Kind(rawValue: new.id)?.isLogged == true {
            services.log(new.severity == .critical ? .error : .notice, new.text, ["command": new.command ?? ""])
        }
    }

    private var facts: ConditionFacts {
        let now = state.now
        var facts = ConditionFacts(node: identity.node, knowsLeader: now.leadership.leader != noNode)
        if let reason = now.quarantine {
            let cause = seal.directory.repairMarks.last { $0.concernsRows }?.cause ?? .rows
            facts.quarantine = (reason, cause.command(on: identity.node))
        }
        (facts.isDiskFull, facts.freeBytes) = space.report
        facts.missingBytes = chunks.completeness.missingBytes
        facts.trailComplaint = site.witness.complaint
        facts.abuse = abuse.conditions
        facts.backups = backups.conditions
        facts.isVoteWithheld = now.hasNoVote
        facts.failedRenewal = keyring.failure.map { ($0, Int(keyring.daysLeft)) }
        let growth = Growth(now.members, now.roster)
        // While the node applies its log again after a crash, the members are those of long ago.
        if now.applied.index >= now.startIndex {
            facts.claims = now.claims.current(configuration: now.roster.index)
            if growth.waitsForPartner == identity.node { facts.waitsForPartnerAt = now.endpoint(of: identity.node) }
        }
        if now.leadership.role == .leader {
            facts.cluster = ConditionFacts.ClusterFacts(
                silentMembers: silent.withLock { $0 }.map { ($0, now.endpoint(of: $0) ?? "") },
                fullQuorum: space.fullQuorum(of: now.members),
                areHistoriesTied: now.isFeedTied, isChangingMembers: now.members.isJoint, joining: growth.joining,
                featureVersion: now.featureVersion, knownFeatureVersion: seal.known,
                site: now.site.role == .alone ? nil : site.knownStatus(now.site, at: now.applied.revision))
        }
        return facts
    }
}
