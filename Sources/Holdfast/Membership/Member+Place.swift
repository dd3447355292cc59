internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

// A member's address at its start: the same as before, a new one, or that of a copy.
extension Member {
    /// What a member does between `start` and `open`: it checks that it is no copy of a node that runs, and begins to move
    /// if its address is new.
    ///
    /// - Parameter isNew: the directory was formatted at this start, so the node has listened for claims already.
    func takePlace(
        at door: Door, _ doorway: Doorway, _ configuration: NodeConfiguration, isNew: Bool
    ) async throws(HoldfastError) {
        let directory = stores.directory
        let node = directory.identity.node
        let former = peers.introduction.formerEndpoint
        var isMissed = false
        if !isNew, let former, former != NodeIdentity.noAddress, former != "\(door.listener.endpoint)" {
            let sight = await peers.probe.look(at: former)
            isMissed = sight.mark != peers.probe.ownMark
            if isTwin(sight) {
                // A store of one node may be copied to try something out.
                guard try await isAloneAfterReplay(), configuration.join.isEmpty else {
                    throw refusal(asCopyOf: former)
                }
                logger.warning("This directory is a copy of the node at \(former). The two stores do not share writes.")
            }
        }
        try await takePlaceAlone(at: door, configuration, isNew: isNew)
        if isMissed || configuration.replace != nil { try await waitForReplay() }
        let now = state.now
        if let old = configuration.replace, now.members.contains(node), now.members.contains(old),
            now.roster[node]?.wish?.replaces != old
        {
            logger.warning("This directory belongs to node \(node) already, so the node ignores --replace \(old).")
        }
        // Without `join`, or on all addresses, the node may stand behind a proxy that does not run yet.
        let isWildcard = door.listener.endpoint.isWildcard
        let isAsked = !configuration.join.isEmpty && (!isWildcard || configuration.advertise != nil)
        let mayMove = (isAsked || directory.address == endpoint) && !door.address.isWildcard
        if isMissed, !isAsked, let former, now.endpoint(of: node) == former {
            let listening = door.listener.endpoint
            logger.warning(
                """
                This node listens on \(listening), but the others look for it at \(former). To move it, start it with \
                --listen \(isWildcard ? "HOST:\(listening.port)" : endpoint) --join \(placesToJoin)
                """)
        }
        let isHeld = mayMove && former != nil && former != endpoint
        if isHeld, isMissed { try await requireNamed(by: configuration.join) }
        state.update { $0.isMoving = isHeld }
        if !isHeld { await replica.loop.run { [peers] in peers.letGo() } }
        let relocation = Relocation(member: self, join: configuration.join, mayMove: mayMove, isHeld: isHeld)
        jobs.start([MemberJob("relocation", isAwaited: false) { await relocation.run() }])
    }

    /// Waits until what is known to be committed is applied. After a crash, the rows name the members of long ago.
    func waitForReplay() async throws(HoldfastError) {
        try await FirstStart.wait(.seconds(30)) {
            let now = state.now
            return now.applied.index >= stores.start.hardState.commit || now.quarantine != nil || fault.error != nil
        }
    }

    /// Throws if members run where this directory knows them, and `join` names none of these. Such a node must not just
    /// wait, because it would send its clients on to them.
    func requireNamed(by join: [String]) async throws(HoldfastError) {
        let running = await otherMembers(at: state.now.others(than: stores.directory.identity.node).map(\.description))
        guard !running.isEmpty, !running.values.contains(where: join.contains),
            await otherMembers(at: join).keys.allSatisfy({ running[$0] == nil })
        else { return }
        throw HoldfastError(
            .preconditionFailed,
            "The cluster of \(stores.directory.layout.root) runs, and --join names none of its running nodes. If this "
                + "directory is a copy, start it where it cannot reach them. To move node "
                + "\(stores.directory.identity.node) here, name them: --join \(running.values.sorted().joined(separator: ","))"
        )
    }

    /// Those of the addresses at which other members answer, by the marks of their processes.
    private func otherMembers(at addresses: [String]) async -> [Digest: String] {
        let found = Mutex<[Digest: String]>([:])
        await forEach(addresses, window: addresses.count) { [self] address in
            let sight = await peers.probe.look(at: address)
            guard let chain = sight.chain, let mark = sight.mark, let other = rules.proof(in: chain).node,
                other != stores.directory.identity.node
            else { return }
            found.withLock { $0[mark] = address }
        }
        return found.withLock { $0 }
    }

    /// Whether this is another process with this node's key.
    func isTwin(_ sight: AddressProbe.Sight) -> Bool {
        guard let chain = sight.chain, sight.mark != peers.probe.ownMark else { return false }
        return rules.proof(in: chain) == .node(stores.directory.identity.node, keyring.key.publicKey)
    }

    func refusal(asCopyOf other: String) -> HoldfastError {
        HoldfastError(
            .preconditionFailed,
            "Node \(stores.directory.identity.node) already runs at \(other), so \(stores.directory.layout.root) is a "
                + "copy of its directory. To move the node, stop it there first. An additional node needs an empty "
                + "directory.")
    }

    /// Records durably that the node listens at its present address from now on.
    func recordAddress() async throws(HoldfastError) {
        let directory = stores.directory
        do {
            try await LaneThread.run("hf-open") { [endpoint] in try directory.record(address: endpoint) }
        } catch {
            throw HoldfastError(opening: error, at: directory.layout.root)
        }
    }

    /// What `--join` must name for this node to move: the other members, or the node itself if it is alone.
    var placesToJoin: String {
        let others = state.now.others(than: stores.directory.identity.node)
        return others.isEmpty
            ? (listener.endpoint.isWildcard ? "HOST" : endpoint) : others.map(\.description).joined(separator: ",")
    }
}
