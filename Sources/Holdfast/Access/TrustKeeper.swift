internal import Certificates
internal import Logging
internal import NIOCore
internal import ReplicaCore

/// Renews this node's certificate. At the leader, it also records the keys of nodes and makes new authorities.
struct TrustKeeper: Sendable {
    let node: NodeServices

    /// Runs until it is cancelled.
    func run() async {
        while await node.sleeps(.milliseconds(node.keyring.failure == nil ? 100 : 1_000)) {
            if node.keyring.isDue { await LaneThread.run("hf-renew") { node.keyring.refresh() } }
            guard node.leads, node.commands.isCaughtUpWithStart else { continue }
            do throws(HoldfastError) {
                try await catchUp(deadline: .now() + .seconds(5))
            } catch {
                node.log(.debug, "The leader could not record the members' keys yet.", ["reason": error.message])
                guard await node.sleeps(.milliseconds(500)) else { return }
            }
        }
    }

    /// Records the first members that this leader has met, and makes a new authority if one is needed.
    func catchUp(deadline: NIODeadline) async throws(HoldfastError) {
        for founder in node.keyring.trust.unknownFounders(in: node.state) {
            if let key = node.keyring.key(metAt: founder) { try await admit(founder, key, deadline: deadline) }
        }
        let hasChanged = try await change(deadline: deadline) { keys, state throws(HoldfastError) in
            keys.trust.needsNewAuthority(in: state) ? try keys.succeeding(in: state) : keys.trust
        }
        guard hasChanged else { return }
        node.logger.info("The cluster has a new certificate authority.")
        if node.keyring.trust.ancestry.count > Trust.ancestryMax * 3 / 4 {
            node.logger.warning("A token stops working after about 25 removals of nodes. Replace the oldest tokens.")
        }
    }

    /// Signs a node's key, and records it.
    func admit(_ other: UInt64, _ key: PublicKey, deadline: NIODeadline) async throws(HoldfastError) {
        _ = try await change(deadline: deadline) { keys, state throws(HoldfastError) in
            try keys.admitting(other, key, in: state)
        }
    }

    /// Proposes what `edit` makes, and begins again if another change came first. False if there was nothing to change.
    private func change(
        deadline: NIODeadline, _ edit: (NodeKeys, ReplicatedState) throws(HoldfastError) -> Trust
    ) async throws(HoldfastError) -> Bool {
        while true {
            let keys = node.keyring.keys
            var next = try edit(keys, node.state)
            guard next != keys.trust else { return false }
            next.version += 1
            do throws(HoldfastError) {
                let outcome = try await node.commands.propose(.trust(next), deadline: deadline)
                if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
                return true
            } catch {
                guard error.code == .preconditionFailed, node.keyring.trust != keys.trust else { throw error }
            }
        }
    }
}
