package import RaftCore

/// A wish to change who is a member.
package enum MembershipRequest: Sendable, Hashable {
    case addLearner(NodeID, endpoint: String)
    case promote(NodeID)
    case remove(NodeID)
    /// `new` takes the part of `old`: a voter's once it has all that a voter must have.
    case replace(old: NodeID, new: NodeID, endpoint: String)
    /// A new disk asks for an ID, and becomes a learner.
    case join(endpoint: String, disk: Incarnation, wish: VoteWish)
    /// The nodes that joined by themselves become voters.
    case grow
    /// A member gets another address.
    case move(NodeID, endpoint: String)

    /// The node that leaves the cluster.
    package var leaver: NodeID? {
        switch self {
        case .remove(let node), .replace(let node, _, _): node
        case .addLearner, .promote, .join, .grow, .move: nil
        }
    }

    /// The node that an operator adds, and where it is.
    package var newcomer: MemberAddress? {
        switch self {
        case .addLearner(let node, let endpoint), .replace(_, let node, let endpoint):
            MemberAddress(node: node, endpoint: endpoint)
        case .promote, .remove, .join, .grow, .move: nil
        }
    }
}

/// What a leader knows when it decides about a change of the members.
struct MembershipView: Sendable {
    /// The leader itself.
    var node: NodeID
    var members: Members
    var roster: Roster
    /// `HOST:PORT` of the members.
    var endpoints: [NodeID: String]
    /// A configuration change is in the log and not applied, or may be, or a crash could make its end unknown.
    var isChanging: Bool
    /// Members that answered a moment ago, the leader among them.
    var answering: Set<NodeID>
    /// Members whose log is, but for what is on its way, the leader's.
    var caughtUp: Set<NodeID>
    /// Members that have every published byte, according to their reports to the cluster and to their latest looks at
    /// their disks.
    var complete: Set<NodeID>
    /// Members that have committed writes which the others lack.
    var orphaned: Set<NodeID>
    /// Members that have just looked at their disks.
    var looked: Set<NodeID> = []
}

/// The next step towards what was asked for; a pure decision, made anew after every step, so that a request may be repeated at any
/// leader at any time.
enum MembershipPlan: Equatable {
    /// It is so.
    case done
    /// It cannot be so.
    case refuse(Refusal)
    /// It may become possible; the sentence says what for.
    case wait(String)
    /// It is possible only while the node answers.
    case waitBriefly(String)
    case propose(ConfigurationChange)
    /// These members must first check that they still have their chunks.
    case look(at: [NodeID])
    /// Another node must lead before this one can leave.
    case handOver(to: NodeID)

    init(_ request: MembershipRequest, _ view: MembershipView) {
        if view.members.isJoint || view.isChanging {
            self = .wait("Another change of the members is under way. Try again in a moment.")
            return
        }
        switch request {
        case .addLearner(let node, let endpoint): self = .adding(node, endpoint, besides: nil, view)
        case .promote(let node): self = .promoting(node, view)
        case .remove(let node): self = .removing(node, view)
        case .replace(let old, let new, let endpoint): self = .replacing(old, new, endpoint, view)
        case .join(let endpoint, let disk, let wish): self = .joining(endpoint, disk, wish, view)
        case .grow: self = .growing(view)
        case .move(let node, let endpoint): self = .moving(node, to: endpoint, view)
        }
    }

    /// `besides` is a member whose address the new one may take over.
    static func adding(
        _ node: NodeID, _ endpoint: String, besides old: NodeID?, _ view: MembershipView
    ) -> MembershipPlan {
        if view.members.contains(node) {
            guard let known = view.endpoints[node], known != endpoint else { return .done }
            return .refuse(
                Refusal(
                    .alreadyExists,
                    "Node \(node) is already a member, at \(known). Give the new node another ID, such as "
                        + "\(view.roster.nextID(beside: view.members))."))
        }
        if view.roster[node] != nil {
            return .refuse(view.roster.refusal(ofUsed: node, beside: view.members))
        }
        if let other = view.members.everyone.first(where: { view.endpoints[$0] == endpoint && $0 != old }) {
            return .refuse(
                Refusal(
                    .alreadyExists,
                    "Node \(other) already has the address \(endpoint). Choose another address, or remove that node: "
                        + "holdfast cluster remove \(other)"))
        }
        guard view.members.everyone.count < Limits.membersMax else {
            return .refuse(
                Refusal(.resourceExhausted, "A cluster has at most \(Limits.membersMax) members. Remove one first."))
        }
        return .propose(ConfigurationChange([.init(.addLearner, node)]))
    }

    private static func promoting(_ node: NodeID, _ view: MembershipView) -> MembershipPlan {
        if view.members.voters.contains(node) { return .done }
        guard view.members.contains(node) else { return .refuse(stranger(node)) }
        if let lack = lack(of: node, view) { return lack }
        return passing(to: view.members.voters + [node], [.init(.addVoter, node)], view)
    }

    private static func removing(_ node: NodeID, _ view: MembershipView) -> MembershipPlan {
        guard view.members.contains(node) else {
            return view.roster[node] == nil ? .refuse(stranger(node)) : .done
        }
        guard !view.orphaned.contains(node) else { return .refuse(.orphaned(node)) }
        let left = view.members.voters.filter { $0 != node }
        guard left.count < view.members.voters.count else {
            // A learner may have the last copy too.
            return lackOfCopies(on: Members(voters: left), view)
                ?? .propose(ConfigurationChange([.init(.remove, node)]))
        }
        guard !left.isEmpty else {
            return .refuse(
                Refusal(
                    .preconditionFailed,
                    "Node \(node) is the only voter, so it cannot leave. Add and promote another node first."
                ))
        }
        return passing(to: left, [.init(.remove, node)], leaving: node, view)
    }

    /// Adds the new node, waits until it holds everything, and exchanges the two.
    static func replacing(
        _ old: NodeID, _ new: NodeID, _ endpoint: String, _ view: MembershipView
    ) -> MembershipPlan {
        guard old != new else {
            return .refuse(
                Refusal(
                    .invalidArgument,
                    "Node \(old) cannot replace itself. Give the new node another ID, such as "
                        + "\(view.roster.nextID(beside: view.members))."))
        }
        guard view.members.contains(old) else {
            if view.roster[old] == nil { return .refuse(stranger(old)) }
            // A repeated request: the first one did it.
            if view.members.contains(new) { return .done }
            return .refuse(
                Refusal(
                    .preconditionFailed,
                    "Node \(old) was already removed. Add the new node with: "
                        + "holdfast cluster add-learner \(new)=\(endpoint)"
                ))
        }
        guard !view.orphaned.contains(old) else { return .refuse(.orphaned(old)) }
        if !view.members.contains(new) || view.endpoints[new] != endpoint {
            let plan = adding(new, endpoint, besides: old, view)
            guard plan == .done else { return plan }
        }
        guard view.members.voters.contains(old) else { return removing(old, view) }
        if view.members.voters.contains(new) {
            // Only a sole voter leaves in a second step.
            if view.members.voters.count == 2 { return removing(old, view) }
            return .refuse(
                Refusal(
                    .preconditionFailed,
                    "Node \(new) already votes, so it cannot take the place of node \(old). To go on with one voter "
                        + "fewer, type: holdfast cluster remove \(old)"))
        }
        if let lack = lack(of: new, view) { return lack }
        // Nobody but the one that leaves could lead: the new one votes beside it first, and is handed the leadership.
        if view.members.voters == [old] { return passing(to: [old, new], [.init(.addVoter, new)], view) }
        return passing(
            to: view.members.voters.filter { $0 != old } + [new], [.init(.addVoter, new), .init(.remove, old)],
            leaving: old, view)
    }

    /// Why a learner cannot vote yet, if so.
    static func lack(of node: NodeID, _ view: MembershipView) -> MembershipPlan? {
        if !view.answering.contains(node) {
            return .waitBriefly(
                "Node \(node) does not answer at \(view.endpoints[node] ?? "its address"). Start it, and try again.")
        }
        if !view.caughtUp.contains(node) {
            return .wait("Node \(node) has not caught up yet. Repeat the command to wait longer.")
        }
        if !view.complete.contains(node) {
            return .wait(
                "Node \(node) is still copying models, or cannot read them from the bucket. Repeat the command to wait longer."
            )
        }
        return nil
    }

    /// Through a joint configuration to these voters, if they can decide and hold what is published.
    static func passing(
        to voters: [NodeID], _ steps: [ConfigurationChange.Step], leaving: NodeID? = nil, _ view: MembershipView
    ) -> MembershipPlan {
        let next = Members(voters: voters)
        let answering = next.voters.filter(view.answering.contains)
        guard next.isQuorum(answering) else {
            return .waitBriefly(
                "After this change, only \(answering.count) of \(voters.count) voters would answer, which is no quorum. "
                    + "First start or replace \(names(next.voters.filter { !answering.contains($0) })).")
        }
        if let lack = lackOfCopies(on: next, view) { return lack }
        if leaving == view.node {
            let able = next.voters.filter { view.answering.contains($0) && view.caughtUp.contains($0) }
            guard let successor = able.first(where: view.complete.contains) ?? able.first else {
                return .wait(
                    "Node \(view.node) cannot hand its leadership over, because no other voter has caught up. "
                        + "Try again in a moment.")
            }
            return .handOver(to: successor)
        }
        return .propose(ConfigurationChange(steps, transition: .jointImplicit))
    }

    /// What keeps these voters from having everything published on a quorum of them; nil if they have it. They must
    /// look at their disks first, because files may have disappeared since their last reports.
    private static func lackOfCopies(on next: Members, _ view: MembershipView) -> MembershipPlan? {
        let complete = next.voters.filter { view.complete.contains($0) && view.answering.contains($0) }
        guard next.isQuorum(complete) else {
            return .wait(
                "Only \(complete.count) of the \(next.voters.count) remaining voters would hold every published model, which "
                    + "is no quorum. Wait for the others: holdfast cluster status --wait complete")
        }
        let unseen = complete.filter { !view.looked.contains($0) }
        return unseen.isEmpty ? nil : .look(at: unseen)
    }

    /// The refusal of an ID that was never a member's.
    static func stranger(_ node: NodeID) -> Refusal {
        Refusal(
            .notFound, "This cluster has no node \(node). List the nodes with: holdfast cluster members")
    }

    /// "node 2" or "nodes 2, 3".
    static func names(_ nodes: [NodeID]) -> String {
        (nodes.count == 1 ? "node " : "nodes ") + nodes.map { String($0) }.joined(separator: ", ")
    }
}

extension Refusal {
    /// Why a node with the only copy of some writes may not leave.
    package static func orphaned(_ node: UInt64) -> Refusal {
        Refusal(
            .preconditionFailed,
            "Node \(node) has acknowledged writes that the others lack, and these would be lost. Save them first: "
                + "holdfast cluster orphans export \(node) FILE"
        )
    }
}
