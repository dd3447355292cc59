internal import NIOCore
internal import RaftCore
internal import ReplicaCore

// The engine's answers on their way to the callers, and its failures in words.
extension Replica {
    func answer(_ caller: Caller, _ answer: Engine.Answer) {
        if case .command(_, let start) = caller, case .outcome = answer { figures.commitTimes.add(since: start) }
        switch (caller, answer) {
        case (.command(let reply, _), .outcome(.refused(let refusal))):
            reply.fail(
                refusal.code == .fenced
                    ? HoldfastError(refusal, details: state.now.fenceDetails) : HoldfastError(refusal))
        case (.command(let reply, _), .outcome(let outcome)): reply.succeed { $0.writeBytes(outcome.encoded()) }
        case (.command(let reply, _), .failed(let failure)): reply.fail(error(failure))
        case (.read(let job), .failed(let failure)): job.reply.fail(error(failure))
        case (.task(let complete), .failed(let failure)): complete(.failure(error(failure)))
        case (.task(let complete), _): complete(.success(answer))
        case (.command, _), (.read, _): preconditionFailure("the engine answered a command or a read with \(answer)")
        }
    }

    /// The refusal that names the leader where it is known.
    func notLeader() -> HoldfastError {
        var details: [String: String] = [:]
        if raft.leader != noNode, raft.leader != raft.id {
            details["leader"] = String(raft.leader)
            if let endpoint = peers.endpoint(of: raft.leader) { details["endpoint"] = endpoint }
        }
        let hint = details["leader"].map { "Node \($0) is." } ?? "The nodes have not elected one yet."
        return HoldfastError(.notLeader, "Node \(raft.id) is not the leader. \(hint)", details: details)
    }

    /// A refusal of consensus in the words of the public interface; nothing of the request has happened.
    func error(_ reason: DropReason) -> HoldfastError {
        switch reason {
        case .noLeader, .notLeader, .notMember:
            notLeader()
        case .transferring(let node):
            HoldfastError(
                .notLeader, "Node \(node) is taking over as the leader. Try again in a moment.",
                details: ["leader": String(node)].merging(
                    peers.endpoint(of: node).map { ["endpoint": $0] } ?? [:], uniquingKeysWith: { first, _ in first }))
        case .uncommittedQuota:
            HoldfastError(.overloaded, "Too many writes wait for a quorum. Try again later.")
        case .readQuota:
            HoldfastError(.overloaded, "Too many reads are waiting. Try again later.")
        case .configurationPending(let index):
            HoldfastError(.unavailable, "Another change of the members is still under way (log index \(index)).")
        case .mustLeaveJoint:
            HoldfastError(.unavailable, "Another change of the members is still under way.")
        case .notJoint, .invalidConfiguration:
            HoldfastError(.invalidArgument, "The change does not fit the configuration: \(reason)")
        case .unknownPeer(let node):
            HoldfastError(.invalidArgument, "Node \(node) is no member.")
        case .impossible(let why):
            HoldfastError(.invalidArgument, "This node ignored the message: \(why)")
        case .contradiction:
            HoldfastError(.unavailable, "This node and its leader have different histories. Ask another node.")
        }
    }
}

extension HoldfastError {
    /// What a caller is told where the failure says all that there is to know.
    init(_ failure: Engine.Failure, knowsLeader: Bool) {
        switch failure {
        case .tooManyCommands: self.init(.overloaded, "Too many writes wait for the disk. Try again later.")
        case .tooManyReads: self.init(.overloaded, "Too many reads are waiting. Try again later.")
        case .late where knowsLeader:
            self.init(
                .deadlineExceeded,
                "The node could not confirm in time that its data is current. See: holdfast cluster status")
        case .late:
            self.init(.unavailable, "The node knows no leader, so its data may be old. See: holdfast cluster status")
        case .notVoter(let node): self.init(.invalidArgument, "node \(node) is not a voter of this cluster")
        case .notTaken(let node):
            self.init(
                .unavailable, "Node \(node) did not take over in time. See whether it runs: holdfast cluster status")
        case .overtaken(let node):
            self.init(.unavailable, "Node \(node) did not take over, because somebody asked for another leader.")
        case .installing:
            self.init(.unavailable, "This node is copying its data from another node. Try again later.")
        case .unknown(.leaderChanged):
            self.init(
                .outcomeUnknown, "The leader changed before it answered.")
        case .unknown: self.init(.outcomeUnknown, "The node stopped before it answered.")
        case .stopping, .quarantined, .failed, .dropped: self.init(.unavailable, "The node is stopping.")
        }
    }
}
