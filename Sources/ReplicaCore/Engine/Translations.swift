package import RaftCore

// What consensus and the state machine call the same things.

extension MembershipChange {
    /// Consensus' change in the words of the state machine.
    package init(_ change: ConfigurationChange) {
        let (stamp, context) = ConfigurationStamp.split(change.context)
        self.init(
            change.steps.map { step in
                let kind: Step.Kind =
                    switch step.kind {
                    case .addVoter: .addVoter
                    case .remove: .remove
                    case .update: .update
                    case .addLearner: .addLearner
                    }
                return Step(kind, step.node)
            },
            entersJoint: change.entersJoint, leavesAutomatically: change.entersJoint && change.autoLeaves,
            addresses: MemberAddress.decode(context))
        self.stamp = stamp
    }
}

extension Members {
    /// The configuration of consensus in the words of the state machine.
    package init(_ state: ConfState) {
        self.init(
            voters: state.voters, outgoingVoters: state.votersOutgoing, learners: state.learners,
            nextLearners: state.learnersNext, leavesAutomatically: state.autoLeave)
    }

    /// The configuration as consensus starts from it.
    package var confState: ConfState {
        ConfState(
            voters: voters, votersOutgoing: outgoingVoters, learners: learners, learnersNext: nextLearners,
            autoLeave: leavesAutomatically)
    }
}

extension CommittedEntry {
    /// An entry of the log as the state machine takes it.
    package init(_ entry: Entry) {
        let content: Content =
            entry.isConfigurationChange
            ? .configuration(ConfigurationChange(entry).map { MembershipChange($0) }) : .normal(entry.data)
        self.init(index: entry.index, term: entry.term, content: content)
    }
}
