internal import NIOCore
internal import RaftCore
internal import ReplicaCore

// The engine's answers on their way to the callers, and its failures in words.
extension Replica {
    func answer(_ caller: Caller, _ answer: Engine.Answer) {
        switch (caller, answer) {
        case (.command(let reply), .outcome(.refused(let refusal))):
            reply.fail(
                refusal.code == .fenced
                    ? HoldfastError(refusal, details: state.now.fenceDetails) : HoldfastError(refusal))
        case (.command(let reply), .outcome(let outcome)): reply.succeed { $0.writeBytes(outcome.encoded()) }
        case (.command(let reply), .failed(let failure)): reply.fail(error(failure))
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
        let hint = details["leader"].map { "node \($0) does" } ?? "no leader is known yet"
        return HoldfastError(.notLeader, "node \(raft.id) does not lead; \(hint)", details: details)
    }

    /// A refusal of consensus in the words of the public interface; nothing of the request has happened.
    func error(_ reason: DropReason) -> HoldfastError {
        switch reason {
        case .noLeader, .notLeader, .notMember:
            notLeader()
        case .transferring(let node):
            HoldfastError(
                .notLeader, "leadership is being handed to node \(node)",
                details: ["leader": String(node)].merging(
                    peers.endpoint(of: node).map { ["endpoint": $0] } ?? [:], uniquingKeysWith: { first, _ in first }))
        case .uncommittedQuota:
            HoldfastError(.overloaded, "too many bytes wait to be committed; try again later")
        case .readQuota:
            HoldfastError(.overloaded, "too many reads wait; try again later")
        case .configurationPending(let index):
            HoldfastError(.unavailable, "a configuration change at index \(index) is still under way")
        case .mustLeaveJoint:
            HoldfastError(.unavailable, "a configuration change is still under way")
        case .notJoint, .invalidConfiguration:
            HoldfastError(.invalidArgument, "the change does not fit the configuration: \(reason)")
        case .unknownPeer(let node):
            HoldfastError(.invalidArgument, "node \(node) is no member")
        case .impossible(let why):
            HoldfastError(.invalidArgument, "the message was ignored: \(why)")
        case .contradiction:
            HoldfastError(.unavailable, "this node and its leader have different histories; ask another node")
        }
    }
}

extension HoldfastError {
    /// What a caller is told where the failure says all that there is to know.
    init(_ failure: Engine.Failure, knowsLeader: Bool) {
        switch failure {
        case .tooManyCommands: self.init(.overloaded, "too many commands wait for the log; try again later")
        case .tooManyReads: self.init(.overloaded, "too many reads wait for a round; try again later")
        case .late where knowsLeader:
            self.init(.deadlineExceeded, "no quorum confirmed the leader in time, so the read was not served")
        case .late:
            self.init(.unavailable, "no leader is known, so the read cannot be proved current; try --stale")
        case .notVoter(let node): self.init(.invalidArgument, "node \(node) is not a voter of this cluster")
        case .notTaken(let node):
            self.init(.unavailable, "node \(node) did not take over in time; is it running and caught up?")
        case .overtaken(let node):
            self.init(.unavailable, "another transfer took the place of the one to node \(node)")
        case .installing:
            self.init(.unavailable, "a state snapshot is being installed on this node; try again when it is")
        case .unknown(.leaderChanged):
            self.init(
                .outcomeUnknown, "the leader changed before the answer; ask again to learn whether it happened")
        case .unknown: self.init(.outcomeUnknown, "the node stopped before the answer")
        case .stopping, .quarantined, .failed, .dropped: self.init(.unavailable, "the node is stopping")
        }
    }
}
