internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// Requests about the cluster and its members.
enum ClusterRequests {
    /// What every member says of itself.
    static let status = Request("cluster.status", Nothing.self, answers: ClusterStatus.self, for: .cluster(.status))
    /// Who is a member, as the node that is asked has applied it.
    static let members = Request(
        "cluster.members", Nothing.self, answers: MembershipReport.self,
        for: .either([.clients, .otherSite, .joining, .enrolling]))
    static let addLearner = change("cluster.addLearner", MemberPlace.self)
    static let promote = change("cluster.promote", NodeNumber.self)
    static let remove = change("cluster.remove", NodeNumber.self)
    static let replace = change("cluster.replace", MemberReplacement.self)
    /// Hands leadership to a voter. Answered once it leads.
    static let transferLeadership = Request(
        "cluster.transferLeadership", NodeNumber.self, answers: Nothing.self, for: .cluster(.members), at: .leader)
    /// The log of this member was damaged: forget what it acknowledged. The answer is the index through which its log must hold everything
    /// before it may vote.
    static let forgetProgress = Request(
        "cluster.forgetProgress", NodeNumber.self, answers: LogPlace.self, for: .members, at: .leader)

    static var handlers: [Handler] {
        [
            .shared(status) {
                await $0.clusterStatus()
            } hideNames: {
                $0.conditions = $0.conditions.map(\.withoutNames)
            },
            .task(members) { (_, call) async throws(HoldfastError) in
                if call.consistency != .stale { try await call.parts.replica.barrier(deadline: call.deadline) }
                return call.parts.members
            },
            .task(addLearner) { (asked, call) async throws(HoldfastError) in
                try await carryOut(.addLearner(asked.node, endpoint: asked.endpoint), call)
            },
            .task(promote) { (asked, call) async throws(HoldfastError) in try await carryOut(.promote(asked.node), call)
            },
            .task(remove) { (asked, call) async throws(HoldfastError) in try await carryOut(.remove(asked.node), call)
            },
            .task(replace) { (asked, call) async throws(HoldfastError) in
                try await carryOut(.replace(old: asked.old, new: asked.new.node, endpoint: asked.new.endpoint), call)
            },
            .task(transferLeadership) { (asked, call) async throws(HoldfastError) in
                // A transfer to another node needs no barrier, so it also works if this node's disk is slow.
                if asked.node == call.parts.identity.node {
                    try await call.parts.services.confirmLeadership(deadline: call.deadline)
                }
                try await call.parts.replica.ask { .transfer($0, to: asked.node) }
                return Nothing()
            },
            .task(forgetProgress) { (asked, call) async throws(HoldfastError) in
                let node = call.parts.services
                return try await node.answering { () throws(ReplicaCore.Refusal) in
                    LogPlace(
                        index: try await LogRepair(node: node).forget(asked.node, patience: call.deadline.patience))
                }
            },
        ] + AddressRequests.handlers
    }

    /// A change of the members. The answer names the members after it.
    private static func change<Input>(_ name: String, _ input: Input.Type)
        -> Request<Input, MembershipReport>
    {
        Request(name, input, answers: MembershipReport.self, for: .cluster(.members), at: .leader, isWrite: true)
    }

    /// Carries a change out at the leader.
    static func carryOut(
        _ request: MembershipRequest, _ call: Call
    ) async throws(HoldfastError) -> MembershipReport {
        if let newcomer = request.newcomer {
            guard (1...Limits.nodeIDMax).contains(newcomer.node), NodeIdentity.Member.isEndpoint(newcomer.endpoint),
                Endpoint(newcomer.endpoint) != nil
            else {
                throw HoldfastError(
                    .invalidArgument,
                    "'\(newcomer.node)=\(newcomer.endpoint)' is not valid. Write ID=HOST:PORT, with an ID from 1 to "
                        + "\(Limits.nodeIDMax)")
            }
        }
        call.parts.spares.operations.add(1, ordering: .relaxed)
        defer { call.parts.spares.operations.subtract(1, ordering: .relaxed) }
        // A change that seems to be done already proposes nothing, so nothing else would ask a quorum.
        try await call.parts.services.confirmLeadership(deadline: call.deadline)
        if let leaver = request.leaver { try await call.parts.orphans.checkRemoval(of: leaver) }
        // The answer must be on its way before the caller gives up.
        let patience = (call.deadline - .milliseconds(300)).patience
        try await call.parts.services.answering { () throws(ReplicaCore.Refusal) in
            try await Reconfiguration.carryOut(request, at: call.parts.services, patience: patience)
        }
        if request.leaver != nil {
            do throws(HoldfastError) {
                // So that no token from after this answer trusts the removed node.
                try await TrustKeeper(node: call.parts.services).catchUp(deadline: call.deadline - .milliseconds(200))
            } catch {
                call.parts.services.log(.notice, "The next leader makes the new authority.", ["reason": error.message])
            }
        }
        return call.parts.members
    }
}

extension NodeParts {
    /// Who is a member, as applied here.
    var members: MembershipReport {
        let now = state.now
        let (everyone, spares) = (now.members.everyone, now.replicated.spares)
        return MembershipReport(
            cluster: identity.cluster, bootstrap: identity.bootstrap, lineage: now.lineage ?? .zero,
            first: identity.members.map {
                MemberAddress(node: $0.node, endpoint: now.endpoint(of: $0.node) ?? $0.endpoint)
            },
            members: now.members,
            addresses: everyone.map { node in
                MemberAddress(
                    node: node, endpoint: now.endpoint(of: node) ?? "",
                    incarnation: now.roster[node]?.incarnation ?? .zero)
            },
            removed: now.roster.records.filter(\.isRemoved).map(\.node),
            nextID: now.roster.nextID(beside: now.members), featureVersion: now.featureVersion,
            site: SiteWord(now.site, own: now.lineage), otherSite: now.site.peer?.site ?? .zero,
            siteRole: SiteStatus.Role(now.site.role), leader: now.leadership.leader, readiness: readiness.rawValue,
            isSuspected: suspected.contains(identity.node), spares: spares.isEmpty ? nil : spares,
            met: services.keyring.trust.isShared
                ? everyone.filter { services.directory.pinnedIncarnation(of: $0) != nil } : nil,
            isEncrypted: services.isEncrypted ? true : nil)
    }
}

/// Names one node.
struct NodeNumber: Codable, Sendable {
    var node: UInt64

    init(_ node: UInt64) { self.node = node }
}

/// A node that is to join, and where it listens.
struct MemberPlace: Codable, Sendable {
    var node: UInt64
    /// `HOST:PORT`.
    var endpoint: String
}

struct MemberReplacement: Codable, Sendable {
    /// The member that leaves.
    var old: UInt64
    var new: MemberPlace
}

struct LogPlace: Codable, Sendable {
    var index: UInt64
}

/// What a node tells of its cluster's members: to callers, to clients that look for more endpoints, and to a node that joins.
struct MembershipReport: Codable, Sendable, Hashable {
    var cluster: String
    var bootstrap: Digest
    /// Zero until it is named.
    var lineage: Lineage
    /// The members of the first configuration, ascending by ID, at their latest addresses.
    var first: [MemberAddress]
    /// The configuration as applied there.
    var members: Members
    /// The members' addresses, ascending by ID; an incarnation where a change has named one.
    var addresses: [MemberAddress]
    /// IDs that were used and are not any more, ascending.
    var removed: [UInt64]
    /// See `Roster.nextID`.
    var nextID: UInt64
    /// The replicated feature version.
    var featureVersion: UInt32
    /// The cluster's pair of sites, if it belongs to one.
    var site: SiteWord?
    /// The lineage of the cluster at the other site; zero if there is none.
    var otherSite = Lineage.zero
    /// What this cluster is in its pair of sites.
    var siteRole: SiteStatus.Role?
    /// The leader; 0 if the node knows none.
    var leader: UInt64?
    /// The `Readiness` of the node that answers, and whether it is suspected of being slow. Older releases say neither.
    var readiness: String?
    var isSuspected: Bool?
    /// The learners that are spares; nil if there are none.
    var spares: [UInt64]?
    /// The members that this node has ever met. It is nil once the cluster has its own certificate authority.
    var met: [UInt64]?
    /// Whether the directory of the node that answers is encrypted; nil if it is not.
    var isEncrypted: Bool?
}

extension MembershipReport {
    /// What the directory of a new node of this cluster is formatted with.
    func joinRequest(of node: UInt64, at address: String?) -> JoinRequest {
        var request = JoinRequest(
            node: node, cluster: cluster, bootstrap: bootstrap, lineage: lineage,
            members: first.map { .init(node: $0.node, endpoint: $0.endpoint) }, address: address,
            nowMilliseconds: WallClock.milliseconds)
        request.formatVersion = max(request.formatVersion, Int(featureVersion))
        return request
    }

    /// Refuses an ID that a new disk may not have. A learner that was added before its directory was made has no disk yet.
    func checkUnused(_ node: UInt64) throws(HoldfastError) {
        if removed.contains(node) || first.contains(where: { $0.node == node }) {
            throw HoldfastError(
                .alreadyExists,
                "The ID \(node) was used before, and IDs are never used again. Take another one, such as \(nextID).")
        }
        let address = addresses.first { $0.node == node }
        if members.voters.contains(node) || (address.map { $0.incarnation != .zero } ?? false) {
            throw HoldfastError(
                .alreadyExists,
                "Node \(node) is already a member, with another disk. Take a new ID, such as \(nextID). If that "
                    + "disk is lost, type: holdfast serve --data DIR --join HOST --replace \(node) --join-token TOKEN")
        }
    }
}
