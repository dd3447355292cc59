internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

/// The requests with which a member changes its address: see `Relocation`. A member speaks only for itself.
enum AddressRequests {
    /// I am at this address. Dial me there, unless I also run where you look for me.
    static let announce = Request("node.address", Announcement.self, answers: AddressVerdict.self, for: .members)
    /// Write my address into the log.
    static let move = Request(
        "cluster.move", MemberPlace.self, answers: Nothing.self, for: .members, at: .leader, isWrite: true)

    static var handlers: [Handler] {
        [
            .task(announce) { (asked, call) async throws(HoldfastError) in
                try check(asked.place, call)
                let (parts, now) = (call.parts, call.parts.state.now)
                let partners = await parts.replica.loop.run { parts.peers.partners.compactMap(parts.peers.endpoint) }
                var verdict = AddressVerdict(node: parts.identity.node, finding: .occupied, addresses: partners)
                if let logged = now.endpoint(of: asked.place.node), logged != asked.place.endpoint,
                    let index = asked.loggedAt, index <= now.roster.index
                {
                    verdict.successor = AddressVerdict.Successor(endpoint: logged, loggedAt: now.roster.index)
                } else {
                    verdict.finding = await judge(asked, parts, now)
                }
                return verdict
            },
            .task(move) { (asked, call) async throws(HoldfastError) in
                try check(asked, call)
                try await call.parts.replica.barrier(deadline: call.deadline)
                let (own, now) = (call.parts.identity.node, call.parts.state.now)
                // Another node goes on to say who leads.
                guard now.leadership.role != .leader || asked.node == own || now.reached[asked.node] == asked.endpoint
                else {
                    throw HoldfastError(
                        .preconditionFailed, "The leader has not reached node \(asked.node) at \(asked.endpoint).")
                }
                _ = try await ClusterRequests.carryOut(.move(asked.node, endpoint: asked.endpoint), call)
                return Nothing()
            },
        ]
    }

    private static func check(_ place: MemberPlace, _ call: Call) throws(HoldfastError) {
        guard call.sender.who == .node(place.node) else {
            throw HoldfastError(.permissionDenied, "Only node \(place.node) itself may change its address.")
        }
        guard NodeIdentity.Member.isEndpoint(place.endpoint), Endpoint(place.endpoint)?.isWildcard == false else {
            throw HoldfastError(.invalidArgument, "A member must name an address that others can dial, as HOST:PORT.")
        }
    }

    /// Looks at both addresses of the member, and dials the new one from now on if the member has left the old one.
    private static func judge(_ asked: Announcement, _ parts: NodeParts, _ now: MemberState.Values) async
        -> AddressVerdict.Finding
    {
        let (node, peers) = (asked.place.node, parts.peers)
        guard let logged = now.endpoint(of: node), let new = Endpoint(asked.place.endpoint) else { return .unreachable }
        async let there = peers.probe.look(at: asked.place.endpoint)
        var finding = AddressVerdict.Finding.free
        if logged != asked.place.endpoint, asked.loggedAt == nil {
            let old = await peers.probe.look(at: logged)
            guard old.mark != asked.mark else { return .forwarded }
            let found = old.chain.flatMap { peers.introduction.rules.proof(in: $0).node }
            guard found != node else { return .occupied }
            if case .nobody = old {} else if found == nil { finding = .silent }
        }
        guard await there.mark == asked.mark else { return .unreachable }
        return await parts.replica.loop.run { peers.follow(node, to: new) } ? finding : .occupied
    }
}

/// Where a member says that it is.
struct Announcement: Codable, Sendable {
    var place: MemberPlace
    /// Which process speaks: see `AddressProbe.Sight.mark`.
    var mark: Digest
    /// The index of a configuration that has this address. Nil while the member moves.
    var loggedAt: UInt64?
}

/// What a member makes of an `Announcement`.
struct AddressVerdict: Codable, Sendable {
    enum Finding: String, Codable, Sendable {
        /// The caller certainly runs nowhere else. This node dials the new address.
        case free
        /// The old address does not answer. This node dials the new one.
        case silent
        /// The old address leads to the caller, through a proxy or under another name.
        case forwarded
        /// Another process has the caller's place.
        case occupied
        /// This node does not find the caller at the new address.
        case unreachable
    }

    /// Another process of the caller, to which a newer configuration has given its place.
    struct Successor: Codable, Sendable {
        var endpoint: String
        var loggedAt: UInt64
    }

    /// Who answers.
    var node: UInt64
    var finding: Finding
    /// Where the members are that dial this node. A copy knows the members of its original too, and must not name them.
    var addresses: [String]
    var successor: Successor?
}
