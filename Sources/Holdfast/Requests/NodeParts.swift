internal import ChunkReplication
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
    let vitals: VitalsWatch
    let abuse: AbuseWatch
    let services: NodeServices
    let site: SiteService
    let accessLog: AccessLog
    let backups: BackupService
    let bucket: BucketService
    let events: EventLog
    let metricsText: @Sendable ([Condition]) -> String
    /// See `catchUp`.
    let hasCaughtUp = Atomic(false)
    /// See `Provisions`.
    let hasProvisions = Atomic(false)
    let spares = SpareNotes()
    let followers = Mutex(FollowerBoard())
    /// What `RolloutKeeper` has found; empty unless this node leads.
    let failedRollouts = Mutex<[Rollout]>([])
    let layers = LayerHashing()
    let conditionLog = Mutex(ConditionLog())
    let revisionAges = Mutex(RevisionAges())
    /// The kinds of condition that the last regular look found.
    let loggedConditions = Mutex<Set<String>>([])
    /// The members without a connection at the last regular look. Only the control loop may ask `peers` for them.
    let silentMembers = Mutex<[NodeID]>([])

    init(
        identity: NodeIdentity, endpoint: String, replica: Replica, state: MemberState, peers: Peers,
        chunks: NodeChunks, integrity: IntegrityService, orphans: NodeOrphans, snapshots: SnapshotShelf,
        seal: FeatureSeal, versions: PeerVersions, space: SpaceWatch, diskUse: DiskUse, abuse: AbuseWatch,
        vitals: VitalsWatch, services: NodeServices,
        site: SiteService, accessLog: AccessLog, backups: BackupService, bucket: BucketService, events: EventLog,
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
        self.vitals = vitals
        self.abuse = abuse
        self.services = services
        self.site = site
        self.accessLog = accessLog
        self.backups = backups
        self.bucket = bucket
        self.events = events
        self.metricsText = metricsText
    }

    var keyring: Keyring { services.keyring }
}
