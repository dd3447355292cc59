internal import Certificates
internal import Logging
internal import ReplicaCore
internal import Storage
internal import Transport

/// Who may connect: this node's word on every hello, and on every welcome to its own hellos.
///
/// A member proves its node ID with its key. It must also state the right cluster, bootstrap ID, lineage and incarnation.
/// Which incarnation a member has is known from whoever added it, or from the first disk that this node found at its
/// address, which is pinned durably.
struct AdmissionRules: Sendable {
    let directory: DataDirectory
    let keyring: Keyring
    let state: MemberState
    /// The newest feature version that this node takes part in.
    let featureVersion: UInt32
    /// The replicated feature version as applied here: a member that knows less cannot follow.
    let activeFeatureVersion: @Sendable () -> UInt32

    /// The identity that this node states.
    func identity(endpoint: String) -> PeerIdentity {
        let identity = directory.identity
        let now = state.now
        return PeerIdentity(
            role: .member, cluster: identity.cluster, bootstrap: identity.bootstrap.bytes,
            lineage: (directory.lineage ?? .zero).bytes, nodeID: identity.node,
            incarnation: identity.incarnation.bytes, endpoint: endpoint, featureVersion: featureVersion,
            configurationIndex: now.members.contains(identity.node) ? now.roster.index : 0,
            otherSite: (now.site.peer?.site ?? .zero).bytes)
    }

    /// What is said about a node that is not who it should be. It tells nothing about this cluster.
    static let unproven =
        "The two nodes do not accept each other's certificates. Check the address, and that all first members were "
        + "formatted with the same secret."

    static func sentence(found: UInt64, expected: UInt64) -> String {
        "Node \(found) answers at this address, not node \(expected)."
    }

    /// What the certificates of the other end prove.
    func proof(in chain: [[UInt8]]) -> NodeKeys.Proof { keyring.keys.proof(in: chain, state.now.roster) }

    /// Why a member's hello is refused; nil if it is let in.
    func refusal(of hello: Hello, with proof: NodeKeys.Proof) -> (RefusalCode, String)? {
        guard proof != .nothing else { return (.unauthenticated, Self.unproven) }
        if let refusal = refusal(of: hello) { return refusal }
        let (peer, now) = (hello.identity, state.now)
        if proof.node == peer.nodeID { return twin(peer, now) }
        let isKnownVoter = now.members.voters.contains(peer.nodeID) && keyring.trust[peer.nodeID] != nil
        return isKnownVoter ? (.otherIncarnation, otherDisk(peer, now)) : (.unauthenticated, Self.unproven)
    }

    /// What is wrong with the words of a hello, whoever has sent it.
    func refusal(of hello: Hello) -> (RefusalCode, String)? {
        let own = directory.identity
        if hello.target != 0, hello.target != own.node {
            return (.otherNode, Self.sentence(found: own.node, expected: hello.target))
        }
        if hello.identity.role == .client {
            if hello.purpose == .consensus { return (.notMember, "a client has no consensus connection") }
            if !hello.identity.cluster.isEmpty, hello.identity.cluster != own.cluster {
                return (.otherCluster, otherCluster(hello.identity))
            }
            return nil
        }
        return refusal(of: hello.identity)
    }

    /// Why another member, at either end of a connection, is refused; nil if it is who it should be.
    func refusal(of peer: PeerIdentity) -> (RefusalCode, String)? {
        let own = directory.identity
        guard peer.cluster == own.cluster else { return (.otherCluster, otherCluster(peer)) }
        guard peer.bootstrap == own.bootstrap.bytes else {
            // Formatted again with the members of today, in place of those of the first day: a member's disk is gone.
            let now = state.now
            if now.members.contains(peer.nodeID), let known = incarnation(of: peer.nodeID, now),
                peer.nodeID != own.node, known != Incarnation(peer.incarnation)
            {
                return (.otherIncarnation, otherDisk(peer, now))
            }
            return (
                .otherBootstrap,
                "Node \(peer.nodeID) and node \(own.node) belong to different clusters. One of them was formatted with "
                    + "other members, was restored, or started on an empty disk. Give that node an empty directory: "
                    + "holdfast serve --data DIR --join HOST --join-token TOKEN"
            )
        }
        if let lineage = directory.lineage, let stated = Lineage(peer.lineage), stated != .zero, stated != lineage {
            return (
                .otherLineage,
                "Node \(peer.nodeID) belongs to another cluster with the same name: its cluster ID is \(stated.hex), not "
                    + "\(lineage.hex). Check the address."
            )
        }
        guard peer.nodeID != own.node, peer.nodeID != 0 else {
            return (.notMember, "node \(peer.nodeID) is not another member of cluster '\(own.cluster)'")
        }
        let active = activeFeatureVersion()
        guard peer.featureVersion >= active else {
            return (
                .featureVersion,
                "the cluster uses feature version \(active), and node \(peer.nodeID) knows \(peer.featureVersion): a "
                    + "member may not go back to an older build; start it with the release that the others run"
            )
        }
        guard let incarnation = Incarnation(peer.incarnation), incarnation != .zero else {
            return (.badHello, "node \(peer.nodeID) states no incarnation")
        }
        let now = state.now
        guard now.members.contains(peer.nodeID) else { return stranger(peer, now) }
        guard let known = self.incarnation(of: peer.nodeID, now), known != incarnation else { return nil }
        return (.otherIncarnation, otherDisk(peer, now))
    }

    /// Refuses a second process of a member while this node is connected to the first. A copy of a directory has the same
    /// key and the same incarnation, so only its address tells it apart.
    private func twin(_ peer: PeerIdentity, _ now: MemberState.Values) -> (RefusalCode, String)? {
        guard let first = now.reached[peer.nodeID], first != peer.endpoint else { return nil }
        return (
            .runsElsewhere,
            "Node \(peer.nodeID) already runs at \(NodeIdentity.Member.isEndpoint(first) ? first : "another address"), "
                + "so the directory of the node at \(place(of: peer)) is a copy. Only one of the two may run."
        )
    }

    /// The disk that a member has; nil until a node has found it at the member's address.
    private func incarnation(of node: UInt64, _ now: MemberState.Values) -> Incarnation? {
        if let named = now.roster[node]?.incarnation, named != .zero { return named }
        return directory.pinnedIncarnation(of: node)
    }

    /// A node that is no member of the configuration applied here. One that knows a newer configuration, which makes it a member, is
    /// let in, or a node that was away could never hear a leader that joined meanwhile. Nothing of it is pinned or counted before
    /// that configuration is applied here.
    private func stranger(_ peer: PeerIdentity, _ now: MemberState.Values) -> (RefusalCode, String)? {
        if let record = now.roster[peer.nodeID], record.isRemoved {
            return (
                .removed,
                "Node \(peer.nodeID) was removed from cluster '\(directory.identity.cluster)'. Join again with an empty "
                    + "directory: holdfast serve --data DIR --join \(ownEndpoint(now)) --join-token TOKEN"
            )
        }
        if peer.configurationIndex > now.roster.index { return nil }
        return (
            .notMember,
            "Node \(peer.nodeID) is not a member of cluster '\(directory.identity.cluster)'. Add it with: holdfast cluster "
                + "add-learner \(peer.nodeID)=\(place(of: peer)) --endpoint \(ownEndpoint(now))"
        )
    }

    /// What the operator of a wiped node must do.
    private func otherDisk(_ peer: PeerIdentity, _ now: MemberState.Values) -> String {
        "Node \(peer.nodeID) has another disk than before, so it has forgotten its votes. If the old disk is lost, "
            + "replace the node, with an empty directory: holdfast serve --data DIR --listen \(place(of: peer)) --join "
            + "\(ownEndpoint(now)) --replace \(peer.nodeID) --join-token TOKEN"
    }

    /// The address that a peer states, if it is one: it stands in commands that a person copies into a shell.
    private func place(of peer: PeerIdentity) -> String {
        NodeIdentity.Member.isEndpoint(peer.endpoint) ? peer.endpoint : "HOST:PORT"
    }

    private func ownEndpoint(_ now: MemberState.Values) -> String {
        now.endpoint(of: directory.identity.node) ?? "HOST:PORT"
    }

    /// The same as an error, for connections that this node dialled: what is found at a member's address is pinned.
    func check(_ expected: UInt64, _ peer: PeerIdentity) -> HoldfastError? {
        if peer.nodeID != expected {
            return HoldfastError(
                .incompatible, "Node \(peer.nodeID) answers at the address of node \(expected). Check the address.")
        }
        if let refusal = refusal(of: peer) { return HoldfastError(.incompatible, refusal.1) }
        guard state.now.members.contains(expected), let found = Incarnation(peer.incarnation) else { return nil }
        do throws(DirectoryError) {
            _ = try directory.pin(node: expected, incarnation: found)
            return nil
        } catch {
            return HoldfastError(.unavailable, "This node could not record the disk of node \(expected): \(error)")
        }
    }

    /// The same for a consensus link, which says hello to anybody.
    func check(_ expected: UInt64, _ peer: PeerIdentity, with proof: NodeKeys.Proof) -> HoldfastError? {
        guard case .node(expected, let key) = proof else { return HoldfastError(.incompatible, Self.unproven) }
        if let error = check(expected, peer) { return error }
        if state.now.members.contains(expected) { keyring.met(expected, with: key) }
        return nil
    }

    private func otherCluster(_ peer: PeerIdentity) -> String {
        "this is cluster '\(directory.identity.cluster)', not '\(peer.cluster)'; check the address"
    }
}
