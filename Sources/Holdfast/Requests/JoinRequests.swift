internal import Certificates
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Transport

/// The requests with which a new node gets its certificate. A member can read and change everything, so they need a
/// join token or an administrator.
enum JoinRequests {
    /// A new disk asks for an ID, and becomes a learner.
    static let join = request("cluster.join", Applicant.self)
    /// A new disk has chosen its ID. An operator adds it later.
    static let certify = request("cluster.certify", NodeKey.self)
    /// The fingerprint for a new join token.
    static let authority = Request(
        "cluster.authority", Nothing.self, answers: AuthorityName.self, for: .clients, at: .leader)

    static var handlers: [Handler] {
        [
            .task(join) { (asked, call) async throws(HoldfastError) in try await answer(asked, call) },
            .task(certify) { (asked, call) async throws(HoldfastError) in
                guard (1...Limits.nodeIDMax).contains(asked.node) else {
                    throw HoldfastError(
                        .invalidArgument,
                        "The node ID \(asked.node) is not valid. Use a number from 1 to \(Limits.nodeIDMax).")
                }
                let key = try key(asked.key)
                try await call.parts.replica.barrier(deadline: call.deadline)
                try call.parts.members.checkUnused(asked.node)
                try await useToken(of: call, by: key, as: "node \(asked.node)")
                return try await admit(asked.node, key, call)
            },
            .task(authority) { (_, call) async throws(HoldfastError) in
                // A node that is behind may name an authority that still trusts a removed member.
                try await call.parts.replica.barrier(deadline: call.deadline)
                return AuthorityName(
                    fingerprint: call.parts.keyring.authority.fingerprint, milliseconds: WallClock.milliseconds)
            },
        ]
    }

    private static func request<Input>(_ name: String, _ input: Input.Type) -> Request<Input, JoinAnswer> {
        Request(
            name, input, answers: JoinAnswer.self, for: .either([.joining, .everything]), at: .leader, isWrite: true)
    }

    private static func answer(_ asked: Applicant, _ call: Call) async throws(HoldfastError) -> JoinAnswer {
        let (disk, wish) = (asked.incarnation, VoteWish(replaces: asked.replaces ?? 0))
        guard disk != .zero, NodeIdentity.Member.isEndpoint(asked.endpoint),
            Endpoint(asked.endpoint)?.isWildcard == false
        else { throw HoldfastError(.invalidArgument, "A node that joins must name its address and its disk.") }
        let key = try key(asked.key)
        try await call.parts.replica.barrier(deadline: call.deadline)
        // First, so that a mistake in the command does not use up the token.
        let now = call.parts.state.now
        if let refusal = Growth.refusal(
            ofJoining: asked.endpoint, disk, wish, now.members, now.roster, endpointOf: now.endpoint)
        {
            throw HoldfastError(refusal)
        }
        if let old = asked.replaces, wish != .spare { try await call.parts.orphans.checkRemoval(of: old) }
        // After a removal, the same disk is another applicant.
        let removals = now.roster.records.count { $0.incarnation == disk && $0.isRemoved }
        try await useToken(of: call, by: key, as: "disk \(disk.hex) \(removals)")
        try await TrustKeeper(node: call.parts.services).catchUp(deadline: call.deadline)
        let report = try await ClusterRequests.carryOut(.join(endpoint: asked.endpoint, disk: disk, wish: wish), call)
        guard let node = report.addresses.first(where: { $0.incarnation == disk })?.node else {
            throw HoldfastError(.unavailable, "The cluster gave this node no ID. Start the node again.")
        }
        return try await admit(node, key, call)
    }

    private static func key(_ der: Base64) throws(HoldfastError) -> PublicKey {
        guard let key = PublicKey(der: der.bytes) else {
            throw HoldfastError(.invalidArgument, "A node that joins must send a public P-256 key.")
        }
        return key
    }

    /// Binds a join token to one key in one place. The same request may come again, because an answer can get lost.
    private static func useToken(of call: Call, by key: PublicKey, as place: String) async throws(HoldfastError) {
        guard let id = call.sender.token, call.parts.state.access[id]?.kind != .client else { return }
        let user = SHA256.digest(of: key.der + Array(place.utf8))
        let outcome = try await call.parts.services.commands.propose(
            .access(.use(id, .join, by: user)), deadline: call.deadline)
        if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
    }

    private static func admit(_ node: UInt64, _ key: PublicKey, _ call: Call) async throws(HoldfastError) -> JoinAnswer
    {
        try await TrustKeeper(node: call.parts.services).admit(node, key, deadline: call.deadline)
        return JoinAnswer(node: node, cluster: call.parts.members, trust: Base64(call.parts.keyring.trust.encoded()))
    }
}

/// A node that wants to join, and has no ID yet.
struct Applicant: Codable, Sendable {
    /// `HOST:PORT`.
    var endpoint: String
    var incarnation: Incarnation
    /// Its public key, as DER.
    var key: Base64
    /// The ID of the member that the new node replaces. A spare sends `VoteWish.spare.replaces` instead.
    var replaces: UInt64?
}

/// A new node's ID and its public key, as DER.
struct NodeKey: Codable, Sendable {
    var node: UInt64
    var key: Base64
}

struct AuthorityName: Codable, Sendable {
    var fingerprint: Digest
    /// The node's time since 1970.
    var milliseconds: UInt64
}

/// What a new node formats its directory with.
struct JoinAnswer: Codable, Sendable {
    var node: UInt64
    var cluster: MembershipReport
    /// The encoded `Trust`, with the new node's certificate in it.
    var trust: Base64

    /// Formats the directory of the node that has this key; blocks on the disk.
    func format(
        _ directory: String, key: PrivateKey, address: String?, preparation: Preparation? = nil
    ) throws(HoldfastError) {
        let record: Trust
        do {
            record = try Trust(decoding: trust.bytes)
        } catch {
            throw HoldfastError(.incompatible, "The leader's answer cannot be read. Use the release that it runs.")
        }
        var request = cluster.joinRequest(of: node, at: address)
        request.preparation = preparation
        try MemberStores.join(directory, request, keys: try NodeKeys(node: node, key: key, trust: record))
    }
}
