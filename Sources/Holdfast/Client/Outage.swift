internal import NIOCore
internal import ReplicaCore
internal import Transport

/// Why no request can succeed at the moment. An election is no outage: enough nodes answer during one.
enum Outage: Sendable, Equatable {
    /// No address answers; `endpoint` is the first of them.
    case unreachable(String, endpoint: String)
    /// A standby has sent the client to its primary, which takes none of the client's tokens.
    case closedPrimary
    /// Too few voters answer.
    case noQuorum(String)

    /// What a client has found at one address.
    enum Finding: Sendable, Equatable {
        /// A node is there, and nothing says that waiting is useless.
        case alive
        /// A node is there, and the client has no token that it takes.
        case closed
        /// Nothing answers; the sentence says why.
        case silent(String)
        /// Nothing has answered in time. A crowd may keep the node busy.
        case late(String)
        /// A node is there. It has no leader, and reaches too few voters.
        case noQuorum(String)
    }

    /// What follows from the findings at all addresses; nil if one of them gives hope.
    init?(_ findings: [String: Finding]) {
        guard !findings.isEmpty, !findings.values.contains(where: { $0 == .alive || $0 == .closed }) else { return nil }
        let addresses = findings.keys.sorted()
        for case .noQuorum(let sentence)? in addresses.map({ findings[$0] }) {
            self = .noQuorum(sentence)
            return
        }
        if findings.count == 1, case .silent(let sentence)? = findings.values.first {
            self = .unreachable("\(sentence) Check the address, or start the node.", endpoint: addresses[0])
        } else {
            self = .unreachable(
                "No node answers at \(addresses.listed("or")). Check the addresses, or start the nodes.",
                endpoint: addresses[0])
        }
    }

    /// The error for a request; nil if this outage does not keep it from succeeding.
    func error(needsQuorum: Bool) -> HoldfastError? {
        switch self {
        case .unreachable(let sentence, let endpoint):
            HoldfastError(.unavailable, sentence, details: ["endpoint": endpoint])
        case .closedPrimary:
            HoldfastError(
                .unauthenticated,
                "The request needs the primary, which does not take this token. A standby's own token works only at the standby."
            )
        case .noQuorum(let sentence): needsQuorum ? HoldfastError(.unavailable, sentence) : nil
        }
    }

    /// Asks one node again and again what it sees, until the task is cancelled. Closes `node` at the end.
    static func look(at node: any RequestTarget, found: (Finding) -> Void) async {
        await withTaskCancellationHandler {
            var asksForStatus = false
            for round in 0... {
                let deadline = NIODeadline.now() + .milliseconds(Router.attemptMilliseconds)
                do throws(CallFailure) {
                    if !asksForStatus {
                        // The status of the cluster can take a second. The node must not count as silent meanwhile.
                        asksForStatus = try await node.call(AccessRequests.ping, Nothing(), deadline: deadline)
                            .maySeeStatus
                        found(.alive)
                    }
                    // Refusals count against a token, and the user has not asked for the status.
                    if asksForStatus { found(try await finding(at: node, deadline: deadline)) }
                } catch {
                    if error.isRefusedHello {
                        found(error.error.code == .unauthenticated ? .closed : .alive)
                    } else if !error.isAnswer, .now() >= deadline {
                        found(.late(error.error.message))
                    } else {
                        found(error.isAnswer ? .alive : .silent(error.error.message))
                    }
                    asksForStatus = false
                }
                guard await Router.sleeps(.milliseconds(round < 10 ? 150 : 1_000)) else { return }
            }
        } onCancel: {
            (node as? RemoteNode)?.close()
        }
    }

    private static func finding(at node: any RequestTarget, deadline: NIODeadline) async throws(CallFailure) -> Finding
    {
        let status = try await node.call(ClusterRequests.status, Nothing(), deadline: deadline)
        let lack = status.conditions.first { $0.id == ConditionFacts.Kind.noQuorum.rawValue }
        return lack.map { .noQuorum($0.text) } ?? .alive
    }
}

extension Condition {
    /// Says how many voters are missing, and which; nil if those that answer are a quorum.
    static func noQuorum(of members: Members, answering: [UInt64]) -> Condition? {
        // While the members change, both the old and the new voters need a majority.
        for voters in [members.voters, members.outgoingVoters] where !voters.isEmpty {
            let silent = voters.filter { !answering.contains($0) }.map { String($0) }
            let count = voters.count - silent.count
            let lacking = voters.count / 2 + 1 - count
            guard lacking > 0 else { continue }
            let nodes = voters.count == members.everyone.count ? "nodes" : "voters"
            let fact =
                count == 0
                ? "No voter answers" : "Only \(count) of \(voters.count) \(nodes) answer\(count == 1 ? "s" : "")"
            let which = lacking == 1 ? "node \(silent.listed("or"))" : "\(lacking) of the nodes \(silent.listed("and"))"
            return Condition(.noQuorum, node: nil, "\(fact), so there is no quorum. Start \(which).")
        }
        return nil
    }
}

extension [String] {
    /// "a, b or c".
    fileprivate func listed(_ word: String) -> String {
        guard let last, count > 1 else { return joined() }
        return "\(dropLast().joined(separator: ", ")) \(word) \(last)"
    }
}
