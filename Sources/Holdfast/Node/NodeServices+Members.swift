internal import ChunkReplication
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

// The services that `Reconfiguration` and `LogRepair` need.
extension NodeServices: MemberServices {
    func inspect<Value: Sendable>(_ body: @escaping @Sendable (borrowing Engine) -> Value) async -> Value {
        await replica.loop.run { body(replica.engine) }
    }

    func ask(_ input: @escaping @Sendable (Ticket) -> Engine.Input) async throws(ReplicaCore.Refusal) -> Engine.Answer {
        let stamp = ConfigurationStamp(time: WallClock.milliseconds, sender: Sender.ofCall ?? .cluster)
        return try await refusing { () throws(HoldfastError) in
            try await replica.ask { ticket in
                let asked = input(ticket)
                guard case .change(_, var change) = asked, !change.steps.isEmpty else { return asked }
                change.context = stamp.added(to: change.context)
                return .change(ticket, change)
            }
        }
    }

    func tell(_ input: Engine.Input) async { await replica.loop.run { replica.take(input) } }

    func removeRepairMark() async throws(ReplicaCore.Refusal) {
        do {
            try await LaneThread.run("hf-repair") { () throws(DirectoryError) in try directory.clearRepairMarks([.log])
            }
        } catch {
            throw ReplicaCore.Refusal(.unavailable, error.message)
        }
    }

    func endpoint(of node: NodeID) -> String? { member.now.endpoint(of: node) }

    func visit(_ newcomer: MemberAddress) async throws(ReplicaCore.Refusal) -> Incarnation? {
        guard let endpoint = Endpoint(newcomer.endpoint) else { return nil }
        do throws(TransportError) {
            return Incarnation(try await replica.peers.visit(newcomer.node, at: endpoint).incarnation)
        } catch {
            if case .untrusted(let sentence) = error {
                throw ReplicaCore.Refusal(.preconditionFailed, "The node at \(endpoint) cannot join: \(sentence)")
            }
            // The node may not run yet.
            guard case .refused(let code, let sentence) = error, code != .unavailable, code != .overloaded else {
                return nil
            }
            throw ReplicaCore.Refusal(.preconditionFailed, "The node at \(endpoint) cannot join: \(sentence)")
        }
    }

    func completeness(of node: NodeID, age: Duration, patience: Duration) async throws(ReplicaCore.Refusal) -> UInt64 {
        try await refusing { () throws(HoldfastError) in
            if node == commands.node { try await BackupSecrets(node: self, peers: replica.peers).gather() }
            return try await looks.through(
                at: node, since: .now() - TimeAmount(age), deadline: .now() + TimeAmount(patience))
        }
    }

    func mayDropCache(_ node: NodeID, beside members: [NodeID], patience: Duration) async throws(ReplicaCore.Refusal)
        -> Bool
    {
        let question = LeavingQuestion(node: node, members: members, index: commands.appliedIndex)
        @Sendable func ask(_ member: NodeID) async throws(ReplicaCore.Refusal) -> Bool {
            try await refusing { () throws(HoldfastError) in
                try await replica.peers.ask(
                    member, CopiesRequests.leaving, question, deadline: .now() + TimeAmount(patience)
                ).mayDropCache
            }
        }
        do throws(ReplicaCore.Refusal) {
            if try await ask(node) { return true }
        } catch {
            guard error.code != .corrupted, error.code != .incompatible,
                looks.lastCopies.mayReturn(node, isConnected: member.now.reached[node] != nil)
            else { throw error }
            return false
        }
        looks.lastCopies.noteCheck(at: node)
        await forEach(members.filter { $0 != node && $0 != commands.node }, window: members.count) { member in
            // A failure can be ignored, because the leader repeats this notice while the check runs.
            _ = try? await ask(member)
        }
        return false
    }

    func askToForget(at node: NodeID, patience: Duration) async throws(ReplicaCore.Refusal) -> LogIndex {
        try await refusing { () throws(HoldfastError) in
            try await replica.peers.ask(
                node, ClusterRequests.forgetProgress, NodeNumber(directory.identity.node),
                deadline: .now() + TimeAmount(patience)
            ).index
        }
    }
}
