internal import Certificates
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

// The only member of a cluster needs nobody's vote. So it must find out by itself whether it is in the right place.
extension Member {
    private var isAlone: Bool { state.now.members.everyone == [stores.directory.identity.node] }

    /// Whether this is a cluster of one in which nothing was ever written. After a crash, only the whole log shows that.
    private var holdsNothing: Bool {
        let now = state.now
        return now.members.everyone.count == 1 && now.applied.index >= now.startIndex && now.applied.revision == 0
    }

    /// Whether this node is the only member. Changes of the members may still wait in the log, so it waits for those.
    func isAloneAfterReplay() async throws(HoldfastError) -> Bool {
        try await FirstStart.wait(.seconds(30)) {
            let now = state.now
            return !isAlone || fault.error != nil || now.quarantine != nil
                || (now.leadership.role == .leader && now.applied.index >= now.startIndex && now.lineage != nil)
        }
        return isAlone
    }

    /// The part of `takePlace` for a node that began alone: it checks that no other cluster was meant, and records its
    /// address.
    func takePlaceAlone(at door: Door, _ configuration: NodeConfiguration, isNew: Bool) async throws(HoldfastError) {
        let directory = stores.directory
        let own = directory.identity
        // Any other address was given by an operator, and may lead here through a proxy.
        guard own.members.map(\.node) == [own.node], await Endpoint(own.members[0].endpoint)?.isLoopback == true else {
            return
        }
        let address = "\(door.address)"
        let kept = directory.address ?? own.members[0].endpoint
        guard own.isFounder || kept != address else { return }
        guard try await isAloneAfterReplay() else {
            guard configuration.join.isEmpty, !door.listener.endpoint.isWildcard,
                await Endpoint(kept)?.isLoopback == true, await !door.address.isLoopback
            else { return }
            throw HoldfastError(
                .preconditionFailed,
                "The other members know this node at \(kept). To move it to \(address), add --join with their "
                    + "addresses: --join \(placesToJoin)")
        }
        if own.isFounder, !isNew {
            try await refuseToJoin(configuration.join)
            try await FirstStart.wait(await Claim.patience(at: door.address)) {
                acquaintances.isEmpty || !holdsNothing || fault.error != nil
            }
        }
        if let error = fault.error { throw error }
        guard kept != address || state.now.endpoint(of: own.node) != address else { return }
        try await services.answering { () throws(ReplicaCore.Refusal) in
            try await Reconfiguration.carryOut(
                .move(own.node, endpoint: address), at: services, patience: .seconds(30))
        }
        try await recordAddress()
    }

    /// Refuses to serve this cluster of one for an operator who named another cluster. A list that names this node is fine.
    private func refuseToJoin(_ endpoints: [String]) async throws(HoldfastError) {
        guard !endpoints.isEmpty else { return }
        var isNamed = false
        var isOtherCluster = false
        for other in endpoints {
            // The other nodes may not run yet, or may not have joined yet.
            guard let chain = await peers.probe.look(at: other, patience: .seconds(2)).chain,
                CertificateChain(chain)?.node != 0
            else {
                continue
            }
            let proof = keyring.keys.proof(in: chain, state.now.roster)
            if proof == .nothing { isOtherCluster = true }
            if proof.node == identity.nodeID { isNamed = true }
        }
        guard isOtherCluster || !isNamed else { return }
        throw HoldfastError(
            .incompatible,
            "\(stores.directory.layout.root) holds a cluster of its own, so it cannot join \(endpoints[0]). Give --data "
                + "an empty directory, or leave out --join.")
    }

    /// What a hello is told before `open` and after `stop`.
    var closedSentence: String { "the node at \(identity.endpoint) is starting or stopping" }

    /// Looks whether a hello says that another disk belongs here (on the control loop).
    func hearClaim(in hello: Hello, _ chain: [[UInt8]], _ proof: NodeKeys.Proof) {
        guard let claim = Claim(hello) else { return }
        let now = state.now
        let own = identity
        let peer = hello.identity
        if peer.bootstrap == own.bootstrap, peer.lineage == own.lineage || Lineage(peer.lineage) == .zero {
            guard proof.node != nil, now.members.voters == [own.nodeID], claim.configuration > now.roster.index,
                now.claims.ahead?.configuration ?? 0 <= now.roster.index
            else { return }
            state.update { $0.claims.ahead = claim }
        } else if proof == .nothing, stores.directory.identity.isFounder {
            state.update { $0.claims.foreign = claim }
            if holdsNothing, Claim.isProven(by: chain, to: acquaintances) {
                fault.report(claim.refusal(of: stores.directory.layout.root, isFormatted: true))
            }
        }
    }
}
