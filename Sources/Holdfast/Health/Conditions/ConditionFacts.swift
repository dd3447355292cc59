internal import Primitives

/// What a node looks at to find out what is wrong: about once a second, and whenever somebody asks.
///
/// A new condition is a case of `Kind` and its sentence in `conditions`, here or in `SiteStatus`. Status, metrics and verbs read them from there.
struct ConditionFacts: Sendable {
    /// Everything that can be wrong.
    enum Kind: String, CaseIterable {
        case diskFull = "disk-full"
        case quorumDiskFull = "quorum-disk-full"
        case historiesDiffer = "histories-differ"
        case noQuorum = "no-quorum"
        case noLeader = "no-leader"
        case quarantined
        case noVote = "no-vote"
        case nodeSilent = "node-silent"
        case automationPaused = "automation-paused"
        case nodeSuspected = "node-suspected"
        case nodeSlow = "node-slow"
        case linkSlow = "link-slow"
        case clusterSlow = "cluster-slow"
        case diskFilling = "disk-filling"
        case memoryHigh = "memory-high"
        case openFilesHigh = "open-files-high"
        case changingMembers = "changing-members"
        case joining
        case waitsForPartner = "waits-for-partner"
        case addressClaimed = "address-claimed"
        case oldDisk = "old-disk"
        case renewalFailed = "renewal-failed"
        case incomplete
        case versionLost = "version-lost"
        case lastMember = "last-member"
        case manyRefusals = "many-refusals"
        case massDeletion = "mass-deletion"
        case massDownload = "mass-download"
        case tokenEnding = "token-ending"
        case shortTokenEnding = "short-token-ending"
        case upgradeUnfinished = "upgrade-unfinished"
        case siteFenced = "site-fenced"
        case sitesDiverged = "sites-diverged"
        case trailsDiffer = "trails-differ"
        case standbyStuck = "standby-stuck"
        case siteDrillFailed = "site-drill-failed"
        case siteSilent = "site-silent"
        case linkBroken = "link-broken"
        case siteIncomplete = "site-incomplete"
        case siteSeeding = "site-seeding"
        case sitePaused = "site-paused"
        case siteReplaced = "site-replaced"
        case standbyBehind = "standby-behind"
        case standbyLagging = "standby-lagging"
        case noStandby = "no-standby"
        case lossUnknown = "loss-unknown"
        case backupMissing = "backup-missing"
        case backupOld = "backup-old"
        case backupUnproven = "backup-unproven"
        case backupFailed = "backup-failed"
        case backupDamaged = "backup-damaged"
        case backupExpiring = "backup-expiring"
        case backupStopped = "backup-stopped"
        case archiveBehind = "archive-behind"
        case archiveGap = "archive-gap"
        case bucketUnavailable = "bucket-unavailable"
        case bucketDamaged = "bucket-damaged"
        case bucketExpiring = "bucket-expiring"
        case bucketReadOnly = "bucket-read-only"
        case bucketLeaving = "bucket-leaving"
        case bucketShared = "bucket-shared"
        case bucketNotHeld = "bucket-not-held"
        case bucketGrowing = "bucket-growing"
        case followersFailing = "followers-failing"
        case followersLagging = "followers-lagging"
        case followersHeld = "followers-held"
        case rolloutFailed = "rollout-failed"

        /// At a standby, `siteSilent` is critical instead.
        var severity: Condition.Severity {
            switch self {
            case .renewalFailed, .followersFailing, .followersLagging, .followersHeld, .rolloutFailed: .warning
            case .automationPaused, .sitePaused, .standbyLagging, .backupMissing: .warning
            case .bucketLeaving: .info
            case .bucketUnavailable, .bucketExpiring: .critical
            case .backupExpiring: .warning
            case .bucketDamaged, .bucketReadOnly, .bucketShared, .bucketNotHeld, .bucketGrowing: .warning
            case .diskFull, .historiesDiffer, .noLeader, .quarantined, .siteFenced, .sitesDiverged, .standbyStuck,
                .quorumDiskFull, .addressClaimed, .oldDisk, .noQuorum, .siteReplaced, .linkBroken, .versionLost:
                .critical
            case .trailsDiffer, .tokenEnding: .warning
            case .shortTokenEnding: .info
            case .nodeSlow, .linkSlow, .clusterSlow, .diskFilling, .memoryHigh, .openFilesHigh: .warning
            case .nodeSuspected: .info
            case .backupOld, .backupUnproven, .backupFailed, .backupDamaged, .backupStopped, .archiveBehind,
                .archiveGap:
                .warning
            case .noVote, .nodeSilent, .siteDrillFailed, .siteSilent, .siteIncomplete, .noStandby, .lossUnknown:
                .warning
            case .manyRefusals, .massDeletion, .massDownload: .warning
            case .changingMembers, .joining, .waitsForPartner, .incomplete, .upgradeUnfinished, .siteSeeding,
                .standbyBehind, .lastMember:
                .info
            }
        }

        /// Whether the node writes this into its log when it begins. The other kinds are logged where they arise.
        var isLogged: Bool { [.waitsForPartner, .renewalFailed, .addressClaimed, .oldDisk].contains(self) }

        /// Whether an operator must know this before a forced promotion. A silent primary is the reason for one.
        var standsAgainstPromotion: Bool {
            ![
                .automationPaused, .manyRefusals, .massDownload, .siteSilent, .upgradeUnfinished, .joining,
                .waitsForPartner, .lastMember, .tokenEnding, .shortTokenEnding,
                .nodeSuspected, .nodeSlow, .linkSlow, .clusterSlow, .diskFilling,
                .memoryHigh, .openFilesHigh, .bucketLeaving, .followersFailing, .followersLagging, .followersHeld,
                .rolloutFailed,
            ]
            .contains(self)
        }
    }

    var node: UInt64
    var knowsLeader = true
    /// Why the rows here are served to nobody, and the command that ends it.
    var quarantine: (reason: String, command: String)?
    var isDiskFull = false
    var freeBytes: UInt64 = 0
    var isStandby = false
    /// Bytes of published models that are not here.
    var missingBytes: UInt64 = 0
    var isVoteWithheld = false
    /// Why the audit trails of the two sites do not fit together.
    var trailComplaint: String?
    var claims = Claims()
    var failedRenewal: (reason: String, daysLeft: Int)?
    /// What `AbuseWatch` has found.
    var abuse: [Condition] = []
    /// What `VitalsWatch` has found.
    var measured: [Condition] = []
    /// What is wrong with the backups; only the leader of the primary says so.
    var backups: [Condition] = []
    /// What is wrong with the bucket.
    var bucket: [Condition] = []
    /// What is wrong with this node's followers, and at the leader with the rollouts.
    var serving: [Condition] = []
    /// This node's address, if the node gets no vote until another one joins.
    var waitsForPartnerAt: String?
    /// What only the leader knows; nil at the other nodes, so that nobody says it twice.
    var cluster: ClusterFacts?

    struct ClusterFacts: Sendable {
        var silentMembers: [(node: UInt64, endpoint: String)] = []
        /// The voters whose disks are full, if the others are no quorum.
        var fullQuorum: [UInt64] = []
        var areHistoriesTied = false
        var isChangingMembers = false
        /// New nodes that are on their way to a vote.
        var joining: [UInt64] = []
        /// The feature version in use, and the newest that the leader knows.
        var featureVersion: UInt32 = 0
        var knownFeatureVersion: UInt32 = 0
        /// Nil if the cluster belongs to no pair of sites.
        var site: SiteStatus?
        /// See `RevisionAges.overdue`.
        var overdueRevision: UInt64 = 0
        /// See `SiteRecord.hasLostPeer`.
        var hasLostPeer = false
        /// Published versions with a chunk that no member has.
        var lostVersions: [(name: String, version: String)] = []
        /// The upstream's commit, if the first of them was fetched.
        var lostCommit: String?
        /// Whether the leader is the only member of a cluster that had more.
        var isLastMember = false
        /// What the spares mean for a member that is silent.
        var spareAdvice: [UInt64: SpareAdvice] = [:]
        var automation: Automation?
        /// The conditions about tokens that end soon.
        var endingTokens: [Condition] = []
    }

    /// What is wrong now. `since` is not known here.
    var conditions: [Condition] {
        var found: [Condition] = []
        func add(_ kind: Kind, node: UInt64?, _ text: String, _ command: String? = nil) {
            found.append(Condition(kind, node: node, text, command))
        }
        if !knowsLeader {
            add(.noLeader, node: node, "Node \(node) knows no leader, so it accepts no writes.")
        }
        if let quarantine {
            add(.quarantined, node: node, "Node \(node) serves nothing: \(quarantine.reason).", quarantine.command)
        }
        if isDiskFull {
            let effect = cluster == nil || isStandby ? "It stores no new models." : "Puts and pushes are refused."
            add(
                .diskFull, node: node,
                "The disk of node \(node) is full: \(ByteSize.roundedDown(freeBytes)) are free. \(effect) "
                    + SpaceWatch.remedy(isStandby: isStandby), isStandby ? nil : "holdfast model list")
        }
        if missingBytes > 0 { found.append(.incomplete(node, missingBytes: missingBytes)) }
        if isVoteWithheld {
            add(.noVote, node: node, "The vote of node \(node) does not count until the others have repaired its log.")
        }
        if let (reason, days) = failedRenewal {
            let left = days == 0 ? "less than a day" : days == 1 ? "1 day" : "\(days) days"
            add(
                .renewalFailed, node: node,
                "Node \(node) cannot renew its certificate, which has \(left) left. \(reason)")
        }
        found += conditionsOfPlace + abuse + measured + backups + bucket + serving
        guard let cluster else { return found }
        if let trailComplaint { add(.trailsDiffer, node: nil, trailComplaint, "holdfast audit --verify") }
        for new in cluster.joining {
            add(.joining, node: new, "Node \(new) has joined. New nodes become voters once they hold everything.")
        }
        for (member, endpoint) in cluster.silentMembers {
            var silent = Condition.silent(member, at: endpoint)
            silent.automatic = cluster.spareAdvice[member]?.automatic
            silent.command = cluster.spareAdvice[member]?.command ?? silent.command
            found.append(silent)
        }
        if let paused = cluster.automation?.condition { found.append(paused) }
        if !cluster.fullQuorum.isEmpty {
            let names = cluster.fullQuorum.map { String($0) }.joined(separator: ", ")
            add(
                .quorumDiskFull, node: nil,
                "The disks of nodes \(names) are full, and the other nodes are no quorum. The leader refuses puts and pushes.",
                isStandby ? nil : "holdfast model list")
        }
        if cluster.areHistoriesTied {
            add(
                .historiesDiffer, node: nil,
                "The members have different histories, and no quorum says which is right. Find the wrong node, and replace it.",
                "holdfast cluster status")
        }
        if cluster.isChangingMembers {
            add(
                .changingMembers, node: nil,
                "The members are changing. Until this is over, writes need both majorities.")
        }
        if cluster.featureVersion < cluster.knownFeatureVersion {
            add(
                .upgradeUnfinished, node: nil,
                "The cluster uses feature version \(cluster.featureVersion), and version \(cluster.knownFeatureVersion) is there. "
                    + "Every member must run the new release.")
        }
        // While the link works, the other site delivers them.
        if let (name, version) = cluster.lostVersions.first, cluster.site?.link != .connected {
            let faults = [Kind.bucketDamaged, .bucketUnavailable].map(\.rawValue)
            let mayBeInBucket = bucket.contains { faults.contains($0.id) }
            // A restored cluster may only lack the key.
            let isReader = bucket.contains { $0.id == Kind.bucketReadOnly.rawValue }
            let first =
                mayBeInBucket
                ? "Repair the bucket first: it may have them. If that fails: "
                : isReader ? "The bucket may have them. If it does not, although the cluster has its key: " : ""
            add(
                .versionLost, node: nil,
                "No node has all parts of \(SiteService.list(cluster.lostVersions.map { "\($0.name)@\($0.version)" })). "
                    + "Backups and new nodes cannot become complete. \(first)"
                    + "\(cluster.lostCommit == nil ? "Push" : "Import") the same files again. If nobody has them, run "
                    + "'holdfast cluster scrub', because a file that a disk cannot read now may still be good. "
                    + "If all files are readable, delete the version with 'holdfast model delete \(name)@\(version) --now'.",
                cluster.lostCommit.map { "holdfast model import hf://\(name)@\($0)" }
                    ?? "holdfast model push \(name) DIR --version \(version)")
        }
        if cluster.isLastMember {
            add(
                .lastMember, node: node,
                "Node \(node) is the only member that is left, so no other member has its data. Add two nodes.",
                "holdfast access token create --join")
        }
        if cluster.hasLostPeer {
            add(
                .noStandby, node: nil,
                "This cluster had a second site before it was restored, and has none now. Enroll a new standby.",
                "holdfast site enroll")
        }
        if cluster.site?.isLagging(overdue: cluster.overdueRevision) == true {
            add(
                .standbyLagging, node: nil,
                "The standby lacks writes that are more than \(RevisionAges.lagSecondsMax / 60) minutes old. "
                    + "A failover would lose them.", "holdfast site status")
        }
        found += cluster.endingTokens
        if let site = cluster.site { found += site.conditions }
        return found
    }

    /// What concerns this node's place in the cluster.
    private var conditionsOfPlace: [Condition] {
        let partner = waitsForPartnerAt.map {
            Condition(
                .waitsForPartner, node: node,
                "Node \(node) waits for a partner, because new nodes become voters two at a time. Start one more node.",
                "holdfast serve --data DIR --join \($0) --join-token TOKEN")
        }
        let foreign = claims.foreign.map {
            Condition(
                .addressClaimed, node: node,
                "Another cluster expects its node \($0.node) at the address of node \(node). If node \(node) was started "
                    + "on an empty disk by mistake, stop it.",
                "holdfast cluster status --endpoint \($0.caller)")
        }
        let ahead = claims.ahead.map {
            Condition(
                .oldDisk, node: node,
                "Node \(node) leads alone, but the node at \($0.caller) says that the cluster has grown. If an old copy "
                    + "of its disk was put back, stop node \(node) and replace it.",
                "holdfast cluster status --endpoint \($0.caller)")
        }
        return [partner, foreign, ahead].compactMap { $0 }
    }
}

extension ClusterStatus.Node {
    /// A condition that follows from this node's line in the status: it is silent, or incomplete.
    var condition: Condition? {
        if role == .unreachable { return .silent(id, at: endpoint) }
        return complete ? nil : .incomplete(id, missingBytes: missingBytes)
    }
}

extension Condition {
    init(_ kind: ConditionFacts.Kind, node: UInt64?, _ text: String, _ command: String? = nil) {
        self.init(id: kind.rawValue, severity: kind.severity, node: node, text: text, command: command)
    }

    fileprivate static func silent(_ node: UInt64, at endpoint: String) -> Condition {
        Condition(
            .nodeSilent, node: node,
            "Node \(node) does not answer at \(endpoint). If you cannot bring it back, replace it for good with this command.",
            "holdfast serve --data NEW-DIR --join HOST --replace \(node) --join-token TOKEN")
    }

    /// How long a silent node may just be starting, in milliseconds.
    private static let startMilliseconds: UInt64 = 30_000

    /// This `node-silent` without the advice to replace the node, if the node may be starting or has a successor.
    func withoutHastyAdvice(at endpoint: String, successor: UInt64?, now: UInt64) -> Condition {
        guard let node, successor != nil || now - min(now, since) < Self.startMilliseconds else { return self }
        let advice = successor.map { "Node \($0) is taking its place." } ?? "Start it, unless it is just starting."
        // With spares, the command names the one that will take its place.
        if successor == nil, automatic != nil { return self }
        var calm = self
        (calm.text, calm.command) = ("Node \(node) does not answer at \(endpoint). \(advice)", nil)
        calm.automatic = nil
        return calm
    }

    fileprivate static func incomplete(_ node: UInt64, missingBytes: UInt64) -> Condition {
        Condition(
            .incomplete, node: node,
            missingBytes > 0
                ? "Node \(node) lacks about \(ByteSize.text(missingBytes)) of published models. It fetches what other nodes have."
                : "Node \(node) has not confirmed yet that it has all published models.")
    }

    fileprivate func isSame(as other: Condition) -> Bool { id == other.id && node == other.node }
}

extension [Condition] {
    /// This list with what a later look has found. A known condition keeps its time, and a new one begins at `now`.
    func adding(_ found: [Condition], now: UInt64 = 0) -> [Condition] {
        let dated = found.map { condition in
            var dated = condition
            dated.since = first(where: condition.isSame)?.since ?? now
            return dated
        }
        return dated + filter { !found.contains(where: $0.isSame) }
    }
}

/// The conditions that a node has found, and since when each has been there.
struct ConditionLog: Sendable {
    private(set) var conditions: [Condition] = []
    /// What the last regular look has found.
    private var previous: [Condition] = []

    /// Takes what a regular look has found. A condition ends when two looks in a row miss it, so that nothing flickers.
    mutating func update(_ found: [Condition], now: UInt64) {
        let recent = found + previous
        conditions = conditions.adding(found, now: now).filter { recent.contains(where: $0.isSame) }
        previous = found
    }

    /// Takes what a look between the regular ones has found. Such a look ends no condition.
    mutating func add(_ found: [Condition], now: UInt64) { conditions = conditions.adding(found, now: now) }
}
