package import RaftCore

/// The wish of a node that joined by itself: to vote as soon as it can. A learner that an operator added has none.
package struct VoteWish: Sendable, Hashable, Codable {
    /// The member whose place the node takes; 0 if the node comes in addition.
    package var replaces: NodeID

    /// The wish of a spare: it takes the place of whichever voter is lost. No node has this ID, so a leader that knows
    /// no spares refuses the node, instead of giving it a vote. It needs `FeatureVersion.fourth`.
    package static let spare = VoteWish(replaces: .max)

    package init(replaces: NodeID = 0) { self.replaces = replaces }
}

/// Which of the nodes that joined by themselves become voters next.
///
/// An even number of voters survives no more failures than one voter fewer. So nodes get their votes two at a time, and
/// one at a time only if an operator has left an even number.
package struct Growth: Sendable {
    /// Nodes that take the place of a member. They need no partner.
    private(set) var replacements: [(old: NodeID, new: NodeID)] = []
    /// The other learners that want to vote, ascending.
    private(set) var candidates: [NodeID] = []
    /// How many candidates become voters in one step.
    let step: Int
    /// Nodes that are getting their votes in the present joint configuration.
    private var entering: [NodeID] = []

    package init(_ members: Members, _ roster: Roster) {
        step = members.voters.count.isMultiple(of: 2) ? 1 : 2
        for node in members.everyone {
            guard let wish = roster[node]?.wish, wish != .spare else { continue }
            if members.learners.contains(node) {
                if members.contains(wish.replaces) {
                    replacements.append((wish.replaces, node))
                } else {
                    candidates.append(node)
                }
            } else if members.isJoint {
                if !members.outgoingVoters.contains(node) { entering.append(node) }
            } else if members.voters == [wish.replaces, node].sorted() {
                // A sole voter leaves in a second step.
                replacements.append((wish.replaces, node))
            }
        }
    }

    /// The node that gets no vote until another one joins.
    package var waitsForPartner: NodeID? { candidates.count < step ? candidates.first : nil }

    /// The nodes that are on their way to a vote.
    package var joining: [NodeID] { entering + replacements.map(\.new) + (candidates.count < step ? [] : candidates) }

    /// What the operator must correct in the command of a node that joins, if anything.
    package static func refusal(
        ofJoining endpoint: String, _ disk: Incarnation, _ wish: VoteWish, _ members: Members, _ roster: Roster,
        endpointOf: (NodeID) -> String?
    ) -> Refusal? {
        if let known = roster.records.first(where: { $0.incarnation == disk && !$0.isRemoved }) {
            guard known.endpoint != endpoint else { return nil }
            return Refusal(
                .alreadyExists,
                "This directory has already joined as node \(known.node) at another address. Start it with "
                    + "--listen \(known.endpoint)")
        }
        let old = wish.replaces
        guard !members.contains(old) else { return nil }
        if old != 0, wish != .spare, roster[old] == nil { return MembershipPlan.stranger(old) }
        guard let other = members.everyone.first(where: { endpointOf($0) == endpoint }) else { return nil }
        let remedy =
            wish != .spare
            ? "add --replace \(other) to this command"
            : members.voters.contains(other)
                ? "write --replace \(other) in place of --spare" : "first type 'holdfast cluster remove \(other)'"
        return Refusal(
            .alreadyExists,
            "The data directory is empty, but \(endpoint) is the address of node \(other). Is its disk mounted? "
                + "If the disk is lost, \(remedy). For an additional node, choose "
                + "another address with --listen.")
    }
}

extension MembershipPlan {
    /// The next step for the nodes that joined by themselves. One that is slow or silent does not hold the others up.
    static func growing(_ view: MembershipView) -> MembershipPlan {
        let growth = Growth(view.members, view.roster)
        var plans = growth.replacements.map { replacing($0.old, $0.new, view.endpoints[$0.new] ?? "", view) }
        let ready = growth.candidates.filter { lack(of: $0, view) == nil }.prefix(growth.step)
        if ready.count == growth.step {
            plans.append(passing(to: view.members.voters + ready, ready.map { .init(.addVoter, $0) }, view))
        } else if growth.waitsForPartner == nil {
            plans += growth.candidates.compactMap { lack(of: $0, view) }
        }
        return plans.first(where: \.isStep) ?? plans.first ?? .done
    }

    /// Gives a new disk the next free ID. The same disk may ask again, and keeps its ID.
    static func joining(
        _ endpoint: String, _ disk: Incarnation, _ wish: VoteWish, _ view: MembershipView
    ) -> MembershipPlan {
        if let refusal = Growth.refusal(
            ofJoining: endpoint, disk, wish, view.members, view.roster, endpointOf: { view.endpoints[$0] })
        {
            return .refuse(refusal)
        }
        if view.roster.records.contains(where: { $0.incarnation == disk && !$0.isRemoved }) { return .done }
        let old = wish.replaces
        if view.orphaned.contains(old) { return .refuse(.orphaned(old)) }
        let node = view.roster.nextID(beside: view.members)
        let plan = adding(node, endpoint, besides: old, view)
        guard case .propose(var change) = plan else { return plan }
        change.context = MemberAddress.encode([
            MemberAddress(node: node, endpoint: endpoint, incarnation: disk, wish: wish)
        ])
        return .propose(change)
    }

    /// Gives a member another address. Another member may still have that address: two nodes can change places.
    static func moving(_ node: NodeID, to endpoint: String, _ view: MembershipView) -> MembershipPlan {
        guard view.members.contains(node) else { return .refuse(stranger(node)) }
        guard view.endpoints[node] != endpoint else { return .done }
        let address = MemberAddress(node: node, endpoint: endpoint, wish: view.roster[node]?.wish)
        return .propose(ConfigurationChange([.init(.update, node)], context: MemberAddress.encode([address])))
    }

    private var isStep: Bool {
        switch self {
        case .propose, .look, .handOver: true
        case .done, .refuse, .wait, .waitBriefly: false
        }
    }
}

extension Reconfiguration {
    /// Gives votes to the nodes that joined by themselves, whenever this node leads. Runs until it is cancelled.
    package static func keepGrowing(at node: Node) async {
        while await node.sleeps(.milliseconds(250)) {
            let state = node.state
            guard node.leads, !Growth(state.members, state.roster).joining.isEmpty else { continue }
            do throws(Refusal) {
                try await carryOut(.grow, at: node, patience: .seconds(600))
            } catch {
                node.log(.debug, "The new nodes cannot vote yet.", ["reason": error.message])
                guard await node.sleeps(.seconds(1)) else { return }
            }
        }
    }
}
